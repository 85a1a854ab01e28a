#!/bin/bash
# Runs in the virtual machine of run.sh, at each of its two boots. A reset under writes ends the first.
set -eEuo pipefail
trap 'echo "FAILED in line $LINENO: $BASH_COMMAND"; journalctl -u "meridian*" -n 25 -o cat --no-pager; systemctl poweroff --force' ERR
export MERIDIAN_ADMIN=unix:///run/meridian/admin.sock

eventually() {
  local end=$((SECONDS + 300))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < end)) || return 1
    sleep 1
  done
}

# The host runs beside the server, on other ports.
call() { # server|host METHOD, with the request on standard input
  case $1 in
    server) curl -sSf -m 120 "http://127.0.0.1:2379/v3/kv/$2" -d @- ;;
    host) curl -sSf -m 120 --cacert /shop/ca.crt --cert /shop/client.crt --key /shop/client.key "https://127.0.0.1:3379/v3/kv/$2" -d @- ;;
  esac
}
encoded() { printf %s "$1" | base64 -w0; }
put() { echo "{\"key\": \"$(encoded "$2")\", \"value\": \"$(encoded "$3")\"}" | call "$1" put >/dev/null; }
get() { echo "{\"key\": \"$(encoded "$2")\"}" | call "$1" range | jq -r '.kvs[0].value | @base64d'; }
has() { call "$1" range <<<"{\"key\": \"$(encoded "$2")\"}"; }
restarts() { systemctl show --property NRestarts --value "$1"; }
main_pid() { systemctl show --property MainPID --value "$1"; }

# Installs a package, and checks that the server then runs its program.
switch_to() { # new|old VERSION
  dpkg --force-confold -i "/$1.deb" >/dev/null
  systemctl restart meridian
  curl -sf http://127.0.0.1:2381/metrics | grep -F "meridian_build_info{version=\"$2\"}" >/dev/null
}

upgrade_and_downgrade() {
  local version
  version=$(dpkg-deb --field /new.deb Version)
  switch_to old 0.1.0
  systemctl enable meridian
  put server first old

  echo MERIDIAN_HOLD_LEVEL=7 >>/etc/meridian/meridian.env
  switch_to new "${version%-*}"
  put server second new
  switch_to old 0.1.0
  [ "$(get server first) $(get server second)" = "old new" ]

  sed -i /MERIDIAN_HOLD_LEVEL/d /etc/meridian/meridian.env
  switch_to new "${version%-*}"
  [ "$(get server first) $(get server second)" = "old new" ]
  echo "passed: installation, an upgrade and a downgrade"
}

# The host's database is down at first, and then lacks its role, at which a start fails at once.
late_database() {
  sed -i 's/:2379/:3379/; s/:2381/:3381/' /etc/meridian/host.env
  printf '%s\n' 'MERIDIAN_JOURNAL=postgres://meridian@127.0.0.1/meridian?password_file=/etc/meridian/pg-password' \
    ETCD_LISTEN_PEER_URLS=https://127.0.0.1:3380 >>/etc/meridian/host.env
  echo secret | install -m 0600 -o meridian /dev/stdin /etc/meridian/pg-password
  systemctl enable --now --no-block meridian-host
  eventually pgrep -f 'meridian host'

  systemctl enable --now postgresql
  has_failed_often() { (($(restarts meridian-host) > 6)); }
  eventually has_failed_often
  runuser -u postgres -- psql -q -c "CREATE ROLE meridian LOGIN PASSWORD 'secret'" -c 'CREATE DATABASE meridian OWNER meridian'
  eventually systemctl is-active meridian-host

  meridian account create shop >/dev/null
  meridian account credentials shop --out /shop >/dev/null
  put host key value
  echo "passed: a host whose database comes up late"
}

# The store gets larger than the unit's memory.
memory_max() { # server|host UNIT
  local number value
  systemctl set-property "$2" MemoryMax=200M MemorySwapMax=0
  systemctl restart "$2"
  value=$(head -c 1000000 /dev/urandom | base64 -w0)
  for number in $(seq 250); do
    echo "{\"key\": \"$(encoded "large/$number")\", \"value\": \"$value\"}" | call "$1" put >/dev/null
  done
  [ "$(restarts "$2")" = 0 ]
  grep -qx 'oom_kill 0' "/sys/fs/cgroup/system.slice/$2.service/memory.events"
  echo "passed: the $1 stores 250 MB with MemoryMax=200M"
}

low_priority() {
  install -d -o meridian -g meridian /mnt/backup/meridian
  echo MERIDIAN_ARCHIVE=file:///mnt/backup/meridian >>/etc/meridian/meridian.env
  systemctl restart meridian
  yields() { ps -L -o comm=,ni= -p "$(main_pid meridian)" | grep -E '^archive-proof +15$'; }
  eventually yields
  echo "passed: restore tests run at a low priority"
}

write_for_ever() { # server|host
  local number=0
  while put "$1" counter $((++number)); do
    echo "acknowledged by the $1 $number"
    ((number < 20)) || touch "/run/$1-writes"
  done
}

reset_under_writes() {
  touch /was-reset
  sync
  write_for_ever server &
  write_for_ever host &
  eventually ls /run/{server,host}-writes
  echo b >/proc/sysrq-trigger
}

after_reset() {
  local store
  for store in server host; do
    eventually has "$store" counter
    echo "stored by the $store $(get "$store" counter)"
  done
  echo "passed: both units start by themselves after a reset"

  dpkg --purge meridian >/dev/null
  [ -z "$(pgrep -x meridian || true)" ]
  [ -d /var/lib/meridian/data ]
  echo "passed: a purge stops both units and keeps the data"
}

cd /
if [ ! -e /was-reset ]; then
  [ "$(stat -fc %T /sys/fs/cgroup)" = cgroup2fs ]
  upgrade_and_downgrade
  low_priority
  memory_max server meridian
  late_database
  memory_max host meridian-host
  reset_under_writes
fi
after_reset
echo "all trials have passed"
systemctl poweroff
