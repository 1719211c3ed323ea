# The contents of the PostgreSQL image.

# What a server and a shell script need, and nss_wrapper, which the official image has for unknown
# users. Everything else follows from what these depend on.
wanted="postgresql-15 base-files coreutils dash findutils grep libc-bin libnss-wrapper sed tzdata"

# What packages depend on for their installation scripts or for the comfort of a whole machine, and the compiler of queries,
# which PostgreSQL does without.
left_out="adduser debconf debianutils dpkg gcc-12-base init-system-helpers libaudit-common libbsd0 libc-l10n libedit2
    libgdbm-compat4 libgdbm6 libllvm14 libmd0 libpam-modules libpam-modules-bin libperl5.36 libsemanage-common libsemanage2
    libsepol2 libz3-4 locales lsb-base mawk openssl passwd perl perl-base perl-modules-5.36 postgresql-client-common
    postgresql-common readline-common ssl-cert sensible-utils sysvinit-utils tar ucf usrmerge [^_]*-perl"

# Headers, services of a whole machine, compiled queries.
remove_unused() {
    rm -rf etc/cron* etc/init.d etc/pam.d usr/include usr/lib/systemd usr/share/bash-completion usr/share/bug \
        usr/share/doc-base usr/share/lintian usr/share/perl5 \
        usr/share/zoneinfo/right usr/lib/*/gconv usr/lib/postgresql/15/lib/bitcode usr/lib/postgresql/15/lib/llvmjit* \
        usr/share/postgresql/15/man var/lib/dpkg
}

# What installation scripts would do, and what the official image has.
complete() {
    cat >etc/passwd <<END
root:x:0:0:root:/root:/bin/sh
postgres:x:999:999::/var/lib/postgresql:/bin/sh
nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin
END
    printf 'root:x:0:\npostgres:x:999:\nnogroup:x:65534:\n' >etc/group
    mkdir -p root usr/local/bin run/postgresql tmp var/tmp var/lib/postgresql/data
    install -m 755 ../docker-entrypoint.sh usr/local/bin/
    chmod 700 root
    chmod 1777 tmp var/tmp
    # Any user may keep data here.
    chmod 1777 var/lib/postgresql var/lib/postgresql/data
    chmod 3777 run/postgresql
    # In a container, the address to listen on is the container's. The variables decide who may connect.
    sample=usr/share/postgresql/15/postgresql.conf.sample
    sed -i "s/^#listen_addresses = 'localhost'/listen_addresses = '*'/" "$sample"
    grep -q "^listen_addresses = '\*'" "$sample"
}

# The same contents give the same bytes. The user `postgres` has the number 999.
pack() {
    theirs="run/postgresql var/lib/postgresql"
    options="--file ../layer.tar --format gnu --sort name --mtime @0 --numeric-owner"
    # shellcheck disable=SC2086
    tar --create $options --owner 0 --group 0 $(printf -- '--exclude %s ' $theirs) -- *
    # shellcheck disable=SC2086
    tar --append $options --owner 999 --group 999 $theirs
}

layer() {
    unpack
    cd root
    remove_unused
    complete
    pack
}
