#!/usr/bin/env bash
# Builds the files of a release from the working tree. docs/start/install.md lists them and the tools needed.
set -euo pipefail
umask 022
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/release/common.sh
. "$here/common.sh"

usage="usage: $0 [--arch x86_64|aarch64] [--profile CARGO_PROFILE] [--optimise guided|plain] [--out DIRECTORY]"
profile=release optimise=guided
while [ $# -gt 0 ]; do
  case $1:${2:-} in
    --arch:x86_64 | --arch:aarch64) architectures=("$2") ;;
    --profile:?*) profile=$2 ;;
    --optimise:guided | --optimise:plain) optimise=$2 ;;
    --out:?*) out=$(realpath -m "$2") ;;
    *) fail "$usage" ;;
  esac
  shift 2
done

check_tools() {
  local arch target
  need cargo:cargo go:golang jq:jq python3:python3 umoci:umoci
  [ -s "$ca_bundle" ] || fail "$ca_bundle is missing: apt-get install ca-certificates"
  for arch in "${architectures[@]}"; do
    target=$arch-unknown-linux-gnu
    need "$arch-linux-gnu-gcc:crossbuild-essential-$(debian_arch "$arch")"
    [ -d "$("${RUSTC:-rustc}" --print target-libdir --target "$target")" ] ||
      fail "Rust has no standard library for $arch: rustup target add $target"
    is_native "$arch" || need "qemu-$arch:qemu-user"
  done
  "$root/conformance/build-module.sh" github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
  build_helm
}

# The functions below read $arch, and build the tree of installed files in ./usr.

build_binary() {
  local target=$arch-unknown-linux-gnu binary linker=() flags="-C target-feature=+crt-static"
  # A linker for the native target would also apply to build scripts, which both architectures share.
  is_native "$arch" || linker=(--config "target.$target.linker='$arch-linux-gnu-gcc'")
  # The server that makes the profile has to run here.
  if is_native "$arch" && [ "$profile:$optimise" = release:guided ]; then
    "$here/profile.sh" "$work/meridian.profdata"
    flags+=" -C profile-use=$work/meridian.profdata"
  fi
  # jemalloc aborts on a kernel whose pages are larger than those it was built for. ARM kernels use up to 64 KiB.
  binary=$(cd "$root" && RUSTFLAGS=$flags AARCH64_UNKNOWN_LINUX_GNU_JEMALLOC_SYS_WITH_LG_PAGE=16 \
    cargo build --locked --profile "$profile" -p meridian --bin meridian --target "$target" \
    "${linker[@]}" --message-format json-render-diagnostics | jq -r '.executable // empty')
  mkdir -p usr/bin
  # CPU profiles and backtraces need the symbol table.
  "$arch-linux-gnu-strip" --strip-debug -o usr/bin/meridian "$binary"
}

build_documentation() {
  local emulator=() doc=usr/share/doc/meridian
  is_native "$arch" || emulator=("qemu-$arch")
  local meridian=("${emulator[@]}" usr/bin/meridian)

  "${meridian[@]}" man usr/share/man/man1 >/dev/null
  gzip -9nf usr/share/man/man1/*.1
  mkdir -p usr/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
  "${meridian[@]}" completion bash >usr/share/bash-completion/completions/meridian
  "${meridian[@]}" completion zsh >usr/share/zsh/site-functions/_meridian
  "${meridian[@]}" completion fish >usr/share/fish/vendor_completions.d/meridian.fish

  install -D -m 0644 "$root/LICENSE" "$doc/copyright"
  install -m 0644 "$root/deploy/prometheus/alerts.yaml" "$doc"
  python3 "$here/sbom.py" "$root/Cargo.toml" "$arch" usr/bin/meridian "$doc"
  cp "$doc/sbom.cdx.json" "$staged/$name-$arch.cdx.json"
}

archive() { tar -c --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$@"; }

build_packages() {
  local format
  archive -zf "$staged/$name-$arch.tar.gz" -C usr bin share
  cp "$root/deploy/systemd/meridian.sysusers" "$here"/scripts/* .
  sed 's#/usr/local/bin/#/usr/bin/#' "$root/deploy/systemd/meridian.service" >meridian.service
  # A new installation has no certificates, so it starts with plain HTTP on loopback.
  sed -E '/^ETCD_/s#https://#http://#; s/^ETCD_(CERT_FILE|KEY_FILE|TRUSTED_CA_FILE|CLIENT_CERT_AUTH)=/#&/' \
    "$root/deploy/systemd/meridian.env" >meridian.env
  for format in deb rpm; do
    ARCH=$(debian_arch "$arch") VERSION=$version \
      nfpm package --config "$here/nfpm.yaml" --packager "$format" --target "$staged/$name-$arch.$format" >/dev/null
  done
}

save_image() { # REFERENCE FILE
  umoci gc --layout image
  cp -al image saved
  rm saved/index.json
  # containerd and Docker read the name from the first annotation, Podman from the second.
  jq --arg name "$1" '.manifests[0].annotations = {"io.containerd.image.name": $name, "org.opencontainers.image.ref.name": $name}' \
    image/index.json >saved/index.json
  archive -f "$staged/$2" --mode=a+rX -C saved blobs index.json oci-layout
  rm -r saved
}

# Builds both targets of deploy/docker/Dockerfile without a container engine or root.
build_images() {
  local created image flags
  created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
  image=(--image image:latest --history.created "$created")
  install -D usr/bin/meridian layer/usr/local/bin/meridian
  ln -s meridian layer/usr/local/bin/etcd
  install -D -m 0644 "$ca_bundle" "layer$ca_bundle"
  cp -r --parents usr/share/doc layer
  mkdir -p layer/var/lib/meridian
  archive -f files.tar -C layer etc usr var
  archive -f volume.tar --owner=65532 --group=65532 -C layer var/lib/meridian

  umoci init --layout image
  umoci new --image image:latest
  umoci raw add-layer "${image[@]}" files.tar
  umoci config "${image[@]}" --architecture "$(debian_arch "$arch")" --created "$created" \
    --config.env PATH=/usr/local/bin --config.entrypoint /usr/local/bin/meridian --config.exposedports={2379,2381}/tcp \
    --config.label "org.opencontainers.image.version=$version"
  save_image "localhost/meridian/etcd:3.7.1-meridian.$version" "$name-$arch.kubeadm.oci.tar"

  mapfile -t flags < <(sed -n '/^CMD /,$p' "$root/deploy/docker/Dockerfile" | grep -oE -- '--[^"]*')
  umoci raw add-layer "${image[@]}" volume.tar
  umoci config "${image[@]}" --config.user 65532:65532 --config.volume /var/lib/meridian "${flags[@]/#/--config.cmd=}"
  save_image "localhost/meridian:$version" "$name-$arch.oci.tar"
}

check_tools
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# A failed build leaves the previous release as it was.
staged=$work/staged
mkdir "$staged"
for arch in "${architectures[@]}"; do
  mkdir "$work/$arch"
  cd "$work/$arch"
  for part in binary documentation packages images; do
    echo "--- $arch: $part"
    "build_$part"
  done
done
cd "$staged"
helm package "$root/deploy/helm/meridian" --version "$version" --app-version "$version" >/dev/null
sha256sum "$name"* >SHA256SUMS
du -h -- *
mv -- * "$out"
echo "written to $out"
