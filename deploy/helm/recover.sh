#!/bin/sh
# Runs `meridian recover`, `repair` or `restore` for a pod of the chart, without replacing the pod:
#
#   recover.sh NAMESPACE POD recover [--dry-run | --yes] [--keep=PLACE]
#   recover.sh NAMESPACE POD repair [--keep=member | --keep=database]
#   recover.sh NAMESPACE POD restore [--dry-run] [--at=TIME]
#
# The image has no shell and the server's container keeps ending, so `kubectl exec` cannot do that.
# This adds an ephemeral container with the server's image, flags, variables and volumes. A restore
# reads the release's archive. For hosts, all three concern the catalogue. The exit code is the
# command's.
set -eu

fail() { echo "recover.sh: $*" >&2; exit 2; }
case ${3:-} in
  recover | repair | restore) ;;
  *) fail "usage: recover.sh NAMESPACE POD recover|repair|restore [FLAG...]" ;;
esac
command -v jq >/dev/null || fail "jq is not on PATH: install it"
namespace=$1
pod=$2
command=$3
shift 3

kube() { kubectl --namespace "$namespace" "$@"; }
given() { printf '%s\n' "$own_flags" | grep -qx -- "$1"; }
own_flags=$(printf '%s\n' "$@")

manifest=$(kube get pod "$pod" --output json)
server=$(printf '%s' "$manifest" | jq '.spec.containers[] | select(.name == "meridian")')
[ -n "$server" ] || fail "$pod has no container named meridian: name a pod of the chart's StatefulSet"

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
      | if .journal or $command == "recover" then .["initial-cluster-token"] = $catalogue else . end
      | (.journal, .archive | strings) |= below($catalogue)
      | (.archive | strings | select($command == "restore" and startswith("file:"))) += "/\($catalogue).backup"
    else . end
  # The limit of the pod applies to an ephemeral container, which cannot see it.
  | .["memory-limit"] //= ([$server.resources.limits.memory // empty | bytes * 0.8 | floor] | first)
  | to_entries[]
  | select(.value and (.key | IN("data-dir", "journal", "archive", "encryption-config",
      "initial-cluster-token", "memory-limit")))
  | reduce ($server.volumeMounts[] | select(.subPath)) as $mount
      ("--\(.key)=\(.value)"; split($mount.mountPath) | join("/volumes/\($mount.name)/\($mount.subPath)"))
  | if $command == "restore" then ltrimstr("--archive=") else . end')

# Runs Meridian in a pod of the release, prints its output, and returns its exit code.
run_in() { # POD ARGUMENT...
  target=$1
  shift
  # A container cannot be removed from a pod, so each run needs another name.
  name=$1-$(kube get pod "$target" --output json | jq '.spec.ephemeralContainers | length + 1')
  status="{.status.ephemeralContainerStatuses[?(@.name==\"$name\")]"
  kube debug "$target" --container "$name" --image "$(printf '%s' "$server" | jq --raw-output .image)" \
    --profile restricted --custom "$profile" -- meridian "$@" || return
  kube wait "pod/$target" --timeout 5m --for "jsonpath=$status.containerID}" >/dev/null || return

  echo "The command goes on if you leave. Read the result with: kubectl --namespace $namespace logs --follow $target --container $name"
  kube logs --follow "$target" --container "$name" || return
  kube wait "pod/$target" --timeout 24h --for "jsonpath=$status.state.terminated.reason}" >/dev/null || return
  return "$(kube get pod "$target" --output "jsonpath=$status.state.terminated.exitCode}")"
}

# A store in a pod's folder may have later writes than the archive, and the pod would not serve the restored one.
require_empty_folders() {
  folder=$(printf '%s\n' "$flags" | sed -n 's/^--data-dir=//p')
  selector=$(printf '%s' "$manifest" | jq --raw-output '.metadata.labels
    | "app.kubernetes.io/name=\(.["app.kubernetes.io/name"]),app.kubernetes.io/instance=\(.["app.kubernetes.io/instance"])"')
  # Nothing can run in a pod that has not started, and its claim may hold a store all the same.
  unseen=$(kube get pods --selector "$selector" --field-selector status.phase!=Running --output json |
    jq --raw-output '[.items[] | select(any(.spec.volumes[]; .name == "data" and .persistentVolumeClaim)).metadata.name] | join(", ")')
  [ -z "$unseen" ] ||
    fail "nothing was restored, because the folder of $unseen cannot be seen while that pod does not run: get it to start, or give up its claim as docs/deploy/helm.md#restore-from-the-archive describes"

  set_name=${pod%-*}
  unseen=$(kube get persistentvolumeclaims,pods --output json | jq --raw-output --arg set "$set_name" '
    [.items[] | select(.kind == "Pod") | "data-\(.metadata.name)"] as $used
    | [.items[] | select(.kind != "Pod").metadata.name | select(ltrimstr("data-\($set)-") | test("^[0-9]+$"))] - $used | join(", ")')
  [ -z "$unseen" ] ||
    fail "nothing was restored, because no pod has the claim $unseen, which may have later writes than the archive: scale $set_name up, or give up the claim as docs/deploy/helm.md#restore-from-the-archive describes"

  pods=$(kube get pods --selector "$selector" --field-selector status.phase=Running --output name)
  for each in $pods; do
    echo "Looking at the folder of $each."
    found=$(run_in "${each#pod/}" check "$folder" 2>&1) || true
    case $found in
      *"it is no data directory of Meridian"* | *"cannot use $folder: No such file"*) ;;
      *) fail "nothing was restored, because the folder of $each is not empty, and may have later writes than the archive: see docs/deploy/helm.md#restore-from-the-archive before you give it up. The report of 'meridian check', which judges that folder alone, ends with: $(printf '%s\n' "$found" | tail -1)" ;;
    esac
  done
}

if [ "$command" = restore ]; then
  printf '%s' "$server" | grep -q '"--archive=' ||
    fail "$pod has no archive to restore. If the release had one, repeat archive.url or archive.claimName in its values"
  given --replace || given --dry-run || require_empty_folders

  # These have only temporary files, and must leave those of the pod alone.
  if given --dry-run || printf '%s\n' "$flags" | grep -q '^--journal='; then
    flags=$(printf '%s\n' "$flags" | sed 's|^--data-dir=.*|--data-dir=/var/lib/meridian/scratch|')
  fi
fi

# Each line of $flags is one argument.
set -f
IFS='
'
# shellcheck disable=SC2086
run_in "$pod" "$command" $flags "$@"
