#!/bin/sh
# Builds the source package of HEAD and prints its path: deploy/package.sh [DIRECTORY]
#
# The package holds the whole workspace. A .crate file would not work: it refers to the other workspace crates by
# registry name, and they are not published.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
name=meridian-$(git -C "$root" show HEAD:Cargo.toml | sed -n 's/^version = "\(.*\)"/\1/p')
directory=${1:-$root/target/package}
mkdir -p "$directory"
git -C "$root" archive --format=tar.gz --prefix="$name/" HEAD >"$directory/$name.tar.gz"
echo "$directory/$name.tar.gz"
