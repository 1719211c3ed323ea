# DMQ Metadata images: static binaries on a scratch base, running as a non-root user.
#
#   docker build --target dmq-metadata --tag ghcr.io/dmq-io/dmq-metadata:0.7.0 .
#   docker build --target dmq-operator --tag ghcr.io/dmq-io/dmq-operator:0.7.0 .
#
# Add `--build-arg PROFILE=quick` for binaries that compile faster and run slower.
ARG PROFILE=production
ARG RUST=1.100.1

# The slim variant lacks make, which the jemalloc build needs.
FROM rust:${RUST}-bookworm AS toolchain
# Select the image's toolchain explicitly, so that rustup does not download another one.
ARG RUST
ENV RUSTUP_TOOLCHAIN=${RUST}
WORKDIR /source

# The manifests, with an empty source file for each target. A source edit does not change this
# stage's result, so the dependencies stay cached. Unlike a cache mount, this needs no BuildKit.
FROM toolchain AS skeleton
COPY . .
RUN targets=$(cargo metadata --no-deps --format-version=1 | grep -o '"src_path":"[^"]*' | cut -d '"' -f 4) \
    && find crates manifests tests ! -type d ! -name Cargo.toml -delete \
    && for target in $targets; do echo '#![allow(unused)] fn main() {}' >"$target"; done \
    && find . -type d -empty -delete

FROM toolchain AS build
COPY --from=skeleton /source .
ARG PROFILE
# Defined in .cargo/config.toml, so that tests and benchmarks build the same binaries.
RUN cargo "build-${PROFILE}"
COPY . .
# Cargo compares timestamps, and the sources may be older than the build of the skeleton.
RUN find crates -name '*.rs' -exec touch {} + && cargo "build-${PROFILE}"

FROM scratch AS dmq-metadata
ARG PROFILE
ARG VERSION=0.7.0
LABEL org.opencontainers.image.title="A node of the DMQ metadata quorum" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /source/target/*/${PROFILE}/dmq-metadata /source/target/*/${PROFILE}/dmqctl /
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/dmq-metadata"]

FROM scratch AS dmq-operator
ARG PROFILE
ARG VERSION=0.7.0
LABEL org.opencontainers.image.title="The Kubernetes operator of DMQ Metadata" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /source/target/*/${PROFILE}/dmq-operator /
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/dmq-operator"]
