#!/bin/sh
# Builds the programs that jobs expect beside etcd in its image into a tree of files: tools.sh amd64|arm64 TREE
#
# etcdctl and etcdutl are etcd's own. Many jobs call them through `sh -c`, for which the image has gosh.
set -eu
[ $# = 2 ] || { echo "usage: $0 amd64|arm64 TREE" >&2; exit 2; }
tree=$(realpath -m "$2")
cd "$(dirname "$0")/../../conformance"
. ./go-env.sh
export GOARCH="$1"
etcdctl=go.etcd.io/etcd/etcdctl/v3 etcdutl=go.etcd.io/etcd/etcdutl/v3 shell=mvdan.cc/sh/v3/cmd/gosh

mkdir -p "$tree/bin" "$tree/usr/local/bin" "$tree/usr/share/doc/meridian"
go build -ldflags='-s -w' -o "$tree/usr/local/bin/" $etcdctl $etcdutl
go build -ldflags='-s -w' -o "$tree/usr/local/bin/sh" $shell
ln -sf ../usr/local/bin/sh "$tree/bin/sh"

modules=$(go list -deps -f '{{with .Module}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}' $etcdctl $etcdutl $shell)
echo "$modules" | sort -u | while read -r module folder; do
  printf '\n=== %s\n\n' "$module"
  find "$folder" -maxdepth 1 -type f \( -iname 'LICEN[CS]E*' -o -iname 'COPYING*' -o -iname 'NOTICE*' \) | sort | xargs -r cat
done >"$tree/usr/share/doc/meridian/licences-of-tools"
