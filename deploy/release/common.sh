# shellcheck shell=bash disable=SC2034
# Names, defaults and helpers of the scripts in this folder.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")
name=meridian-$version
out=$root/target/dist
architectures=(x86_64 aarch64)
ca_bundle=/etc/ssl/certs/ca-certificates.crt
PATH=$root/conformance/bin:$PATH
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}

fail() { echo "$*" >&2; exit 1; }

need() { # PROGRAM:DEBIAN_PACKAGE...
  local each missing=()
  for each; do command -v "${each%:*}" >/dev/null || missing+=("${each#*:}"); done
  [ ${#missing[@]} -eq 0 ] || fail "tools are missing: apt-get install ${missing[*]}"
}

build_helm() { command -v helm >/dev/null || "$root/conformance/k8s/chart/install.sh"; }
is_native() { [ "$1" = "$(uname -m)" ]; }
debian_arch() { case $1 in x86_64) echo amd64 ;; aarch64) echo arm64 ;; esac; }
archive() { tar -c --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$@"; }
