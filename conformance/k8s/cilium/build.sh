#!/bin/sh
# Builds conformance/bin/cilium-agent from its own module, which has the etcd client that Cilium has chosen.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../go-env.sh"
cd "$here/agent"
GOGC=400 go build -ldflags='-s -w' -o ../../../bin/cilium-agent .
