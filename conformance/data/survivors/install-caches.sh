#!/bin/sh
# Installs Vault, MinIO and its client from conda-forge into conformance/bin/survivors/caches, unless they are there.
set -eu
to="$(cd "$(dirname "$0")/../.." && pwd)/bin/survivors/caches"
if [ -e "$to/installed" ]; then exit 0; fi
micromamba create -q -y -p "$to" --override-channels -c conda-forge vault=2.0.1 minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41
touch "$to/installed"
