name: tools
description: Installs Go and micromamba. The runner has rustup, and the scripts install the rest.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version-file: conformance/go.mod
        cache-dependency-path: conformance/go.sum
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
