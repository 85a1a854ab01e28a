#!/bin/sh
# Installs what real nodes need, unless it is there: Debian's container runtime, Kubernetes from conda-forge into
# conformance/bin/nodes-env, and the tools of the image for kubeadm. Arguments are further packages of Debian.
set -eu
conformance=$(cd "$(dirname "$0")/../.." && pwd)
kubernetes=1.34.3

missing=""
for package in busybox-static conntrack containerd containernetworking-plugins gcc iproute2 iptables jq nftables procps runc umoci "$@"; do
  [ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing="$missing $package"
done
if [ -n "$missing" ]; then
  apt-get update -qq
  # shellcheck disable=SC2086
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends $missing
fi

programs=$conformance/bin/nodes-env
if [ "$("$programs/bin/kubeadm" version -o short 2>/dev/null)" != "v$kubernetes" ]; then
  micromamba create -q -y -p "$programs" --override-channels -c conda-forge \
    "kubernetes-server=$kubernetes" "kubernetes-node=$kubernetes" "kubernetes-client=$kubernetes" coredns=1.8.4
fi

"$conformance/build-tools.sh" etcdctl etcdutl
"$conformance/../deploy/release/tools.sh" "$(go env GOARCH)" "$conformance/bin/image-tools/$(uname -m)"
