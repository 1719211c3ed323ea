# MinIO and the linters come from conda-forge.
name: micromamba
description: Installs micromamba with the runner's conda, and adds it to PATH
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        "$CONDA/bin/conda" create --yes --quiet --prefix "$RUNNER_TEMP/micromamba" \
          --override-channels --channel conda-forge micromamba
        mkdir "$RUNNER_TEMP/bin"
        ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" "$RUNNER_TEMP/bin"
        echo "$RUNNER_TEMP/bin" >>"$GITHUB_PATH"
