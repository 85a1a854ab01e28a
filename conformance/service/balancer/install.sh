#!/bin/sh
# Installs Debian's HAProxy into conformance/bin/haproxy, unless it is there.
set -eu
to="$(cd "$(dirname "$0")/../.." && pwd)/bin/haproxy"
[ ! -e "$to/installed" ] || exit 0

# The packages are only unpacked, because installing HAProxy would start a server.
mkdir -p "$to"
cd "$to"
apt-get update -qq
apt-get install --simulate --reinstall --no-install-recommends haproxy | awk '$1 == "Inst" { print $2 }' | xargs apt-get download -qq
for package in ./*.deb; do
    dpkg-deb --extract "$package" .
    rm "$package"
done
touch installed
