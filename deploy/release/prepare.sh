#!/usr/bin/env bash
# Installs what build.sh needs for both architectures, on Debian or Ubuntu with rustup and Go. Needs root.
set -euo pipefail
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends \
  ca-certificates crossbuild-essential-arm64 jq python3 qemu-user umoci
rustup target add aarch64-unknown-linux-gnu x86_64-unknown-linux-gnu
rustup component add llvm-tools
