# Runs the same commands as a local build. The runner has Docker but is not root, so suites that
# need root run under sudo in separate jobs. Suites that need Kubernetes run on kind (see
# kubernetes.yaml).
name: ci
on:
  push:
    branches: [main]
  pull_request:
  # A release must pass these checks too.
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # Upgrade tests build earlier releases from the Git history.
          fetch-depth: 0
      - id: cache
        uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      - uses: ./.github/actions/micromamba
      - name: Lint and run unprivileged suites
        run: bash .ci/run --without conformance --without chaos --without image --without kube --without e2e
      - name: Save the cache
        if: github.ref == 'refs/heads/main' && steps.cache.outputs.hit != 'true'
        uses: ./.github/actions/cache
        with:
          save: "true"
  # The README's first two commands, without a cache, as a new user runs them.
  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo build
      - name: Run `cargo run -- dev` until node 1 is the controller
        timeout-minutes: 10
        run: |
          # The limit of a Mac's terminal. The runner's is higher.
          ulimit -S -n 256
          cargo run -- dev &
          dev=$!
          until curl --silent --max-time 5 http://localhost:8080/api/v1/metadata/controller |
            grep '"isLeader": *true'; do
            kill -0 "$dev"
            sleep 1
          done
          kill "$dev"
          wait "$dev"
      - name: Run `cargo test`
        run: ulimit -S -n 256 && cargo test --no-fail-fast
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
      # The tests start their own Docker daemon, which requires root. PATH and HOME are preserved to
      # keep the runner's toolchain.
      - name: Test images (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --short image
  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      # Network namespaces, nftables and mounts require root. PATH and HOME are preserved to keep
      # the runner's toolchain.
      - name: Run chaos tests (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --short chaos
      # Ubuntu does not let other users create namespaces.
      - name: Run Kafka's own tests (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --short conformance
