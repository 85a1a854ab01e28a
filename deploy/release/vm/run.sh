#!/usr/bin/env bash
# Tries the Debian package in a virtual machine with real systemd and cgroup v2, and no network. Needs root.
#
#   run.sh --install                    makes the machine's files
#   run.sh PROGRAM OLD_PROGRAM COMMIT   packs both programs, the old one with the unit of its COMMIT, and runs trial.sh
set -euo pipefail
umask 022
here=$(cd "$(dirname "$0")/.." && pwd)
# shellcheck source=deploy/release/common.sh
. "$here/common.sh"
# shellcheck source=deploy/release/packages.sh
. "$here/packages.sh"

system=$root/target/vm-system
arch=x86_64

install_tools() {
  need debootstrap:debootstrap qemu-system-x86_64:qemu-system-x86 mkfs.ext4:e2fsprogs
  build_nfpm
  [ ! -d "$system" ] || return 0

  rm -rf "$system.partial"
  mkdir -p "$system.partial"
  unshare --mount debootstrap --variant=minbase \
    --include=systemd,systemd-sysv,udev,dbus,linux-image-cloud-amd64,curl,jq,procps,postgresql-15 \
    bookworm "$system.partial" ${MIRROR:+"$MIRROR"}
  rm -f "$system.partial"/var/cache/apt/archives/*.deb
  mv "$system.partial" "$system"
}

pack() { # PROGRAM
  mkdir -p usr/bin
  strip --strip-debug -o usr/bin/meridian "$1"
  build_documentation
  build_packages
  mv "$staged/$name-$arch.deb" new.deb
}

# The package of the earlier release differs in its program, its unit, and the lack of the host's files.
pack_old() { # PROGRAM COMMIT
  dpkg-deb --raw-extract new.deb old
  strip --strip-debug -o old/usr/bin/meridian "$1"
  git -C "$root" show "$2:deploy/systemd/meridian.service" | sed 's#/usr/local/bin/#/usr/bin/#' >old/usr/lib/systemd/system/meridian.service
  rm old/usr/lib/systemd/system/meridian-host.service old/etc/meridian/host.env old/DEBIAN/md5sums
  sed -i /host.env/d old/DEBIAN/conffiles
  sed -i 's/^Version: .*/Version: 0.1.0-1/' old/DEBIAN/control
  dpkg-deb -Zgzip -z1 --build old old.deb >/dev/null
}

make_disk() {
  cp -a "$system" disk
  install "$here/vm/trial.sh" new.deb old.deb disk
  echo '127.0.0.1 localhost' >disk/etc/hosts
  printf '%s\n' '[Service]' 'ExecStart=/trial.sh' 'StandardOutput=file:/dev/ttyS0' >disk/etc/systemd/system/trial.service
  ln -s ../trial.service disk/etc/systemd/system/multi-user.target.wants
  rm disk/etc/systemd/system/multi-user.target.wants/postgresql.service
  mkfs.ext4 -q -d disk disk.img 6G >/dev/null
  rm -rf disk
}

boot() {
  qemu-system-x86_64 -accel tcg -cpu max -smp 2 -m 1500 -nic none -display none -serial file:console \
    -drive file=disk.img,format=raw,if=virtio -kernel "$system"/boot/vmlinuz-* -initrd "$system"/boot/initrd.img-* \
    -append 'root=/dev/vda rw console=ttyS0 quiet systemd.mask=serial-getty@ttyS0.service'
}

last_number() { tr -d '\r' <console | sed -n "s/^$1 \([0-9]*\)\$/\1/p" | tail -1; }

# What was acknowledged is noted outside the machine, where the reset cannot take it back.
judge() {
  local store acknowledged stored
  grep -av '^acknowledged' console || true
  grep -aq '^all trials have passed' console || fail "a trial has failed"
  for store in server host; do
    acknowledged=$(last_number "acknowledged by the $store")
    stored=$(last_number "stored by the $store")
    ((acknowledged > 0 && stored >= acknowledged)) || fail "the $store has $stored of $acknowledged acknowledged writes"
  done
}

if [ "$*" = --install ]; then install_tools; exit; fi
[ $# = 3 ] || fail "usage: $0 --install | PROGRAM OLD_PROGRAM COMMIT"
[ -d "$system" ] || fail "the machine's files are missing: run $0 --install"
program=$(realpath -e "$1") old_program=$(realpath -e "$2")
staged=$(mktemp -d)
trap 'rm -rf "$staged"' EXIT
cd "$staged"
pack "$program"
pack_old "$old_program" "$3"
make_disk
boot
judge
