name: release
on:
  push:
    tags: ["v*"]
permissions: {}
jobs:
  build:
    runs-on: ${{ vars.RUNNER || 'ubuntu-24.04' }}
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: deploy/release/publish.sh --check "$GITHUB_REF_NAME"
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" deploy/release/prepare.sh
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" deploy/release/build.sh
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: target/dist
  # A job of its own, so that no build script of a dependency runs with the right to sign.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: dist
          path: target/dist
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: target/dist/SHA256SUMS
      - uses: sigstore/cosign-installer@v3
      - run: deploy/release/publish.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
