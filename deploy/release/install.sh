#!/usr/bin/env bash
# One step of check.sh, in new namespaces: install.sh STEP ARCH RELEASE_DIRECTORY CACHE OLD_BINARY
#
# Neither systemd nor a container engine runs. The step reads command, user and environment from the installed unit,
# image or chart, and starts the server with chroot. A foreign architecture runs under qemu-user.
set -Eeuo pipefail
# shellcheck source=deploy/release/common.sh
. "$(dirname "$0")/common.sh"
[ $$ -eq 1 ] || fail "run check.sh instead"
step=$1 arch=$2 out=$3 cache=$4 old=$5
file=$out/$name-$arch
trap 'tail -5 server.log 2>/dev/null || true; echo "line $LINENO failed: $BASH_COMMAND" >&2' ERR

ip link set lo up
mkdir -p "$cache/work"
mount -t tmpfs -o mode=0755 work "$cache/work"
cd "$cache/work"
system=$PWD/system
data=$system/var/lib/meridian/data
emulator=() environment=() client=()
is_native "$arch" || emulator=("/qemu-$arch-static")

# --- the server

# Adds the devices and /proc that every container runtime provides.
prepare_system() {
  local device
  mkdir -p "$system"/{dev,proc}
  for device in null random urandom; do [ -e "$system/dev/$device" ] || cp -a "/dev/$device" "$system/dev"; done
  mount -t proc proc "$system/proc"
  is_native "$arch" || cp "$cache${emulator[0]}" "$system"
}

ctl() { env -i "$(command -v etcdctl)" --dial-timeout 60s --command-timeout 60s "${client[@]}" "$@"; }

start() { # COMMAND...
  env -i "${environment[@]}" "$@" 2>server.log &
  server=$!
  for _ in $(seq 1200); do
    kill -0 "$server"
    if grep -qs 'ready to serve client requests' server.log; then return; fi
    sleep 0.1
  done
  false
}

start_as() { start "$(command -v chroot)" --userspec="$1" "$system" "${emulator[@]}" "${@:2}"; } # USER:GROUP COMMAND...
stop() { kill "$server"; wait "$server"; rm server.log; }

put_and_get() {
  ctl put greeting "$step"
  [ "$(ctl get --print-value-only greeting)" = "$step" ]
}

contents() {
  ctl get --prefix '' -w json | jq -ce '[.header | .cluster_id, .member_id, .revision], .kvs'
  ctl get --prefix '' --rev 2
  ctl lease list
  ctl role list
}

write_old_data() { # USER:GROUP
  start "$old" --data-dir "$data"
  ctl put old first
  ctl put old second
  ctl put leased value --lease "$(ctl lease grant 86400 | cut -d' ' -f2)"
  ctl role add reader
  contents >expected
  stop
  chown -R "$1" "$data"
}

# Checks that the running server has all earlier data, adds to it, and stops the server.
expect_data() {
  contents >actual
  diff expected actual
  put_and_get
  contents >expected
  stop
}

# Runs a command on an empty data directory, then on one of the oldest version.
install_and_upgrade() { # USER:GROUP COMMAND...
  prepare_system
  start_as "$@"
  put_and_get
  stop
  rm -r "$data"
  write_old_data "$1"
  start_as "$@"
  expect_data
}

# --- the archive

unpack_archive() { mkdir -p "$system/usr/local"; tar -xf "$file.tar.gz" -C "$system/usr/local"; }

# The system has no library, so only a static binary runs.
step_archive() {
  unpack_archive
  install_and_upgrade 0:0 /usr/local/bin/meridian --data-dir /var/lib/meridian/data
  jq -r '.metadata.component.hashes[0].content + "  system/usr/local/bin/meridian"' "$file.cdx.json" | sha256sum --check
  # proptest is used by tests only.
  jq -e '[.components[].name] | index("rustls") and index("glibc") and (index("proptest") | not)' "$file.cdx.json"
}

expect_completion() { # LINE WORD
  # shellcheck disable=SC2016
  bash -c '. "$0"; COMP_WORDS=($1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _meridian meridian "${COMP_WORDS[-1]}"
    echo "${COMPREPLY[@]}"' "$share/bash-completion/completions/meridian" "$1" | grep -x -- "$2"
  HOME=$PWD fish --no-config -c "source '$share/fish/vendor_completions.d/meridian.fish'; complete -C '$1'" | cut -f1 | grep -x -- "$2"
  # zsh completes only on a terminal: type the line and a tab, and print the result.
  timeout 60 zsh -fs "$share/zsh/site-functions" "$1" <<'END' | grep -aE -- "completed:.* $2"
zmodload zsh/zpty
zpty shell zsh -fi
zpty -w shell "fpath+=${(q)1}; autoload compinit; compinit -uD; meridian() { echo completed: \$@; exit }"
zpty -w shell "$2"$'\t'
zpty -r shell
END
}

step_manual() {
  local share=$system/usr/local/share word
  unpack_archive
  prepare_system
  chroot "$system" "${emulator[@]}" /usr/local/bin/meridian --help-all >help
  gunzip "$share"/man/man1/*
  mandoc -T lint -W warning "$share"/man/man1/*
  mandoc -T ascii "$share/man/man1/meridian.1" | sed 's/.\x08//g' >page
  grep -oP '^  \K--\S+' help | while read -r word; do grep -qF -- "$word" page; done
  grep -oP '^  \K[a-z]+(?=  )' help | while read -r word; do [ -s "$share/man/man1/meridian-$word.1" ]; done
  expect_completion 'meridian rest' restore
  expect_completion 'meridian --name m1 --quota-b' --quota-backend-bytes
  expect_completion 'meridian backup ver' verify
  expect_completion 'meridian restore --bump' --bump-revision
}

# --- the packages

# rpm runs on the Debian system too. Its database is empty there, so it cannot check dependencies.
package() { # install|remove
  case ${step%_*}:$1 in
    deb:install) chroot "$system" apt-get install -y --reinstall --no-install-recommends -o Dpkg::Options::=--force-confdef /meridian.deb ;;
    deb:remove) chroot "$system" dpkg --purge meridian ;;
    rpm:install) rpm --root "$system" --upgrade --replacepkgs --nodeps --ignorearch "$file.rpm" ;;
    rpm:remove) rpm --root "$system" --erase meridian ;;
  esac
}

prepare_debian() {
  cp -a "$cache/system" "$system"
  cp "$file.deb" "$system/meridian.deb"
  prepare_system
  chroot "$system" dpkg --add-architecture "$(debian_arch "$arch")"
}

unit_setting() { sed -n "s/^$1=-\?//p" "$system/usr/lib/systemd/system/meridian.service"; }

start_unit() {
  mapfile -t environment < <(grep -v '^#' "$system$(unit_setting EnvironmentFile)")
  start_as "$(unit_setting User):$(unit_setting Group)" "$(unit_setting ExecStart)"
}

# A static binary that loads the system's name service modules crashes, if it was built with another glibc.
expect_name_resolution() {
  local probe=(chroot "$system" "${emulator[@]}" /usr/bin/meridian probe) code=0
  echo '127.0.0.1 member.test' >"$system/etc/hosts"
  echo 'nameserver 127.0.0.1' >"$system/etc/resolv.conf"
  echo 'hosts: myhostname files dns' >"$system/etc/nsswitch.conf"
  "${probe[@]}" http://member.test:2381/readyz
  "${probe[@]}" http://unknown.test:2381/readyz || code=$?
  [ "$code" -eq 1 ]
}

package_install() {
  local enabled=$system/etc/systemd/system/multi-user.target.wants/meridian.service
  prepare_debian
  package install
  ls "$system"/usr/share/{man/man1/meridian.1.gz,bash-completion/completions/meridian,zsh/*/_meridian,fish/*/meridian.fish}
  chroot "$system" systemd-analyze verify --man=no meridian.service
  chroot "$system" systemctl enable meridian
  start_unit
  put_and_get
  expect_name_resolution
  contents >expected
  stop

  echo '# edited' >>"$system/etc/meridian/meridian.env"
  package install
  grep -x '# edited' "$system/etc/meridian/meridian.env"
  [ -L "$enabled" ]

  package remove
  [[ ! -e $system/usr/bin/meridian && ! -L $enabled ]]
  package install
  start_unit
  expect_data
}

# The oldest version had no package. It was installed by hand, with mutual TLS, which must stay in force.
package_upgrade() {
  local pki=$system/etc/meridian/pki
  prepare_debian
  mkdir -p "$pki" "$system/var/lib/meridian"
  cp "$root/deploy/systemd/meridian.env" "$system/etc/meridian"
  cp "$root/deploy/systemd/meridian.service" "$system/etc/systemd/system"
  cp "$root/deploy/systemd/meridian.sysusers" "$system/usr/lib/sysusers.d/meridian.conf"
  chroot "$system" systemd-sysusers
  chroot "$system" systemctl enable meridian
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=meridian -addext subjectAltName=IP:127.0.0.1 \
    -keyout "$pki/server.key" -out "$pki/server.crt"
  cp "$pki/server.crt" "$pki/ca.crt"
  write_old_data 0:0
  chroot "$system" chown -R meridian: /etc/meridian/pki /var/lib/meridian

  package install 2>&1 | tee output
  grep -q 'meridian.service overrides' output
  rm "$system/etc/systemd/system/meridian.service"
  chroot "$system" systemctl reenable meridian
  client=(--endpoints https://127.0.0.1:2379 --cacert "$pki/ca.crt" --cert "$pki/server.crt" --key "$pki/server.key")
  start_unit
  expect_data
  package remove
  [ -f "$pki/server.key" ]
  unpack_archive
  start_as meridian:meridian /usr/local/bin/meridian
  expect_data
}

step_deb_install() { package_install; }
step_rpm_install() { package_install; }
step_deb_upgrade() { package_upgrade; }
step_rpm_upgrade() { package_upgrade; }

# --- the images and the chart

# Sets $user and $command to the image's defaults.
unpack_image() { # FILE REFERENCE
  mkdir image
  tar -xf "$1" -C image
  umoci unpack --image "image:$2" bundle
  mv bundle/rootfs "$system"
  [ -s "$system$ca_bundle" ]
  [ "$(jq -r '.annotations["org.opencontainers.image.architecture"]' bundle/config.json)" = "$(debian_arch "$arch")" ]
  user=$(jq -r '.process.user | "\(.uid):\(.gid)"' bundle/config.json)
  mapfile -t command < <(jq -r '.process.args[]' bundle/config.json)
}

step_image() {
  unpack_image "$file.oci.tar" "localhost/meridian:$version"
  [ "$user" = 65532:65532 ]
  install_and_upgrade "$user" "${command[@]}"
}

step_kubeadm_image() {
  unpack_image "$file.kubeadm.oci.tar" "$(sed -n 's/^ *image: //p' "$root/deploy/static-pod/etcd.yaml")"
  [ -x "$system/usr/local/bin/etcdctl" ]
  install_and_upgrade "$user" /usr/local/bin/etcd --data-dir /var/lib/meridian/data
}

step_chart() {
  helm lint --strict "$out/$name.tgz" --set tls.enabled=false
  helm template store "$out/$name.tgz" --kube-version 1.37.3 --set tls.enabled=false --show-only templates/statefulset.yaml >pod
  unpack_image "$file.oci.tar" "$(sed -n 's/^ *image: "\(.*\)"/\1/p' pod)"
  mapfile -t command < <(sed -n '/command:/,/ports:/s/^ *- //p' pod)
  user=$(sed -n 's/^ *runAsUser: //p' pod):$(sed -n 's/^ *runAsGroup: //p' pod)
  install_and_upgrade "$user" "/usr/local/bin/${command[0]}" "${command[@]:1}"
}

"step_$step"
