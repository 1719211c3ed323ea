# Functions for the scripts that assemble an image from Debian's packages, in the working directory.
# Each script sets `wanted` to its packages, and `left_out` to the dependencies that it can do
# without. `debian.rs` puts this file in front of it, and calls one function at a time.
set -eu
export LC_ALL=C
umask 022

# Runs apt as if nothing were installed, without changing the host's state.
fresh_apt() {
    apt-get -qq -o Dir::State::status=/dev/null -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= \
        -o APT::Sandbox::User=root "$@"
}

# Prints the file names of the packages, which include their versions.
packages() {
    # Each line is '<address>' <file> <size> <checksum>.
    # shellcheck disable=SC2086
    lines=$(fresh_apt --print-uris -y --no-install-recommends install $wanted)
    pattern=$(echo $left_out | tr ' ' '|')
    echo "$lines" | sed -n "s/^'[^']*' \([^ ]*\) .*/\1/p" | grep -Ev "^($pattern)_" | sort | tee packages.txt
}

# Extracts those packages into `root`, without running their installation scripts.
unpack() {
    # A file is <name>_<version>_<architecture>.deb, with a colon in the version written `%3a`.
    # shellcheck disable=SC2046
    fresh_apt download $(sed 's/_/=/; s/_.*//; s/%3a/:/' packages.txt)
    # These are links in Debian, although packages still have files under them.
    for directory in bin sbin lib lib64; do
        mkdir -p "root/usr/$directory"
        ln -s "usr/$directory" "root/$directory"
    done
    for package in *.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar --extract --preserve-permissions --keep-directory-symlink --directory root
    done
    ln -sf dash root/usr/bin/sh
    rm -rf root/usr/share/doc root/usr/share/info root/usr/share/locale root/usr/share/man root/var/run
    ln -s /run root/var/run
}
