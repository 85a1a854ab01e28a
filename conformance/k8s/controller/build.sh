#!/bin/sh
# Builds controller/target/debug/meridian-controller, unless it is up to date.
set -eu
cd "$(dirname "$0")/../../../controller"
exec cargo build --locked --quiet
