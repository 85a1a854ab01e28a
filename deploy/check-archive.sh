#!/usr/bin/env bash
# Gives the systemd unit and the image an archive in a folder and one in a bucket, as
# docs/start/install.md says, and restores a key from each. Needs root and systemd.
#
#   deploy/check-archive.sh [MERIDIAN]     default: target/release/meridian
#
# The unit runs under a real systemd, which is the first process of new namespaces and knows no
# other service. No container engine runs: the image's command is started in a read-only root.
set -Eeuo pipefail
here=$(cd "$(dirname "$0")" && pwd)
bin=$here/../conformance/bin
meridian=$(realpath "${1:-$here/../target/release/meridian}")
bucket='s3://bucket/PREFIX?endpoint=http://127.0.0.1:8333'
credentials=(AWS_REGION=test AWS_ACCESS_KEY_ID=check AWS_SECRET_ACCESS_KEY=check)
trap 'echo "line $LINENO failed: $BASH_COMMAND" >&2' ERR

eventually() {
  for _ in $(seq 600); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.2
  done
  "$@"
}

# --- a machine of our own

# Becomes systemd. Whatever it or the checks could change on the real machine is covered first.
boot() {
  ip link set lo up
  mount -t tmpfs run /run
  mkdir -p /run/{etc,overlay,units,empty,tools}
  mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/overlay etc /etc
  mount --bind "$bin" /run/tools
  install "$meridian" /run/meridian-program
  for folder in /mnt /var/lib /var/log /usr/local/bin; do mount -t tmpfs -o mode=755 none $folder; done
  mv /run/meridian-program /usr/local/bin/meridian
  mount --bind -o ro /proc/sys /proc/sys
  mount -t sysfs -o ro sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  # On a real machine systemd does this itself, so that its services see later mounts.
  mount --make-rshared /

  cp "$here/systemd/meridian.service" /run/units
  for target in sysinit basic default; do printf '[Unit]\nDefaultDependencies=no\n' >/run/units/$target.target; done
  systemd-sysusers "$here/systemd/meridian.sysusers" 2>/dev/null
  exec env -i container=check SYSTEMD_UNIT_PATH=/run/units SYSTEMD_GENERATOR_PATH=/run/empty \
    /lib/systemd/systemd --log-target=null --show-status=no --default-standard-output=null
}

# Runs the checks inside the namespaces of `boot`.
launch() {
  [ "$(id -u)" -eq 0 ] || { echo "namespaces and mounts need root" >&2; exit 1; }
  "$here/../conformance/build-tools.sh" etcdctl
  "$here/../conformance/backends/objectstore/install.sh" seaweedfs

  # systemd takes over the control group that it finds itself in, so it gets an empty one.
  group=$(findmnt -n -t cgroup2 -o TARGET | head -1)/meridian-check-$$
  mkdir "$group"
  (
    echo $BASHPID >"$group/cgroup.procs"
    STAGE=boot exec unshare --mount --net --uts --ipc --cgroup --pid --kill-child --mount-proc "$0" "$meridian"
  ) &
  machine=$!
  trap 'kill -9 $machine; wait $machine 2>/dev/null || true; eventually find "$group" -type d -delete' EXIT

  eventually pgrep -P $machine -x systemd
  STAGE=check nsenter --target "$(pgrep -P $machine)" --mount --net --pid "$here/check-archive.sh" "$meridian"
}

# --- what each case asserts

start_bucket() {
  mkdir /run/bucket
  env "${credentials[@]}" /run/tools/stores/seaweedfs/env/bin/weed -logtostderr server -dir=/run/bucket -ip=127.0.0.1 \
    -master.telemetry=false -master.peers=none -master.volumeSizeLimitMB=16 -volume.max=100 \
    -s3 -s3.port.iceberg=0 >/dev/null 2>&1 &
  eventually curl -sf -X PUT -d ready http://127.0.0.1:8888/buckets/bucket/ready
  eventually curl -sf http://127.0.0.1:8333/status
}

put() { /run/tools/etcdctl --command-timeout 60s put "$1" archived >/dev/null; }

# A stop sends the last entries to the archive.
expect_in_archive() { # ARCHIVE KEY
  local restored=/run/restored-$2
  env "${credentials[@]}" meridian restore "$1" --data-dir "$restored" >/run/restore.log 2>&1 || { cat /run/restore.log; false; }
  meridian --data-dir "$restored" 2>/dev/null &
  eventually meridian probe http://127.0.0.1:2379/readyz
  [ "$(/run/tools/etcdctl get --print-value-only "$2")" = archived ]
  kill $! && wait $!
  echo "ok: $2"
}

# --- the unit

# Starts the service on an empty directory, with the package's settings and these.
start_unit() { # VARIABLE=VALUE...
  rm -rf /var/lib/meridian
  mkdir -p /etc/meridian
  grep -vE '^ETCD_(CERT_FILE|KEY_FILE|TRUSTED_CA_FILE|CLIENT_CERT_AUTH)=' "$here/systemd/meridian.env" |
    sed 's#https://#http://#' >/etc/meridian/meridian.env
  printf '%s\n' "$@" ETCD_LOG_OUTPUTS=/var/lib/meridian/log >>/etc/meridian/meridian.env
  systemctl start meridian || { tail -3 /var/lib/meridian/log; systemctl status meridian; false; }
}

unit_with_bucket() {
  start_unit "MERIDIAN_ARCHIVE=${bucket/PREFIX/unit}" "${credentials[@]}"
  put unit-with-bucket
  systemctl stop meridian
  expect_in_archive "${bucket/PREFIX/unit}" unit-with-bucket
}

unit_with_slow_mount() {
  install -d -o meridian -g meridian /run/share/meridian
  printf '[Service]\nType=oneshot\nExecStart=/bin/sleep 2\n' >/run/units/slow.service
  printf '[Unit]\nDefaultDependencies=no\nRequires=slow.service\nAfter=slow.service\n' >/run/units/mnt-backup.mount
  printf '[Mount]\nWhat=/run/share\nWhere=/mnt/backup\nOptions=bind\n' >>/run/units/mnt-backup.mount
  systemctl daemon-reload

  start_unit "$(sed -n 's/^#\(MERIDIAN_ARCHIVE=file:.*\)/\1/p' "$here/systemd/meridian.env")"
  put unit-with-folder
  systemctl stop meridian
  expect_in_archive file:///mnt/backup/meridian unit-with-folder
}

# Goes on from `unit_with_slow_mount`.
unit_with_failed_mount() {
  systemctl stop mnt-backup.mount
  sed -i 's#/bin/sleep 2#/bin/false#' /run/units/slow.service
  systemctl daemon-reload
  systemctl start meridian
  put unit-with-failed-mount
  [ -z "$(ls /mnt/backup)" ]

  # The running service sees a mount that comes later.
  mount --bind /run/share /mnt/backup
  eventually sh -c 'meridian backup list file:///mnt/backup/meridian | grep "revisions 1 to 3"' ||
    { tail -3 /var/lib/meridian/log; false; }
  systemctl stop meridian
  expect_in_archive file:///mnt/backup/meridian unit-with-failed-mount
}

# --- the image

build_root() {
  local library
  install -D /usr/local/bin/meridian /run/image/usr/local/bin/meridian
  install -D /etc/ssl/certs/ca-certificates.crt /run/image/etc/ssl/certs/ca-certificates.crt
  # The image's program is static; one for tests is not. Without its cache, the loader looks in /lib.
  for library in $(ldd /usr/local/bin/meridian | grep -o '/[^ ]*' || true); do
    install -D "$library" "/run/image$library"
    install -D "$library" "/run/image/lib/${library##*/}"
  done

  mkdir -p /run/image/{proc,dev,var/lib/meridian,mnt/backup}
  mount --bind -o ro /run/image /run/image
  mount -t proc proc /run/image/proc
  mount --bind /dev /run/image/dev
}

# Runs the image's own command on a new volume, and writes one key.
run_image() { # KEY VARIABLE=VALUE...
  local flags user
  mapfile -t flags < <(sed -n '/^CMD /,$p' "$here/docker/Dockerfile" | grep -oE -- '--[^"]*')
  user=$(sed -n 's/^USER //p' "$here/docker/Dockerfile")
  mount -t tmpfs -o "uid=${user%:*},mode=755" volume /run/image/var/lib/meridian

  env -i "${@:2}" "$(command -v chroot)" --userspec="$user" /run/image /usr/local/bin/meridian "${flags[@]}" 2>/run/image.log &
  eventually meridian probe http://127.0.0.1:2381/readyz || { tail -3 /run/image.log; false; }
  put "$1"
  kill $! && wait $!
}

image_with_folder() {
  install -d -o 65532 -g 65532 /run/volume/meridian
  mount --bind /run/volume /run/image/mnt/backup
  run_image image-with-folder MERIDIAN_ARCHIVE=file:///mnt/backup/meridian
  expect_in_archive file:///run/volume/meridian image-with-folder
}

image_with_bucket() {
  run_image image-with-bucket "MERIDIAN_ARCHIVE=${bucket/PREFIX/image}" "${credentials[@]}"
  expect_in_archive "${bucket/PREFIX/image}" image-with-bucket
}

check() {
  PATH=/usr/local/bin:$PATH
  eventually systemctl is-active default.target
  start_bucket
  unit_with_bucket
  unit_with_slow_mount
  unit_with_failed_mount
  build_root
  image_with_folder
  image_with_bucket
}

"${STAGE:-launch}"
