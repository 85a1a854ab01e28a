# shellcheck shell=bash disable=SC2034
# Names, defaults and helpers of build.sh and check.sh.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml")
name=meridian-$version
out=$root/target/dist
architectures=(x86_64 aarch64)
ca_bundle=/etc/ssl/certs/ca-certificates.crt
PATH=$root/conformance/bin:$PATH

fail() { echo "$*" >&2; exit 1; }

need() { # PROGRAM:DEBIAN_PACKAGE...
  local each missing=()
  for each; do command -v "${each%:*}" >/dev/null || missing+=("${each#*:}"); done
  [ ${#missing[@]} -eq 0 ] || fail "tools are missing: apt-get install ${missing[*]}"
}

build_helm() { command -v helm >/dev/null || "$root/conformance/k8s/chart/install.sh"; }
is_native() { [ "$1" = "$(uname -m)" ]; }
debian_arch() { case $1 in x86_64) echo amd64 ;; aarch64) echo arm64 ;; esac; }
