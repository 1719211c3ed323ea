# Runs the long form of every suite (`cargo xtask test --all`), split into jobs by prerequisite. The
# upgrade tests need the full Git history to build earlier releases.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  # A release must pass these checks too.
  workflow_call:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: "0"
jobs:
  unprivileged:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      - uses: ./.github/actions/micromamba
      - name: Run suites that need neither root nor Kubernetes
        run: cargo xtask test --verbose --all --without kafka --without conformance --without chaos --without image --without kube --without e2e
      - name: Run the unit tests
        if: ${{ !cancelled() }}
        run: cargo test --no-fail-fast
  root:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/cache
      - name: Run image and chaos tests (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --verbose chaos image
  kafka:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      - name: Run the tests with real Kafka brokers (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --verbose kafka
  # Fails once Kafka has a release with something that we lack. That does not hold up ours.
  latest-kafka:
    if: ${{ github.workflow == 'nightly' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      DMQ_TEST_KAFKA_RELEASE: latest
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      - name: Run the tests with the latest release of Kafka (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --verbose kafka
  conformance:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      # The default of two JVMs per core could exhaust the runner's 16 GB.
      DMQ_CONFORMANCE_JOBS: "4"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      - name: Run Kafka's own tests (root)
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --verbose conformance
  # Builds the release and earlier ones, and then runs every test in turn on one cluster.
  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      - name: Test the release binaries on Kubernetes
        run: cargo xtask test --verbose kube e2e --provider kind
  dockerfile:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Build the Dockerfile with its real base image
        run: |
          for image in dmq-metadata dmq-operator; do
            docker build --target "$image" --tag "$image" .
            docker run --rm "$image" --help
          done
  walker-coverage:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      RUSTFLAGS: -Cinstrument-coverage
      CARGO_PROFILE_TEST_OPT_LEVEL: "1"
      # One thread and fixed seeds, so that reports are comparable.
      DMQ_TEST_TRIES: "50000"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Report the Raft code that the walker does not reach
        shell: bash
        run: |
          rustup component add llvm-tools
          PATH="$(rustc --print target-libdir)/../bin:$PATH"
          walker=$(cargo test --locked -p dmq-testkit --test walker --no-run --message-format=json |
            jq -r 'select(.target.name == "walker") | .executable // empty')
          LLVM_PROFILE_FILE=walker.profraw "$walker" --include-ignored
          llvm-profdata merge walker.profraw -o walker.profdata
          llvm-cov show "$walker" -instr-profile=walker.profdata -region-coverage-lt=100 crates/raft/src
          llvm-cov report "$walker" -instr-profile=walker.profdata crates/raft/src
  libfuzzer:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Coverage-guided fuzzing
        run: cargo xtask fuzz --minutes 30
  # Not part of lint, because the result changes without a commit, and needs the network.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/micromamba
      # Not pinned, because an old version may fail to read new advisories.
      - name: Check the dependencies for security advisories
        run: |
          micromamba create --yes --quiet --prefix "$RUNNER_TEMP/deny" --channel conda-forge cargo-deny
          "$RUNNER_TEMP/deny/bin/cargo-deny" --locked check advisories
