#!/usr/bin/env bash
# Compiles both templates with Microsoft's compiler, and checks the results against Microsoft's
# resource models and the binary. Runs what their machines would run, as far as that works without
# Azure, and lists the skipped steps.
#
#   deploy/azure/check.sh [MERIDIAN]
#
# Needs Python 3.15, micromamba, openssl and curl, and what rehearse.sh needs. The first run
# installs the compiler and check/requirements.txt into deploy/bin (git-ignored).
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
models="$("$here/check/models.sh")"
"$here/bicep.sh" --version
meridian="${1:-}"
export PYTHONPATH="$models"
exec python3 -B -u "$here/check/run.py" "$models" ${meridian:+"$(realpath "$meridian")"}
