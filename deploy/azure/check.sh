#!/usr/bin/env bash
# Checks the ARM template for consistency and against main.bicep, Microsoft's resource models and
# the binary. Runs the parts of cloud-init that work without Azure, and lists the skipped steps.
#
#   deploy/azure/check.sh [MERIDIAN]
#
# Needs Python 3.11, openssl and curl; check/requirements.txt is installed into deploy/bin (git-ignored) once.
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
meridian="${1:-}"
exec python3 -B "$here/check/run.py" "$models" ${meridian:+"$(realpath "$meridian")"}
