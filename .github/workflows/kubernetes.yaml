# Runs only the Kubernetes suites, on kind, for fast feedback on changes to the operator, CRDs and
# charts. To run them locally, use `cargo xtask test kube e2e` as root or with `--provider kind`.
name: kubernetes
on:
  push:
    branches: [main]
  # No path filter, because nearly every crate ends up in an image, and the tests run the manual.
  pull_request:
  workflow_dispatch:
  # A release must pass these checks too.
  workflow_call:
permissions:
  contents: read
concurrency:
  group: kubernetes-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      CI: "true"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/cache
      - uses: ./.github/actions/toolchains
      # These tools are preinstalled on the runner. Log their versions for bug reports.
      - name: Print tool versions
        run: kind version && docker version && kubectl version --client && helm version
      - name: Test on a three-node kind cluster
        run: cargo xtask test --short chart kube e2e --provider kind
      # This creates a second cluster, also from `kindest/node`.
      - name: Test the demo on kind
        run: cargo xtask test e2e --provider kind -- demo::kind
  # No cache, because a new user has none.
  demo:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Go from a clone to a quorum
        run: cargo xtask demo
      - name: Repeat the command
        run: cargo xtask demo
      - name: Delete the cluster
        run: cargo xtask cluster down --name dmq-demo
      - name: Run the Dockerfile's quick build, which the demo uses on macOS
        run: |
          docker build --build-arg PROFILE=quick --target dmq-metadata --tag dmq-metadata:demo .
          docker run --rm dmq-metadata:demo --version
