# All jobs share one cache, which the `ci` job saves on the main branch. It never contains the
# workspace's own crates, so a job cannot pass on stale code.
name: cache
description: Restores or saves the compiled dependencies, the tools and the earlier releases
inputs:
  save:
    description: Save the cache instead of restoring it
    default: "false"
outputs:
  hit:
    description: Whether the cache was restored
    value: ${{ steps.restore.outputs.cache-hit }}
runs:
  using: composite
  steps:
    - id: cache
      shell: bash
      env:
        SOURCES: >-
          ${{ hashFiles('Cargo.lock', 'Cargo.toml', 'crates/**/Cargo.toml', 'rust-toolchain.toml',
          '.cargo/config.toml', 'tests/**/go.sum', 'tests/**/*.go', 'crates/dev/testenv/src/**') }}
      run: |
        cat >> "$GITHUB_OUTPUT" <<EOF
        key=$RUNNER_OS-$RUNNER_ARCH-$SOURCES
        paths<<END
        $HOME/.cargo/registry
        $HOME/.cache/dmq-metadata/cluster
        $HOME/.cache/dmq-metadata/releases
        $HOME/.cache/dmq-metadata/s3
        $HOME/.cache/dmq-metadata/tools
        target/debug
        target/macos
        END
        EOF
        # Without this, .ci/run would build in a different directory than the other jobs.
        echo "CARGO_TARGET_DIR=$GITHUB_WORKSPACE/target" >> "$GITHUB_ENV"
        echo "CARGO_INCREMENTAL=0" >> "$GITHUB_ENV"
    # A runner guarantees only 14 GB, which the builds and the images can exceed.
    - if: inputs.save != 'true' && runner.environment == 'github-hosted'
      shell: bash
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    - id: restore
      if: inputs.save != 'true'
      uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        key: ${{ steps.cache.outputs.key }}
        path: ${{ steps.cache.outputs.paths }}
    - if: inputs.save == 'true'
      shell: bash
      run: |
        cargo clean --workspace
        cargo clean --workspace --target aarch64-apple-darwin --target-dir target/macos
    - if: inputs.save == 'true'
      uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        key: ${{ steps.cache.outputs.key }}
        path: ${{ steps.cache.outputs.paths }}
