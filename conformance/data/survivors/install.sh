#!/bin/sh
# Installs Patroni from PyPI, and nginx with Lua from Debian, into conformance/bin/survivors, unless they are there.
set -eu
to="$(cd "$(dirname "$0")/../.." && pwd)/bin/survivors"

# Patroni runs as PostgreSQL's user, who cannot read a Python in another user's home. So it gets Debian's.
if [ ! -x /usr/bin/python3 ]; then
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends python3
fi
if [ ! -e "$to/patroni/installed" ]; then
    python3 -m pip --python /usr/bin/python3 install -q --disable-pip-version-check --no-compile --upgrade --target "$to/patroni" \
        'patroni[etcd3,psycopg2-binary]==4.1.6'
    touch "$to/patroni/installed"
fi

# The packages are only unpacked, because installing nginx would start a server.
if [ ! -e "$to/nginx/installed" ]; then
    set -- nginx libnginx-mod-http-ndk libnginx-mod-http-lua lua-cjson
    mkdir -p "$to/nginx"
    cd "$to/nginx"
    apt-get update -qq
    apt-get install --simulate --reinstall --no-install-recommends "$@" | awk '$1 == "Inst" { print $2 }' | xargs apt-get download -qq
    for package in ./*.deb; do
        dpkg-deb --extract "$package" .
        rm "$package"
    done
    touch installed
fi
