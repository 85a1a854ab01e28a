name: tools
description: Installs the languages and micromamba. The scripts install the rest.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version-file: conformance/go.mod
        cache-dependency-path: conformance/go.sum
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v4
      with:
        node-version-file: dashboard/package.json
    - run: rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
