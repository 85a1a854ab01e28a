#!/bin/sh
# Installs h2load from Debian's packages, unless it is there.
set -eu
command -v h2load >/dev/null && exit 0
[ "$(id -u)" = 0 ] || { echo "h2load is missing, and only root can install nghttp2-client" >&2; exit 1; }
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y nghttp2-client >&2
