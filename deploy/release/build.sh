#!/usr/bin/env bash
# Builds the files of a release from the working tree. docs/start/install.md lists them and the tools needed.
set -euo pipefail
umask 022
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/release/common.sh
. "$here/common.sh"
# shellcheck source=deploy/release/packages.sh
. "$here/packages.sh"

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
  build_nfpm
  build_helm
}

# The functions below read $arch, and build the tree of installed files in ./usr.

# Builds a static program with $flags, and prints its path.
compile() { # CARGO_ARGUMENT...
  local target=$arch-unknown-linux-gnu linker=()
  # A linker for the native target would also apply to build scripts, which both architectures share.
  is_native "$arch" || linker=(--config "target.$target.linker='$arch-linux-gnu-gcc'")
  # jemalloc aborts on a kernel whose pages are larger than those it was built for. ARM kernels use up to 64 KiB.
  (cd "$root" && RUSTFLAGS="-C target-feature=+crt-static${flags:-}" AARCH64_UNKNOWN_LINUX_GNU_JEMALLOC_SYS_WITH_LG_PAGE=16 \
    cargo build --locked --profile "$profile" --target "$target" "${linker[@]}" "$@" --message-format json-render-diagnostics) |
    jq -r '.executable // empty'
}

build_binary() {
  local binary flags=""
  # The server that makes the profile has to run here.
  if is_native "$arch" && [ "$profile:$optimise" = release:guided ]; then
    "$here/profile.sh" "$work/meridian.profdata"
    flags=" -C profile-use=$work/meridian.profdata"
  fi
  binary=$(compile -p meridian --bin meridian)
  mkdir -p usr/bin
  # CPU profiles and backtraces need the symbol table.
  "$arch-linux-gnu-strip" --strip-debug -o usr/bin/meridian "$binary"
}

build_controller() {
  local binary
  binary=$(compile --manifest-path controller/Cargo.toml)
  cp "$binary" meridian-controller
}

build_images() {
  "$here/images.sh" --arch "$arch" --out "$staged" --doc usr/share/doc/meridian --controller meridian-controller usr/bin/meridian
}

check_tools
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# A failed build leaves the previous release as it was.
staged=$work/staged
mkdir "$staged"
for arch in "${architectures[@]}"; do
  mkdir "$work/$arch"
  cd "$work/$arch"
  for part in binary controller documentation packages images; do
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
