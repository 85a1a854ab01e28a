#!/usr/bin/env bash
# Puts Debian's promtool into conformance/bin, unless it is there. The package is only unpacked,
# because installing it would start a server.
set -euo pipefail
bin=$(cd "$(dirname "$0")/.." && pwd)/bin
[[ ! -x $bin/promtool ]] || exit 0

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get update -qq
apt-get download prometheus
mkdir -p "$bin"
dpkg-deb --fsys-tarfile prometheus_*.deb | tar -x -C "$bin" --strip-components=3 ./usr/bin/promtool
