# A stand-in for the Dockerfile's `rust` base image, with the host's real compiler and Cargo.

wanted="base-files coreutils dash findutils gcc grep libc6-dev"
# GCC only links, so it needs neither its preprocessor nor the sanitizers.
left_out="cpp[^_]* dpkg lib[a-z]*san[0-9]"

# layer SYSROOT: takes the directory of the Rust toolchain.
layer() {
    unpack
    mkdir -p root/usr/local/bin
    cp "$1/bin/cargo" "$1/bin/rustc" root/usr/local/bin/
    cp -R "$1/lib" root/usr/local/
    ln -s gcc root/usr/bin/cc
    tar --create --file layer.tar --directory root .
}
