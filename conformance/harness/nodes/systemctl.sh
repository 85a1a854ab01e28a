#!/bin/sh
# As much of systemctl as kubeadm needs. To it, the kubelet and kube-proxy are the one service "kubelet".
case $1 in
  stop | restart)
    touch /run/stopped
    pkill -x 'kubelet|kube-proxy'
    while pgrep -x 'kubelet|kube-proxy' >/dev/null; do sleep 0.1; done
    [ "$1" = stop ] || rm /run/stopped
    ;;
  start) rm -f /run/stopped ;;
  is-active) [ "$2" != kubelet ] || echo active ;;
esac
