# The same commands as on a developer's machine. The runner's user is not root and has Docker: what needs root runs in a job of its
# own under sudo, what needs a Kubernetes runs on kind (kubernetes.yaml).
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          # Upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - name: Lint and the suites that a user can run
        run: bash .ci/run --without chaos --without image --without kube --without e2e
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      # Its tests start a Docker daemon for themselves, which takes root. The toolchain is the user's.
      - name: The images, as root
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --short image
  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      # Namespaces, nftables and mounts of its own take root. The toolchain is the user's.
      - name: Real nodes under faults, as root
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --short chaos
