#!/usr/bin/env bash
# Packs programs that are built already into the images of a release, without a container engine or root. The images are those
# of deploy/docker/Dockerfile and controller/Dockerfile. build.sh calls this, and so do the tests on real nodes.
set -euo pipefail
umask 022
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/release/common.sh
. "$here/common.sh"

usage="usage: $0 [--arch x86_64|aarch64] [--out DIRECTORY] [--doc DIRECTORY] [--controller PROGRAM] MERIDIAN"
arch=$(uname -m) doc="" controller=""
while [ $# -gt 1 ]; do
  case $1:$2 in
    --arch:x86_64 | --arch:aarch64) arch=$2 ;;
    --out:?*) out=$(realpath -m "$2") ;;
    --doc:?*) doc=$(realpath -e "$2") ;;
    --controller:?*) controller=$(realpath -e "$2") ;;
    *) fail "$usage" ;;
  esac
  shift 2
done
[ $# = 1 ] || fail "$usage"
meridian=$(realpath -e "$1")
created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)

# The programs of a release are static. Any other build brings its libraries along.
install_program() { # FILE TREE NAME
  local library
  install -D "$1" "$2/usr/local/bin/$3"
  for library in $(ldd "$1" 2>/dev/null | grep -o '/[^ ]*'); do
    install -D "$library" "$2$library"
    # The image has no cache of the loader, which then looks only in the standard folders.
    [[ $library == /lib* || $library == /usr/lib* ]] || install -D "$library" "$2/usr/lib/${library##*/}"
  done
}

# The functions below work on the image in ./IMAGE.

new_image() { # IMAGE PROGRAM
  umoci init --layout "$1"
  umoci new --image "$1:latest"
  configure "$1" --architecture "$(debian_arch "$arch")" --config.env PATH=/usr/local/bin \
    --config.entrypoint "/usr/local/bin/$2" --config.label "org.opencontainers.image.version=$version"
}

configure() { umoci config --image "$1:latest" --history.created "$created" --created "$created" "${@:2}"; }

add_layer() { # IMAGE TAR_ARGUMENT...
  archive -f layer.tar "${@:2}"
  umoci raw add-layer --image "$1:latest" --history.created "$created" layer.tar
}

save_image() { # IMAGE REFERENCE SUFFIX
  umoci gc --layout "$1"
  # containerd and Docker read the name from the first annotation, Podman from the second.
  jq --arg name "$2" '.manifests[0].annotations = {"io.containerd.image.name": $name, "org.opencontainers.image.ref.name": $name}' \
    "$1/index.json" >index.json
  mv index.json "$1"
  archive -f "$out/$name-$arch.$3" --mode=a+rX -C "$1" blobs index.json oci-layout
}

build_common() {
  install_program "$meridian" common meridian
  ln -s meridian common/usr/local/bin/etcd
  install -D -m 0644 "$ca_bundle" "common$ca_bundle"
  [ -z "$doc" ] || install -D -m 0644 -t common/usr/share/doc/meridian "$doc"/*
  mkdir -p common/var/lib/meridian

  new_image server meridian
  add_layer server -C common .
  configure server --config.exposedports={2379,2381}/tcp
  cp -r server kubeadm
}

build_kubeadm() {
  local tools=$root/conformance/bin/image-tools/$arch
  "$here/tools.sh" "$(debian_arch "$arch")" "$tools"
  add_layer kubeadm -C "$tools" bin usr
  save_image kubeadm "localhost/meridian/etcd:3.7.1-meridian.$version" kubeadm.oci.tar
}

build_server() {
  local flags
  mapfile -t flags < <(sed -n '/^CMD /,$p' "$root/deploy/docker/Dockerfile" | grep -oE -- '--[^"]*')
  add_layer server --owner=65532 --group=65532 -C common var/lib/meridian
  configure server --config.user 65532:65532 --config.volume /var/lib/meridian "${flags[@]/#/--config.cmd=}"
  save_image server "localhost/meridian:$version" oci.tar
}

build_controller() {
  install_program "$controller" controller-files meridian-controller
  new_image controller meridian-controller
  add_layer controller -C controller-files .
  configure controller --config.user 65532:65532 --config.exposedports 8081/tcp
  save_image controller "localhost/meridian-controller:$version" controller.oci.tar
}

need go:golang jq:jq umoci:umoci
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
build_common
build_kubeadm
build_server
[ -z "$controller" ] || build_controller
