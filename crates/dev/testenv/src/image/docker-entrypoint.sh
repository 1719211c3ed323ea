#!/bin/sh
# Starts PostgreSQL. If there is no database yet, it makes one from the environment first, with these variables of the official
# image: POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE, POSTGRES_USER, POSTGRES_DB, POSTGRES_INITDB_ARGS,
# POSTGRES_HOST_AUTH_METHOD, PGDATA.
set -eu

say() {
    printf '%s\n' "$*" >&2
}

make_database() {
    password=${POSTGRES_PASSWORD:-}
    [ -z "${POSTGRES_PASSWORD_FILE:-}" ] || password=$(cat "$POSTGRES_PASSWORD_FILE")
    if [ -z "$password" ] && [ "${POSTGRES_HOST_AUTH_METHOD:-}" != trust ]; then
        say "error: there is no database, and to make one takes POSTGRES_PASSWORD or POSTGRES_HOST_AUTH_METHOD=trust"
        exit 1
    fi
    user=${POSTGRES_USER:-postgres}
    database=${POSTGRES_DB:-$user}
    file=$(mktemp)
    printf '%s\n' "$password" >"$file"
    # The arguments of the variable are words of a shell, as in the official image.
    eval 'initdb --username="$user" --pwfile="$file" '"${POSTGRES_INITDB_ARGS:-}"
    rm -f "$file"
    printf '\nhost all all all %s\n' "${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >>"$PGDATA/pg_hba.conf"
    if [ "$database" != postgres ]; then
        name=$(printf %s "$database" | sed 's/"/""/g')
        printf 'CREATE DATABASE "%s";\n' "$name" | postgres --single -c exit_on_error=on postgres
    fi
    say "PostgreSQL init process complete"
}

if [ "${1:-}" = postgres ]; then
    # PostgreSQL refuses to run as root, the image's default user.
    if [ "$(id -u)" = 0 ]; then
        mkdir -p "$PGDATA"
        chown -R postgres "$PGDATA" /run/postgresql
        exec chroot --userspec=postgres:postgres / "$0" "$@"
    fi
    if [ -s "$PGDATA/PG_VERSION" ]; then
        say "There is a database. Skipping initialization"
    else
        make_database
    fi
fi
exec "$@"
