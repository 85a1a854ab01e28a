#!/usr/bin/env bash
# Boots a node, and stays its first process. node.go starts this script, and gives it these variables:
#
#   NAME, NUMBER  the node's name, and the last part of its address
#   DISK          the folder with all that the node writes
#   TOOLS         the programs that the node has beside the machine's
#   SHARED        the folder that all nodes mount
#   CGROUPS       the node's cgroups, one for each hierarchy
#   PAUSE         the image of a pod's sandbox
set -euo pipefail
: "${NAME:?}" "${NUMBER:?}" "${DISK:?}" "${TOOLS:?}" "${SHARED:?}" "${CGROUPS:?}" "${PAUSE:?}"
here=$(cd "$(dirname "$0")" && pwd)
gateway=10.0.0.254
hierarchy=$(stat -fc %T /sys/fs/cgroup)

# The script starts itself twice more, because a cgroup namespace has its root where its first process is.
case ${1:-} in
  '')
    for group in $CGROUPS; do echo $$ >"$group/cgroup.procs"; done
    exec unshare --cgroup "$0" in-cgroup
    ;;
  in-cgroup)
    # In version 2, pods get controllers only if that root has no process.
    if [[ $hierarchy == cgroup2fs ]]; then
      mkdir "$CGROUPS/init"
      echo $$ >"$CGROUPS/init/cgroup.procs"
      sed -E 's/\w+/+&/g' "$CGROUPS/cgroup.controllers" >"$CGROUPS/cgroup.subtree_control"
    fi
    exec unshare --mount --net --pid --uts --ipc --kill-child --mount-proc "$0" isolated
    ;;
esac

mount_files() {
  local folder
  mount -t tmpfs tmpfs /run
  mkdir /run/tools
  mount --bind -o ro "$TOOLS" /run/tools
  install -D "$here/systemctl.sh" /run/bin/systemctl

  for folder in /etc /opt /usr/libexec /usr/local; do
    mkdir -p "$DISK/upper$folder" "$DISK/work$folder"
    mount -t overlay overlay -o "lowerdir=$folder,upperdir=$DISK/upper$folder,workdir=$DISK/work$folder" $folder
  done
  mkdir -p "$DISK"/{var/lib/operator,var/log,mnt/archive}
  mount --bind "$SHARED" "$DISK/mnt/archive"
  for folder in /var/lib /var/log /mnt; do mount --rbind "$DISK$folder" $folder; done

  # Whatever else the node sees is the machine's.
  mount -t tmpfs tmpfs /tmp
  mount -o remount,bind,ro /
}

mount_cgroups() {
  local group controller
  if [[ $hierarchy == cgroup2fs ]]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    return
  fi

  mount -t tmpfs tmpfs /sys/fs/cgroup
  for group in $CGROUPS; do
    controller=$(cut -d / -f 5 <<<"$group")
    mkdir "/sys/fs/cgroup/$controller"
    case $controller in
      unified) ;;
      systemd) mount -t cgroup -o none,name=systemd cgroup /sys/fs/cgroup/systemd ;;
      *) mount -t cgroup -o "$controller" cgroup "/sys/fs/cgroup/$controller" ;;
    esac
  done
}

mount_kernel() {
  local setting
  umount --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  mount_cgroups

  # These settings are the whole machine's. The kubelet insists on changing six of them, and gets plain files.
  for setting in vm kernel fs; do mount --bind -o ro /proc/sys/$setting /proc/sys/$setting; done
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done
  mount --bind /dev/null /dev/kmsg

  # unshare has made all mounts private, so this shares them with the pods, and not with the machine.
  mount --make-rshared /
}

set_up_network() {
  local other
  until ip link show eth0 &>/dev/null; do sleep 0.05; done
  {
    printf '%s\n' 'link set lo up' "address add 10.0.0.$NUMBER/24 dev eth0" 'link set eth0 up' "route add default via $gateway"
    for other in {1..30}; do ((other == NUMBER)) || echo "route add 10.244.$other.0/24 via 10.0.0.$other"; done
  } | ip -batch -
  echo 1 >/proc/sys/net/ipv4/ip_forward

  hostname "$NAME"
  rm -f /etc/{hosts,resolv.conf,machine-id} /etc/cni/net.d/*
  printf '%s\n' '127.0.0.1 localhost' "10.0.0.$NUMBER $NAME" >/etc/hosts
  echo "nameserver $gateway" >/etc/resolv.conf
  printf '%032d\n' "$NUMBER" >/etc/machine-id
}

configure_runtime() {
  mkdir -p /etc/{cni/net.d,containerd,kubernetes/manifests}
  cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "subnet": "10.244.$NUMBER.0/24"}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
END
  # A negative OOM score needs CAP_SYS_RESOURCE, which root may lack in a container.
  cat >/etc/containerd/config.toml <<END
version = 2
disabled_plugins = ["io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$PAUSE"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
END
}

# Keeps a program running while its configuration exists, as systemd would, unless systemctl.sh has stopped it.
supervise() { # CONFIGURATION PROGRAM ARGUMENT...
  while sleep 0.5; do
    if [[ -e $1 && ! -e /run/stopped ]]; then "${@:2}" &>>"/var/log/$2.log" || true; fi
  done
}

mount_files
mount_kernel
set_up_network
configure_runtime
cd /

containerd &>>/var/log/containerd.log &
until ctr version &>/dev/null; do sleep 0.1; done
supervise /var/lib/kubelet/config.yaml kubelet --config /var/lib/kubelet/config.yaml \
  --kubeconfig /etc/kubernetes/kubelet.conf --bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf &
supervise /var/lib/kubelet/kube-proxy.conf kube-proxy --kubeconfig /var/lib/kubelet/kube-proxy.conf \
  --proxy-mode nftables --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0 &
touch /run/booted
wait
