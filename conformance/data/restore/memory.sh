#!/usr/bin/env bash
# Takes every way back with a store of ten times --memory-limit. No process may go more than a quarter past the
# limit, which is what a server promises, and every result must have the hash of the values. ETCDCTL and MERIDIAN
# name the programs.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
etcdctl=${ETCDCTL:-$here/../../bin/etcdctl}
meridian=${MERIDIAN:-$here/../../../target/release/meridian}
port=${PORT:-24490}
url=http://127.0.0.1:$port
limit=64 # MiB
export MERIDIAN_MEMORY_LIMIT=${limit}MiB
work=$(mktemp -d)
archive=file://$work/archive
mkdir "$work/archive"
server=
trap '[ -z "$server" ] || kill -9 "$server" 2>/dev/null; rm -rf "$work"' EXIT
failed=0

serve() { # data directory, more flags
    "$meridian" --data-dir "$work/$1" --listen-client-urls "$url" --advertise-client-urls "$url" \
        --quota-backend-bytes 8589934592 --unsafe-no-fsync \
        "${@:2}" >>"$work/log" 2>&1 &
    server=$!
    until curl -sf "$url/readyz" >/dev/null; do
        kill -0 "$server" || { tail -5 "$work/log"; exit 1; }
        sleep 0.2
    done
}
ctl() { "$etcdctl" --endpoints "$url" --dial-timeout 5m --command-timeout 20m "$@"; }
stop() {
    kill "$server"
    wait "$server" || true
    server=
}
# The most memory that a process has had, in MiB, without its mapped code.
peak() { awk '/^VmHWM/ { most = $2 } /^RssFile/ { print int((most - $2) / 1024) }' "/proc/$1/status" 2>/dev/null; }
judge() { # name, MiB
    printf '%-28s %3d MiB\n' "$1" "$2"
    (($2 <= limit * 5 / 4)) || { echo "FAULT: that is more than a quarter past $limit MiB"; failed=1; }
}
measure() { # name, arguments
    "$meridian" "${@:2}" >"$work/said" 2>&1 &
    local command=$! most=0 now
    while now=$(peak "$command") && [ -n "$now" ]; do
        most=$now
        sleep 0.02
    done
    wait "$command" || { cat "$work/said"; exit 1; }
    judge "$1" "$most"
}
roll_back() { # name, arguments
    until "$meridian" rollback --endpoints "$url" --yes "${@:2}" >"$work/said" 2>&1; do
        grep -q "the archive does not have the present revision" "$work/said" || { cat "$work/said"; exit 1; }
    done
    judge "$1" "$(peak "$server")"
    has_the_values "$1"
}
values() { for part in {0..9}; do ctl get --prefix "/large/$part/" --print-value-only; done | cksum; }
has_the_values() { [ "$(values)" = "$expected" ] || { echo "FAULT: $1 has other values"; failed=1; }; }

serve data --archive "$archive"
for ((key = 0; key < 10 * limit; key++)); do
    head -c $((3 << 18)) /dev/urandom | base64 -w0 >"$work/value"
    until ctl put "/large/$((key % 10))/$key" <"$work/value" >/dev/null 2>&1; do kill -0 "$server"; done
done
expected=$(values)
whole=$(ctl put marker whole -w fields | awk '/"Revision"/ { print $3 }')
ctl snapshot save "$work/snapshot.db" >/dev/null 2>&1

ctl del --prefix /large/ >/dev/null
roll_back "rollback --prefix" --prefix /large/ --revision "$whole"
ctl del --prefix /large/ >/dev/null
roll_back "rollback" --revision "$whole"
stop

measure "salvage" salvage "$work/data" --yes
rm -r "$work/data"
measure "backup verify" backup verify "$archive"
measure "backup export" backup export "$archive" "$work/export.db"
rm "$work/export.db"
measure "drill" drill "$archive"
for source in "$archive" "$work/snapshot.db"; do
    measure "restore ${source##*/}" restore "$source" --data-dir "$work/restored" --new-timeline
    serve restored
    has_the_values "the restored ${source##*/}"
    stop
    rm -r "$work/restored"
done
exit "$failed"
