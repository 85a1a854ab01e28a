#!/bin/sh
# Builds conformance/bin/chart-types from its own module.
set -eu
cd "$(dirname "$0")/types"
exec go build -o ../../../bin/chart-types .
