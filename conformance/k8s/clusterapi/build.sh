#!/bin/sh
# Builds conformance/bin/cluster-api from its own module, which has the etcd client that Cluster API has chosen.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../go-env.sh"
cd "$here/controller"
GOGC=400 go build -ldflags='-s -w' -o ../../../bin/cluster-api .
