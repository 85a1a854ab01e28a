#!/bin/sh
# Builds kine with all its drivers into conformance/bin/kine-sqlite, unless it is there. The one for SQLite needs a C compiler.
# The first build takes minutes.
set -eu
bin="$(cd "$(dirname "$0")" && pwd)/bin"
[ ! -x "$bin/kine-sqlite" ] || exit 0
mkdir -p "$bin"

# A module of its own keeps kine's dependencies out of the judges' module.
module=$(mktemp -d)
trap 'rm -rf "$module"' EXIT
cd "$module"
echo "building kine" >&2
export CGO_ENABLED=1 GOFLAGS=-buildvcs=false GOGC=400
go mod init build-kine
go get github.com/k3s-io/kine@v0.18.0
go build -mod=mod -o "$bin/kine-sqlite" github.com/k3s-io/kine
