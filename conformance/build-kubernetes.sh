#!/usr/bin/env bash
# Builds Kubernetes programs from their Go modules into conformance/bin (git-ignored): kube-apiserver, or those named (of
# kube-apiserver kube-controller-manager kube-scheduler kubectl kubeadm). Programs of the right version are kept. The first
# build takes minutes. GO_NICE (default 10) is the niceness.
set -euo pipefail
bin="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/bin"
mkdir -p "$bin"
cd "$bin/.."
command -v go >/dev/null || { echo "go is not on PATH: Go 1.27 or later is needed" >&2; exit 1; }
. ./go-env.sh

version="$(go list -m -f '{{.Version}}' k8s.io/kubernetes)"
[[ "$version" =~ ^v([0-9]+)\.([0-9]+)\. ]] || { echo "no version in '$version'" >&2; exit 1; }
ldflags="-s -w"
for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
  ldflags+=" -X $package.gitVersion=$version -X $package.gitMajor=${BASH_REMATCH[1]} -X $package.gitMinor=${BASH_REMATCH[2]}"
  ldflags+=" -X $package.gitTreeState=clean"
done

# Prints a program's version, or nothing if it is missing or does not run.
version_of() {
  local ask=--version
  case $1 in kubectl) ask="version --client" ;; kubeadm) ask="version -o short" ;; esac
  # shellcheck disable=SC2086
  "$bin/$1" $ask 2>/dev/null | grep -oE 'v[0-9]+\.[0-9]+\.[0-9]+[^ ]*' | head -1 || true
}

[[ $# -gt 0 ]] || set -- kube-apiserver
for program; do
  [[ "$(version_of "$program")" != "$version" ]] || continue
  echo "$program $version: building" >&2
  began=$SECONDS
  # One line for every hundredth package, so that a long build can be seen to move.
  GOGC=400 nice -n "${GO_NICE:-10}" go build -v -ldflags "$ldflags" \
    -o "$bin/$program" "k8s.io/kubernetes/cmd/$program" 2>&1 |
    awk -v name="$program" '/^[a-zA-Z0-9_.\/~-]+$/ { if (++n % 100 == 0) print "  " name ": " n " packages compiled"; fflush(); next } 1' >&2
  [[ "$(version_of "$program")" == "$version" ]] || { echo "$program says it is '$(version_of "$program")', not $version" >&2; exit 1; }
  echo "$program $version: built in $((SECONDS - began)) s" >&2
done
