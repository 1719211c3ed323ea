#!/bin/sh
# Unpacks Debian 13's Docker and containerd into `bin` in the working directory. They come from the
# host's Debian mirror, through package lists of their own.
set -eu
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
if [ -z "$mirror" ]; then
    echo "this host has no Debian mirror; use its own Docker with --provider kind" >&2
    exit 1
fi
mkdir -p bin apt/lists/partial
cd apt
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
trixie() {
    apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- \
        -o Dir::State::Lists="$PWD/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD" \
        -o APT::Sandbox::User=root "$@"
}
trixie update
trixie download containerd docker-cli docker.io
for package in *.deb; do
    dpkg-deb --extract "$package" .
done
mv usr/bin/* usr/sbin/* ../bin/
cd ..
rm -r apt
