# The images of DMQ Metadata: static programs on an empty root, run by a user without rights.
#
#   docker build --target dmq-metadata --tag ghcr.io/dmq-io/dmq-metadata:0.2.0 .
#   docker build --target dmq-operator --tag ghcr.io/dmq-io/dmq-operator:0.2.0 .
#
# With programs that are built already (static, in one folder, named as below) no compiler image is pulled:
#
#   docker build --file Dockerfile --build-arg BINARIES=local --target dmq-metadata path/to/folder
ARG BINARIES=build
ARG RUST=1.95.0

FROM rust:${RUST}-slim-bookworm AS build
# The toolchain of the image is the one that rust-toolchain.toml asks for; naming it keeps rustup from fetching another.
ARG RUST
ENV RUSTUP_TOOLCHAIN=${RUST}
# The build of jemalloc needs make.
RUN rustup component add llvm-tools && apt-get update && apt-get install --yes --no-install-recommends make
WORKDIR /source
COPY . .
# `cargo fetch` refuses a stale Cargo.lock, which `cargo xtask` would rewrite. The training runs quorums on the loopback interface.
# With `--target`, the flags do not apply to build scripts and macros, which cannot be static.
# `dmq-node` adds its features to shared dependencies, as it does in the tests.
RUN set -eu; \
    cargo fetch --locked; \
    cargo xtask train; \
    target="$(rustc -vV | sed -n 's/^host: //p')"; \
    RUSTFLAGS='-C target-feature=+crt-static -C strip=debuginfo' \
        cargo build --locked --profile production --target "$target" \
        --package dmq-node \
        --package dmq-ctl --bin dmqctl \
        --package dmq-operator --bin dmq-operator; \
    mkdir /programs; \
    mv target/trained/dmq-metadata "target/$target/production/dmqctl" "target/$target/production/dmq-operator" /programs/; \
    rm -rf target

FROM scratch AS local
COPY dmq* /programs/

FROM ${BINARIES} AS programs

FROM scratch AS dmq-metadata
ARG VERSION=0.2.0
LABEL org.opencontainers.image.title="A node of the DMQ metadata quorum" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=programs /programs/dmq-metadata /programs/dmqctl /
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/dmq-metadata"]

FROM scratch AS dmq-operator
ARG VERSION=0.2.0
LABEL org.opencontainers.image.title="The Kubernetes operator of DMQ Metadata" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=programs /programs/dmq-operator /dmq-operator
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/dmq-operator"]
