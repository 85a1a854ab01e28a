#!/bin/sh
# Runs `meridian repair` or `meridian restore` for a pod of the chart, without replacing the pod:
#
#   recover.sh NAMESPACE POD repair [--keep=member | --keep=database]
#   recover.sh NAMESPACE POD restore [--dry-run] [--at=TIME]
#
# The image has no shell and the server's container keeps ending, so `kubectl exec` cannot do that.
# This adds an ephemeral container with the server's image, flags, variables and volumes. A restore
# reads the release's archive. For hosts, both commands concern the catalogue. The exit code is the
# command's.
set -eu

fail() { echo "recover.sh: $*" >&2; exit 2; }
case ${3:-} in
  repair | restore) ;;
  *) fail "usage: recover.sh NAMESPACE POD repair|restore [FLAG...]" ;;
esac
command -v jq >/dev/null || fail "jq is not on PATH: install it"
namespace=$1
pod=$2
command=$3
shift 3

manifest=$(kubectl --namespace "$namespace" get pod "$pod" --output json)
server=$(printf '%s' "$manifest" | jq '.spec.containers[] | select(.name == "meridian")')
[ -n "$server" ] || fail "$pod has no container named meridian: name a pod of the chart's StatefulSet"

# A pod that has served, or has saved its state and ended with 3, may have later writes than the archive.
if [ "$command" = restore ] && ! printf '%s\n' "$@" | grep -qx -- --replace; then
  selector=$(printf '%s' "$manifest" | jq --raw-output '.metadata.labels | with_entries(select(.key | test("^app.kubernetes.io/(name|instance)$")))
    | to_entries | map("\(.key)=\(.value)") | join(",")')
  pods=$(kubectl --namespace "$namespace" get pods --selector "$selector" --output json)
  holders=$(printf '%s' "$pods" | jq --raw-output '[.items[] | select(any(.status.containerStatuses[]?; .name == "meridian"
    and (.started or (.state.terminated // .lastState.terminated).exitCode == 3))) | .metadata.name] | join(", ")')
  [ -z "$holders" ] || fail "nothing was restored, because $holders may have later writes than the archive: see docs/deploy/helm.md#restore-from-the-archive"
fi

# An ephemeral container may not mount a subPath, so it gets such a volume whole, below /volumes.
profile=$(mktemp)
trap 'rm -f "$profile"' EXIT
printf '%s' "$server" | jq '{env, envFrom, securityContext, volumeMounts}
  | .volumeMounts[] |= if .subPath then {name, readOnly, mountPath: "/volumes/\(.name)"} else . end
  | .volumeMounts |= unique_by(.mountPath)' >"$profile"

flags=$(printf '%s' "$server" | jq --raw-output --arg command "$command" '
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
      | if .journal then .["initial-cluster-token"] = $catalogue else . end
      | (.journal, .archive | strings) |= below($catalogue)
      | (.archive | strings | select($command == "restore" and startswith("file:"))) += "/\($catalogue).backup"
    else . end
  # A restore into a shared journal has only temporary files, and must leave those of the pod alone.
  | if $command == "restore" and .journal then .["data-dir"] = "/var/lib/meridian/scratch" else . end
  # The limit of the pod applies to an ephemeral container, which cannot see it.
  | .["memory-limit"] //= ([$server.resources.limits.memory // empty | bytes * 0.8 | floor] | first)
  | to_entries[]
  | select(.value and (.key | IN("data-dir", "journal", "archive", "encryption-config",
      "initial-cluster-token", "memory-limit")))
  | reduce ($server.volumeMounts[] | select(.subPath)) as $mount
      ("--\(.key)=\(.value)"; split($mount.mountPath) | join("/volumes/\($mount.name)/\($mount.subPath)"))
  | if $command == "restore" then ltrimstr("--archive=") else . end')

if [ "$command" = restore ] && ! printf '%s' "$server" | grep -q '"--archive='; then
  fail "$pod has no archive to restore. If the release had one, repeat archive.url or archive.claimName in its values"
fi

# A container cannot be removed from a pod, so each run needs another name.
name=$command-$(printf '%s' "$manifest" | jq '.spec.ephemeralContainers | length + 1')
image=$(printf '%s' "$server" | jq --raw-output .image)

# Each line of $flags is one argument.
set -f
IFS='
'
# shellcheck disable=SC2086
kubectl --namespace "$namespace" debug "$pod" --container "$name" --image "$image" \
  --profile restricted --custom "$profile" -- meridian "$command" $flags "$@"

status="{.status.ephemeralContainerStatuses[?(@.name==\"$name\")]"
await() { kubectl --namespace "$namespace" wait "pod/$pod" --timeout "$2" --for "jsonpath=$status.$1}" >/dev/null; }
await containerID 5m
echo "The command goes on if you leave. Read the result with: kubectl --namespace $namespace logs --follow $pod --container $name"
kubectl --namespace "$namespace" logs --follow "$pod" --container "$name"
await state.terminated.reason 24h
exit "$(kubectl --namespace "$namespace" get pod "$pod" --output "jsonpath=$status.state.terminated.exitCode}")"
