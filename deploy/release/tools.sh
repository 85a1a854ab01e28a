#!/bin/sh
# Builds the programs that jobs expect beside etcd in its image into a tree of files: tools.sh amd64|arm64 TREE
#
# etcdctl and etcdutl are etcd's own. Many jobs call them through /bin/sh, which is Debian's static bash, as it is in the image
# that Kubernetes has built of etcd. That package is downloaded only if the tree lacks it.
set -eu
[ $# = 2 ] || { echo "usage: $0 amd64|arm64 TREE" >&2; exit 2; }
tree=$(realpath -m "$2")
cd "$(dirname "$0")/../../conformance"
. ./go-env.sh
export GOARCH="$1"
etcdctl=go.etcd.io/etcd/etcdctl/v3 etcdutl=go.etcd.io/etcd/etcdutl/v3

mkdir -p "$tree/bin" "$tree/usr/local/bin" "$tree/usr/share/doc/meridian"
go build -ldflags='-s -w' -o "$tree/usr/local/bin/" $etcdctl $etcdutl

modules=$(go list -deps -f '{{with .Module}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}' $etcdctl $etcdutl)
echo "$modules" | sort -u | while read -r module folder; do
  printf '\n=== %s\n\n' "$module"
  find "$folder" -maxdepth 1 -type f \( -iname 'LICEN[CS]E*' -o -iname 'COPYING*' -o -iname 'NOTICE*' \) | sort | xargs -r cat
done >"$tree/usr/share/doc/meridian/licences-of-tools"

[ ! -e "$tree/bin/bash" ] || exit 0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial

# With lists of its own, apt needs no root, and serves any architecture.
apt() { apt-get -qq -o "APT::Architecture=$GOARCH" -o "APT::Architectures=$GOARCH" -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" \
  -o APT::Sandbox::User="$(id -un)" "$@"; }
apt update
apt download bash-static
dpkg-deb --extract bash-static_*.deb files
{
  echo "This is Debian's bash-static $(dpkg-deb --field bash-static_*.deb Version). Its source is Debian's source package bash of that version."
  cat files/usr/share/doc/bash-static/copyright /usr/share/common-licenses/GPL-3
} >"$tree/usr/share/doc/meridian/licence-of-bash"
ln -sf ../../../bin/bash "$tree/usr/local/bin/sh"
ln -sf ../../../bin/bash "$tree/usr/local/bin/bash"
ln -sf bash "$tree/bin/sh"
install -m 0755 "$(find files -type f -name bash-static -path '*/bin/*')" "$tree/bin/bash"
