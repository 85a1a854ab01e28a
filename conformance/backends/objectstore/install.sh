#!/bin/sh
# Installs object stores into conformance/bin/stores, unless they are there: install.sh azurite|moto|seaweedfs|gcs...
set -eu
for store; do
    to="$(cd "$(dirname "$0")/../.." && pwd)/bin/stores/$store"
    [ ! -e "$to/installed" ] || continue
    mkdir -p "$to"
    case $store in
    azurite) npm install --silent --prefix "$to" --ignore-scripts --no-audit --no-fund azurite@3.38.0 ;;
    moto) python3 -m pip install -q --no-compile --no-warn-conflicts --target "$to" 'moto[s3]==5.2.7' flask flask-cors ;;
    seaweedfs) micromamba create -q -y -p "$to/env" --override-channels -c conda-forge seaweedfs=4.18 ;;
    gcs) GOBIN="$to" CGO_ENABLED=0 GOGC="${GOGC:-400}" go install -gcflags='all=-N -l -dwarf=false' github.com/fsouza/fake-gcs-server@v1.56.1 ;;
    *) echo "unknown object store: $store" >&2; exit 2 ;;
    esac
    touch "$to/installed"
done
