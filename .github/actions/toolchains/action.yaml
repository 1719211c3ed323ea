# Rust and Go download their own toolchains, from `rust-toolchain.toml` and `go.mod`.
name: toolchains
description: Selects the versions of Java, Node.js, Python and GCC that the tests need
runs:
  using: composite
  steps:
    - uses: actions/setup-java@d1374f8ac74474200d16ef8ecee22c7ae7a51880 # v6.3.0
      with:
        distribution: temurin
        java-version: "25"
    - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
      with:
        node-version: "26"
    - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      with:
        python-version: "3.15"
    # The runner's newest GCC. Its default one does not accept `-std=gnu23`.
    - shell: bash
      run: sudo ln -s /usr/bin/gcc-14 /usr/local/bin/cc
