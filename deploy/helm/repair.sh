#!/bin/sh
# repair.sh NAMESPACE POD [FLAG...] is `recover.sh NAMESPACE POD repair [FLAG...]`.
set -eu
[ $# -ge 2 ] || { echo "repair.sh: usage: repair.sh NAMESPACE POD [--keep=member | --keep=database]" >&2; exit 2; }
namespace=$1 pod=$2
shift 2
exec "$(dirname "$0")/recover.sh" "$namespace" "$pod" repair "$@"
