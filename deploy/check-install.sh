#!/usr/bin/env bash
# Installs HEAD outside the checkout, from a git URL and from the source package, and does a put and a get with each
# binary. Arguments go to `cargo install`, e.g. --debug or --locked. Needs git and curl.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"

post() { curl -fsS --noproxy '*' --max-time 60 --unix-socket client.sock "http://localhost/v3/kv/$1" -d "$2"; }

check() { # NAME CARGO_ARGUMENTS...
  local name=$1 pid
  shift
  cargo install --root "$work/$name" --target-dir "$work/target" "$@"
  env -i "$name/bin/meridian" --data-dir "$name/data" \
    --listen-client-urls unix:client.sock --advertise-client-urls unix:client.sock 2>"$name/log" &
  pid=$!
  for _ in $(seq 600); do
    if [ -S client.sock ] || ! kill -0 "$pid" 2>/dev/null; then break; fi
    sleep 0.1
  done
  if ! post put '{"key":"Zm9v","value":"YmFy"}' >/dev/null || [[ $(post range '{"key":"Zm9v"}') != *'"value":"YmFy"'* ]]; then
    echo "$name: put and get FAILED; the server's log:" >&2
    cat "$name/log" >&2
    exit 1
  fi
  kill "$pid"
  wait "$pid"
  echo "$name: installed; put and get ok"
}

check git --git "file://$root" --rev "$(git -C "$root" rev-parse HEAD)" meridian "$@"

mkdir source
tar -xmzf "$("$root/deploy/package.sh" "$work")" -C source --strip-components=1
check package --path source/crates/meridian "$@"
