#!/usr/bin/env bash
# Signs the checksums of the files that build.sh has made, and publishes all as a draft release on GitHub.
#
#   publish.sh --check TAG   only checks that TAG names this version, and that the changelog has it
#   publish.sh TAG           needs cosign with an identity, as a workflow has one, and gh with GH_TOKEN
set -euo pipefail
# shellcheck source=deploy/release/common.sh
. "$(dirname "$0")/common.sh"

[[ $#:${1:-} == 1:v* || $#:${1:-} == 2:--check ]] || fail "usage: $0 [--check] TAG"
tag=${*: -1}
[ "$tag" = "v$version" ] || fail "the tag is $tag, and Cargo.toml has the version $version: tag v$version"
notes=$(awk -v heading="## $version" '/^## / { is_inside = $0 == heading; next } is_inside' "$root/CHANGELOG.md")
[ -n "$notes" ] || fail "CHANGELOG.md has no section $version"
[ "$1" != --check ] || exit 0

cd "$out"
sha256sum --check --quiet SHA256SUMS
cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
gh release create "$tag" --draft --verify-tag --title "Meridian $version" --notes-file - -- "$name"* SHA256SUMS* <<<"$notes"
