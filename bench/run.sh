#!/bin/sh
# Measures Meridian beside etcd: run.sh [AREA] [flags]; README.md lists the areas, and -help the flags. A release build is made first,
# unless MERIDIAN names another server.
set -eu
cd "$(dirname "$0")/.."
area=bench
case "${1:-}" in [a-z]*) area=bench-$1; shift ;; esac
[ -n "${MERIDIAN:-}" ] || cargo build --release -p meridian >&2
exec conformance/judge "$area" "$@"
