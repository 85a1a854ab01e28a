#!/bin/sh
# Builds conformance/bin/recipe-schemas, which imports the API packages of Kamaji, vCluster and k0s.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=conformance/go-env.sh
. "$here/../../go-env.sh"
cd "$here/schemas"
GOGC=400 go build -ldflags='-s -w' -o "$here/../../bin/recipe-schemas" .
