#!/usr/bin/env bash
# Runs a command so that its judges can make cgroups for memory caps and nodes: delegate.sh COMMAND...
#
# In cgroup v2, the children of a cgroup get controllers only while it has no process itself. So the
# command runs in the child `checks`, and judges make their cgroups beside that one. Version 1 needs
# no preparation, and only root makes cgroups.
set -euo pipefail
top=/sys/fs/cgroup
[[ $EUID == 0 && -w $top/cgroup.subtree_control ]] || exec "$@"
own=$top$(sed -n 's/^0:://p' /proc/self/cgroup)
[[ $own != */checks ]] || exec "$@"

# systemd owns all cgroups but those that it has delegated.
scope=meridian-checks-$$.scope
if [[ -d /run/systemd/system && $own != */$scope ]]; then
  exec systemd-run --quiet --collect --scope --unit "$scope" -p Delegate=yes -p TasksMax=infinity "$0" "$@"
fi

mkdir -p "$own/checks"
echo $$ >"$own/checks/cgroup.procs"

# A container has further processes here. The machine's root, which has no type, may keep its own.
if [[ -e $own/cgroup.type ]]; then
  mapfile -t others <"$own/cgroup.procs"
  for process in "${others[@]}"; do echo "$process" >"$own/checks/cgroup.procs" || [[ ! -e /proc/$process ]]; done
fi
sed -E 's/\w+/+&/g' "$own/cgroup.controllers" >"$own/cgroup.subtree_control"
exec "$@"
