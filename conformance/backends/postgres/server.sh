#!/usr/bin/env bash
# A throwaway PostgreSQL from Debian's packages, on loopback, as a user without rights, in a directory of its own.
#
#   server.sh install                      installs what the other commands would install when they need it
#   server.sh start PORT [NAME=VALUE...]   starts one (settings as in postgresql.conf) and prints its address
#   server.sh stop PORT                    stops it and removes what it left, unless KEEP_FILES is set
#   server.sh keep PORT                    stops it and leaves its files
#   server.sh psql PORT [ARGUMENTS...]     psql in its database
#   server.sh pid PORT                     the postmaster's
#   server.sh pooler PORT LISTEN MODE      starts a PgBouncer before it (session, transaction or statement mode) and prints its address
#   server.sh standby PORT ADDRESS         starts a standby of it on another address of loopback (127.0.0.2) and the same port
#   server.sh lagging PORT ADDRESS         the same, but the standby receives nothing after its base backup
#   server.sh promote PORT ADDRESS         crashes the primary and puts that standby in its place
#   server.sh age PORT                     restarts it 30 million transactions before its ids run out: each new one warns
#   server.sh certs PORT                   the folder with ca.pem, meridian_cert.pem and meridian_cert.key
#
# POSTGRES_BIN names the programs of another PostgreSQL than Debian's newest.
set -euo pipefail
user=${POSTGRES_USER:-postgres} base=${POSTGRES_BASE:-${TMPDIR:-/var/tmp}}
die() { echo "server.sh: $*" >&2; exit 1; }
[ $# -ge 2 ] || [ "${1:-}" = install ] || die "usage: server.sh start|stop|keep|psql|pid|pooler|standby|lagging|promote|age|certs PORT"
what=$1 port=${2:-}
set -- "${@:3}"
dir=$base/meridian-postgres-$port

install_packages() { # install_packages NAME...
  [ "$(id -u)" = 0 ] || die "missing: $*; only root can install that"
  { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y "$@"; } >&2 || die "cannot install $*"
}
install_server() {
  [ -n "$(ls -d "$(bin)/postgres" 2>/dev/null)" ] && return
  # The package would start a cluster of its own.
  mkdir -p /etc/postgresql-common
  [ -e /etc/postgresql-common/createcluster.conf ] || echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
  install_packages postgresql
}
# Allows German messages: lc_messages = 'de_DE.UTF-8'.
install_german() {
  grep -qix 'de_DE.utf-\?8' <(locale -a) && return
  [ -e /usr/share/i18n/locales/de_DE ] || install_packages locales
  # Beside the archive of all locales, which programs that run have open already.
  localedef --no-archive -i de_DE -f UTF-8 de_DE.UTF-8 || die "cannot make the locale de_DE.UTF-8"
}
install_pooler() {
  PATH=$PATH:/usr/sbin
  command -v pgbouncer >/dev/null || install_packages pgbouncer
}
bin() { echo "${POSTGRES_BIN:-$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)}"; }
as() { if [ "$(id -u)" = 0 ]; then (cd / && setpriv --reuid="$user" --regid="$user" --clear-groups -- "$@"); else "$@"; fi; }

# A CA, the server's certificate for localhost, and a client's for the role meridian_cert.
certificates() {
  local to=$dir/certs; mkdir -p "$to"
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj '/CN=throwaway CA' -keyout "$to/ca.key" -out "$to/ca.pem" 2>/dev/null
  for name in localhost meridian_cert; do
    openssl req -newkey rsa:2048 -nodes -subj "/CN=$name" -keyout "$to/$name.key" -out "$to/$name.csr" 2>/dev/null
    openssl x509 -req -in "$to/$name.csr" -CA "$to/ca.pem" -CAkey "$to/ca.key" -CAcreateserial -days 30 \
      -extfile <(echo "subjectAltName=DNS:$name") -out "$to/$name.pem" 2>/dev/null
  done
  chmod 600 "$to"/*.key
  [ "$(id -u)" != 0 ] || chown "$user" "$to/localhost.key"
}

case $what in
install)
  install_server
  install_german
  install_pooler
  ;;
start)
  install_server
  [ "$(id -u)" != 0 ] || install_german
  [ ! -e "$dir" ] || KEEP_FILES='' "$0" stop "$port" 2>/dev/null
  mkdir -p "$dir"
  [ "$(id -u)" != 0 ] || chown "$user" "$dir"
  as "$(bin)/initdb" -D "$dir/data" -U postgres -A trust --no-sync -E UTF8 --locale=C.UTF-8 >"$dir/initdb.log" 2>&1 || die "$(cat "$dir/initdb.log")"
  certificates
  # Two roles must authenticate, and one may not use TLS; all other local connections are trusted.
  { printf '%s\n' 'host all meridian_secret all scram-sha-256' 'hostssl all meridian_cert all cert' \
      'hostnossl all meridian_cert all reject' 'hostssl all meridian_notls all reject'; as cat "$dir/data/pg_hba.conf"; } | as tee "$dir/hba" >/dev/null
  as mv "$dir/hba" "$dir/data/pg_hba.conf"
  {
    printf '%s\n' "port = $port" "listen_addresses = '127.0.0.1'" "unix_socket_directories = '$dir'" \
      "max_connections = 200" \
      "ssl = on" "ssl_ca_file = '$dir/certs/ca.pem'" "ssl_cert_file = '$dir/certs/localhost.pem'" "ssl_key_file = '$dir/certs/localhost.key'" "logging_collector = off" "log_line_prefix = '%m %p '"
    for setting in "$@"; do echo "${setting%%=*} = '${setting#*=}'"; done
  } | as tee -a "$dir/data/postgresql.conf" >/dev/null
  as "$(bin)/pg_ctl" -D "$dir/data" -l "$dir/data/log" -w start >/dev/null || die "$(as tail -20 "$dir/data/log")"
  as "$(bin)/createdb" -h "$dir" -p "$port" -U postgres meridian
  echo "postgres://postgres@127.0.0.1:$port/meridian?sslmode=disable"
  ;;
pooler)
  [ $# = 2 ] || die "usage: server.sh pooler PORT LISTEN MODE"
  install_pooler
  pgbouncer=$(command -v pgbouncer)
  to=$dir/pooler-$1
  as mkdir -p "$to"
  printf '%s\n' '[databases]' "meridian = host=127.0.0.1 port=$port user=postgres" '[pgbouncer]' \
    'listen_addr = 127.0.0.1' "listen_port = $1" 'unix_socket_dir =' 'auth_type = any' "pool_mode = $2" \
    "logfile = $to/log" "pidfile = $to/pid" | as tee "$to/ini" >/dev/null
  # As docs/reference/backends.md advises. The tests' own connections would not notice the answers of an earlier client.
  [ "$2" != session ] || echo 'server_lifetime = 0' | as tee -a "$to/ini" >/dev/null
  as "$pgbouncer" -q -d "$to/ini"
  for _ in $(seq 100); do "$(bin)/pg_isready" -q -h 127.0.0.1 -p "$1" && break; sleep 0.1; done
  echo "postgres://postgres@127.0.0.1:$1/meridian?sslmode=disable"
  ;;
standby | lagging)
  [ $# = 1 ] || die "usage: server.sh standby PORT ADDRESS"
  to=$dir/standby-$1
  [ ! -e "$to" ] || as "$(bin)/pg_ctl" -D "$to" -m immediate stop >/dev/null || true
  rm -rf "$to"
  as "$(bin)/pg_basebackup" -D "$to" -R -c fast -d "host=$(cat "$dir/primary" 2>/dev/null || echo "$dir") port=$port user=postgres application_name=$1"
  [ "$what" = standby ] || echo "primary_conninfo = ''" | as tee -a "$to/postgresql.auto.conf" >/dev/null
  # A configuration file's last line for a setting counts.
  printf '%s\n' "listen_addresses = '$1'" "unix_socket_directories = ''" | as tee -a "$to/postgresql.conf" >/dev/null
  as "$(bin)/pg_ctl" -D "$to" -l "$to/log" -w start >/dev/null || die "$(as tail -20 "$to/log")"
  echo "postgres://postgres@$1:$port/meridian?sslmode=disable"
  ;;
promote)
  [ $# = 1 ] || die "usage: server.sh promote PORT ADDRESS"
  old=$dir/data
  [ ! -e "$dir/primary" ] || old=$dir/standby-$(cat "$dir/primary")
  as "$(bin)/pg_ctl" -D "$old" -m immediate stop >/dev/null
  as "$(bin)/pg_ctl" -D "$dir/standby-$1" -w promote >/dev/null
  echo "$1" >"$dir/primary"
  ;;
age)
  # The oldest id is 3, and ids are compared modulo 2^32. Their state stands in files of 32 pages, 32768 ids a page.
  xid=$(((1 << 31) + 3 - 30000000)) segment=$(printf '%04X' $((((1 << 31) + 3 - 30000000) / 32768 / 32)))
  as "$(bin)/pg_ctl" -D "$dir/data" -m fast -w stop >/dev/null
  as dd if=/dev/zero "of=$dir/data/pg_xact/$segment" bs=8192 count=32 status=none
  as "$(bin)/pg_resetwal" -f -x "$xid" -u 700 "$dir/data" >/dev/null
  # Or vacuuming would end it.
  as "$(bin)/pg_ctl" -D "$dir/data" -l "$dir/data/log" -o '-c autovacuum_naptime=1d' -w start >/dev/null
  ;;
stop | keep)
  for standby in "$dir"/standby-*; do [ ! -e "$standby" ] || as "$(bin)/pg_ctl" -D "$standby" -m immediate stop >/dev/null || true; done
  for pid in "$dir"/pooler-*/pid; do [ ! -e "$pid" ] || kill "$(cat "$pid")" || true; done
  as "$(bin)/pg_ctl" -D "$dir/data" -m fast stop >/dev/null || as "$(bin)/pg_ctl" -D "$dir/data" -m immediate stop >/dev/null || true
  if [[ $what == stop && -z ${KEEP_FILES:-} ]]; then rm -rf "$dir"; else echo "server.sh: the database stays in $dir" >&2; fi
  ;;
psql) as "$(bin)/psql" -h "$dir" -p "$port" -U postgres -d meridian "$@" ;;
certs) echo "$dir/certs" ;;
pid) as head -1 "$dir/data/postmaster.pid" ;;
*) die "unknown: $what" ;;
esac
