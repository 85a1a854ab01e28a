#!/bin/sh
# Builds etcd 3.7.1 and the tools that are named (of etcd etcdctl etcdutl benchmark bbolt; all if none is) into conformance/bin,
# unless they are there. Needs Go and the module proxy; etcd alone takes about a minute cold.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/go-env.sh"
mkdir -p "$here/bin"
[ $# -gt 0 ] || set -- etcd etcdctl etcdutl benchmark bbolt
for program; do
    case $program in
        etcd) package=go.etcd.io/etcd/server/v3 ;;
        etcdctl | etcdutl) package=go.etcd.io/etcd/$program/v3 ;;
        benchmark) package=go.etcd.io/etcd/v3/tools/benchmark ;;
        bbolt) package=go.etcd.io/bbolt/cmd/bbolt ;;
        *) echo "no tool of etcd's: $program" >&2; exit 2 ;;
    esac
    [ ! -x "$here/bin/$program" ] || continue
    echo "building $program" >&2
    (cd "$here" && GOGC=400 go build -ldflags="-s -w" -o "$here/bin/$program" "$package")
done
