#!/usr/bin/env bash
# The first process in a page's namespaces: enter.sh FOLDER TOOLS REPOSITORY SETPRIV_OPTION...
#
# It gives the page a loopback interface and a /home and /tmp of its own, both from FOLDER, and
# runs the page's shell without privileges. The mounts exist only in this mount namespace.
set -euo pipefail
folder=$1 tools=$2 repository=$3
shift 3

ip link set lo up

# The sources may lie below /home or /tmp, so those are covered last, and /tmp by way of /home.
mount --bind "$tools" "$folder/.tools"
mount --rbind -o ro "$repository" "$folder/.repository"
mount --rbind "$folder" /home
mount --bind /home/.tmp /tmp
# PostgreSQL leaves its shared memory here when it is killed.
mount -t tmpfs tmpfs /dev/shm
mount -t tmpfs -o size=64m tmpfs /home/.small

cd /home/you
# No `exec`: this process stays to reap orphans, without which `pg_ctl stop` would wait for a
# zombie. Meridian must not ask a cloud's metadata service for credentials.
setpriv "$@" env -i HOME=/home/you PATH=/home/.tools:/usr/local/bin:/usr/bin:/bin \
    LANG=C.UTF-8 TZ=UTC REPOSITORY=/home/.repository SMALL_DISK=/home/.small \
    COSMOS_DISABLE_IMDS=1 bash --norc
