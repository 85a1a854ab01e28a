#!/bin/sh
# Runs `meridian repair` on the data directory of a pod of the chart, without replacing the pod:
#
#   repair.sh NAMESPACE POD [--keep=member | --keep=database]
#
# The image has no shell and the server's container keeps ending, so `kubectl exec` cannot do that.
# This adds an ephemeral container with the server's image, flags, variables and volumes.
set -eu

fail() { echo "repair.sh: $*" >&2; exit 2; }
[ $# -ge 2 ] || fail "usage: repair.sh NAMESPACE POD [--keep=member | --keep=database]"
command -v jq >/dev/null || fail "jq is not on PATH: install it"
namespace=$1
pod=$2
shift 2

manifest=$(kubectl --namespace "$namespace" get pod "$pod" --output json)
server=$(printf '%s' "$manifest" | jq '.spec.containers[] | select(.name == "meridian")')
[ -n "$server" ] || fail "$pod has no container named meridian: name a pod of the chart's StatefulSet"

# An ephemeral container may not mount a subPath, so it gets such a volume whole, below /volumes.
profile=$(mktemp)
trap 'rm -f "$profile"' EXIT
printf '%s' "$server" | jq '{env, envFrom, securityContext, volumeMounts}
  | .volumeMounts[] |= if .subPath then {name, readOnly, mountPath: "/volumes/\(.name)"} else . end
  | .volumeMounts |= unique_by(.mountPath)' >"$profile"

flags=$(printf '%s' "$server" | jq --raw-output '
  # In a bucket, the catalogue of a service has a prefix of its own.
  def below($name):
    if test("^(s3|az|gs)://") then sub("/?(?<query>[?].*)?$"; "/\($name)\(.query // "")") else . end;

  def bytes:
    capture("^(?<number>[0-9.]+)(?<unit>[kMGT]i?|Ki)?$")
    | (.number | tonumber) * pow(if .unit // "" | endswith("i") then 1024 else 1000 end;
        {k: 1, K: 1, M: 2, G: 3, T: 4}[.unit // "" | .[:1]] // 0);

  . as $server
  | [.command[] | capture("^--(?<key>[^=]+)=(?<value>.*)")] | from_entries
  | if $server.command[1] == "host" then
      "\(.service // "meridian").catalogue" as $catalogue
      | .["data-dir"] += "/catalogue"
      | .["initial-cluster-token"] = $catalogue
      | (.journal, .archive | strings) |= below($catalogue)
    else . end
  # The limit of the pod applies to an ephemeral container, which cannot see it.
  | .["memory-limit"] //= ([$server.resources.limits.memory // empty | bytes * 0.8 | floor] | first)
  | to_entries[]
  | select(.value and (.key | IN("data-dir", "journal", "archive", "encryption-config",
      "initial-cluster-token", "memory-limit")))
  | reduce ($server.volumeMounts[] | select(.subPath)) as $mount
      ("--\(.key)=\(.value)"; split($mount.mountPath) | join("/volumes/\($mount.name)/\($mount.subPath)"))')

# A container cannot be removed from a pod, so each run needs another name.
name=repair-$(printf '%s' "$manifest" | jq '.spec.ephemeralContainers | length + 1')
image=$(printf '%s' "$server" | jq --raw-output .image)

# Each line of $flags is one argument.
set -f
IFS='
'
# shellcheck disable=SC2086
kubectl --namespace "$namespace" debug "$pod" --container "$name" --image "$image" \
  --profile restricted --custom "$profile" -- meridian repair $flags "$@"
echo "Read the result with: kubectl --namespace $namespace logs --follow $pod --container $name"
