#!/usr/bin/env bash
# Compiles main.bicep with Microsoft's compiler, and checks the result against Microsoft's resource
# models and the binary. Runs the parts of cloud-init that work without Azure, and lists the skipped
# steps.
#
#   deploy/azure/check.sh [MERIDIAN]
#
# Needs Python 3.11, micromamba, openssl and curl. The first run installs the compiler and
# check/requirements.txt into deploy/bin (git-ignored); later runs need no network.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
models="$here/../bin/azure-$(sha256sum <"$here/check/requirements.txt" | cut -c1-12)"
if [ ! -d "$models" ]; then
  work="$(mktemp -d)"
  trap 'rm -rf "$work"' EXIT
  python3 -m pip install --quiet --no-deps --only-binary :all: --require-hashes --target "$work/models" \
    --no-warn-script-location --root-user-action ignore -r "$here/check/requirements.txt"
  mkdir -p "$here/../bin"
  mv "$work/models" "$models"
fi
"$here/bicep.sh" --version
meridian="${1:-}"
exec python3 -B "$here/check/run.py" "$models" ${meridian:+"$(realpath "$meridian")"}
