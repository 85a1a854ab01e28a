#!/usr/bin/env bash
# Checks the format, lint and types of this folder's Python, and its shell scripts. Needs Python
# 3.15; the first run installs the tools into deploy/bin (git-ignored).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
tools=$PWD/../bin/azure-lint
export PATH=$tools/bin:$PATH PYTHONDONTWRITEBYTECODE=1

if ! cmp -s check/lint-requirements.txt "$tools/installed.txt"; then
  python3 -m venv --clear "$tools"
  "$tools/bin/pip" install --quiet --disable-pip-version-check -r check/lint-requirements.txt
  cp check/lint-requirements.txt "$tools/installed.txt"
fi

ruff format --no-cache --diff
ruff check --no-cache
mypy --cache-dir "$tools/mypy-cache" check service
shellcheck ./*.sh check/*.sh machine/*.sh recovery/*.sh service/*.sh
