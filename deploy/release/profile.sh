#!/usr/bin/env bash
# Writes the profile with which the compiler optimises a release: profile.sh FILE. It fits the same source, built with the
# Cargo profile `release` for this machine's architecture.
set -euo pipefail
[ $# = 1 ] || { echo "usage: $0 FILE" >&2; exit 1; }
profile=$(realpath -m "$1")
cd "$(dirname "$0")/../.."
target=$(uname -m)-unknown-linux-gnu

# The format of the counts changes with LLVM, so the tool must be of the compiler's version. rustup has it as a component.
# Without that, it comes from conda-forge, which may lag behind a new compiler.
llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
tools=$(rustc --print sysroot)/lib/rustlib/$target
[ -x "$tools/bin/llvm-profdata" ] || tools=$PWD/conformance/bin/llvm-$llvm
if ! [ -x "$tools/bin/llvm-profdata" ] &&
  ! micromamba create -q -y -p "$tools" --override-channels -c conda-forge "llvm-tools=$llvm"; then
  echo "llvm-profdata of LLVM $llvm is missing, and micromamba could not install it:" \
    "run \`rustup component add llvm-tools\`, or build with --optimise plain" >&2
  exit 1
fi

counts=$(mktemp -d)
trap 'rm -rf "$counts"' EXIT
server=$(RUSTFLAGS="-C target-feature=+crt-static -C profile-generate" \
  cargo build --locked --release -p meridian --bin meridian --target "$target" --message-format json-render-diagnostics |
  jq -r '.executable // empty')
# The figures of the training mean nothing, but the same output names the cause of a failure.
LLVM_PROFILE_FILE=$counts/%p.profraw conformance/judge train -meridian "$server" >"$counts/output" ||
  { cat "$counts/output" >&2; exit 1; }
"$tools/bin/llvm-profdata" merge --output "$profile" "$counts"/*.profraw
