#!/bin/sh
# Installs Helm from conda-forge as conformance/bin/helm, unless it is there.
set -eu
bin="$(cd "$(dirname "$0")/../.." && pwd)/bin"
# A Helm that was built from its module is a file, and is replaced.
if [ -L "$bin/helm" ] && [ -x "$bin/helm" ]; then exit 0; fi
mkdir -p "$bin"
micromamba create -q -y -p "$bin/helm-env" --override-channels -c conda-forge kubernetes-helm=4.2
ln -sf helm-env/bin/helm "$bin/helm"
