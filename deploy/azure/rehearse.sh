#!/usr/bin/env bash
# Evaluates service.json for two regions, and runs its machines against the Cosmos DB emulator and
# mocks of the other services:
#
#   deploy/azure/rehearse.sh MERIDIAN [-quick]
#
# With -quick it stops after the first deployment and its clients.
# Needs root, iproute2, systemd-sysusers, Python 3.15, and for the machines' scripts 3.11 or newer as
# /usr/bin/python3. It builds the emulator and etcdctl with Go, unless conformance/bin has them.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
meridian="$(realpath "${1:?usage: rehearse.sh MERIDIAN [-quick]}")"
conformance="$(realpath "$here/../../conformance")"
export PATH="$PATH:/usr/sbin:/sbin"

if [ ! -x "$conformance/bin/judge" ]; then "$conformance/judge" >/dev/null; fi
if [ ! -x "$conformance/bin/etcdctl" ]; then "$conformance/build-tools.sh" etcdctl; fi
PYTHONPATH="$("$here/check/models.sh")"
export PYTHONPATH

# The new network has no route out, and the new process namespace ends whatever is left running.
exec unshare --net --pid --fork --kill-child --mount-proc \
  python3 -B -u "$here/check/rehearsal.py" "$meridian" "$conformance/bin/judge" \
  "$conformance/bin/etcdctl" "${@:2}"
