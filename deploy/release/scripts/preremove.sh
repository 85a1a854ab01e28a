#!/bin/sh
# Stops and disables the server and the host on removal (dpkg passes "remove", rpm 0), but not on an upgrade.
set -e
case $1 in
  remove | 0)
    if [ -d /run/systemd/system ]; then systemctl stop meridian.service meridian-host.service || true; fi
    systemctl --no-reload disable meridian.service meridian-host.service || true
    ;;
esac
