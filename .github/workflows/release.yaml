# Publishes a release when a version tag is pushed. A manual run builds and packages everything, but
# publishes nothing. See docs/development/releasing.md.
#
# The jobs that produce published files restore no cache, so that only the tagged sources affect
# the result.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: release-${{ github.ref }}
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Compare the tag with the versions in the sources
        if: github.event_name == 'push'
        run: cargo xtask dist check "$GITHUB_REF_NAME"
      # Otherwise, moving a tag would overwrite images that users already run.
      - name: Reject a version that is already released
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          released=$(gh api --paginate "repos/$GITHUB_REPOSITORY/releases" --jq '.[].tag_name')
          if grep -qxF "$GITHUB_REF_NAME" <<< "$released"; then
            echo "::error::$GITHUB_REF_NAME is already released; release a new version instead"
            exit 1
          fi
  ci:
    needs: check
    uses: ./.github/workflows/ci.yaml
  kubernetes:
    needs: check
    uses: ./.github/workflows/kubernetes.yaml
  long-suites:
    needs: check
    uses: ./.github/workflows/nightly.yaml
  build:
    needs: check
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      # The Dockerfile's base image. Binaries built on the runner itself would need a newer glibc.
      image: rust:1.100.1-bookworm
      # `dmqctl check` fails on an almost full disk, which the runner's may be after the build.
      options: --tmpfs /scratch
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Build the binaries
        run: cargo xtask dist build --output target/binaries
      # The build has run every binary with `--version`. No suite runs on arm64.
      - name: Start a quorum with the static and with the dynamic binaries
        shell: bash
        run: |
          for dir in target/binaries/*/{static,dynamic}; do
            "$dir/dmq-metadata" dev --fresh --data-dir /scratch/quorum < /dev/null &
            timeout 120 sh -c "until $dir/dmqctl topics create smoke --replication-factor 3; do sleep 1; done"
            timeout 120 sh -c "until $dir/dmqctl check; do sleep 1; done"
            kill $!
            wait $!
          done
      - name: Start the operator, with an API server that is down
        shell: bash
        run: |
          cat > "$RUNNER_TEMP/kubeconfig" <<EOF
          current-context: down
          contexts: [{name: down, context: {cluster: down}}]
          clusters: [{name: down, cluster: {server: "https://127.0.0.1:6443"}}]
          EOF
          for dir in target/binaries/*/static; do
            KUBECONFIG="$RUNNER_TEMP/kubeconfig" "$dir/dmq-operator" &
            curl --fail --retry 30 --retry-delay 1 --retry-connrefused http://127.0.0.1:8081/metrics
            kill $!
            wait $!
          done
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: binaries-${{ matrix.runner }}
          path: target/binaries
          if-no-files-found: error
  package:
    needs: [ci, kubernetes, long-suites, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: binaries-*
          merge-multiple: true
          path: target/binaries
      - name: Package the release
        run: cargo xtask dist package --binaries target/binaries --output target/dist
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: assets
          path: target/dist/assets
          if-no-files-found: error
          # The job can be rerun after a failed push.
          overwrite: true
      - name: Push the images and charts
        if: github.event_name == 'push'
        env:
          TOKEN: ${{ github.token }}
          REGISTRY_AUTH_FILE: ${{ runner.temp }}/auth.json
          HELM_REGISTRY_CONFIG: ${{ runner.temp }}/auth.json
        run: |
          skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<< "$TOKEN"
          cargo xtask dist push target/dist --registry ghcr.io/dmq-io
  # This is the only job that can write to the repository, so it runs none of the repository's code.
  announce:
    if: github.event_name == 'push'
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: assets
          path: assets
      - name: Create the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: |
          gh release create "$GITHUB_REF_NAME" assets/* --repo "$GITHUB_REPOSITORY" \
            --verify-tag --generate-notes --prerelease="$PRERELEASE"
