#!/usr/bin/env bash
# Tests deploy/ and docs/deploy/kubernetes.md on one machine without a kubelet. It runs each manifest's
# command line until its probes succeed, validates the manifests with a real kube-apiserver, follows
# the guide, and checks the unit with systemd-analyze. Skipped steps are listed with the reason.
#
#   deploy/check.sh [MERIDIAN]     default: target/release/meridian
#   PLAINTEXT=1  takes the TLS flags out of every command line, for a binary without TLS
#
# Needs Go, jq, curl and openssl. Other tools are built into conformance/bin (git-ignored).
set -uo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
root="$(dirname "$here")"
meridian="$(realpath "${1:-$root/target/release/meridian}")"
work="$(mktemp -d)"
pids=() passed=0 failed=0 skipped=0
export PATH="$work/path:$root/conformance/bin:$PATH" CGO_ENABLED=0
mkdir -p "$work/path"
ln -s "$meridian" "$work/path/meridian"
ln -s "$meridian" "$work/path/etcd"

close() { for pid in "${pids[@]}"; do kill "$pid" 2>/dev/null; done; wait 2>/dev/null; [ -n "${KEEP_FILES:-}" ] || rm -rf "$work"; }
trap close EXIT
trap 'exit 130' INT TERM

say() { printf '    %s\n' "$*"; }
step() { # step NAME COMMAND...: in a subshell that stops at the first failure
  local name=$1 from=$SECONDS; shift
  printf '\n--- %s\n' "$name"
  ( set -e; "$@" ) &
  # Not `if ( ... )`: bash forgets -e there.
  if wait $!; then passed=$((passed + 1)); printf -- '--- %s: ok, %d s\n' "$name" $((SECONDS - from))
  else
    failed=$((failed + 1)); printf -- '--- %s: FAILED, %d s\n' "$name" $((SECONDS - from))
    # Leftover processes would hold the ports of the next step.
    for file in "$work"/{kubeadm,unit}.pid; do [ -f "$file" ] && kill -9 "$(cat "$file")" 2>/dev/null; done
  fi
}
skip() { skipped=$((skipped + 1)); printf '\n--- %s: not run: %s\n' "$1" "$2"; }

free_port() { # free_port FROM: one of a thousand, so that two calls cannot draw the same
  while :; do
    local port=$(($1 + RANDOM % 1000))
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || { echo "$port"; return; }
  done
}

# --- tools ----------------------------------------------------------------------------------------------------------

tools() {
  "$root/conformance/build-tools.sh" etcdctl
  "$root/conformance/build-kubernetes.sh" kube-apiserver kubectl kubeadm
  for tool in jq curl openssl etcdctl kubectl kube-apiserver; do command -v "$tool" >/dev/null || { say "no $tool"; return 1; }; done
  say "$(meridian --version | tail -1), kubeadm $(kubeadm version -o short)"
}

# YAML from standard input to one JSON document a line.
json() { kubectl annotate --local --overwrite -f - -o json checked=yes | jq -c 'del(.metadata.annotations.checked)'; }

# --- this machine as a node ------------ -------------------------------------------------------------------------------

client=$(free_port 20000) peer=$(free_port 21000) pages=$(free_port 22000) api=$(free_port 23000)
node=127.0.0.2

# Rewrites a manifest's paths and ports to local ones. $1 names the data directory.
localize() {
  local https=() data="$work/data-$1"
  if [ -n "${PLAINTEXT:-}" ]; then https=(-e '/^--\(peer-\)\?\(cert-file\|key-file\|trusted-ca-file\|client-cert-auth\)/d' -e 's#https:#http:#g'); fi
  sed -e "s#/etc/kubernetes/pki#$work/pki#g" -e "s#/etc/meridian/\(pki\|tls\)#$work/tls#g" \
    -e "s#/var/lib/\(meridian\|etcd\)#$data#g" -e "s#NODE_IP#$node#g" -e "s#NODE_NAME#node-1#g" \
    -e "s#\b2379\b#$client#g" -e "s#\b2380\b#$peer#g" -e "s#\b2381\b#$pages#g" ${https[@]+"${https[@]}"}
}

secure() { [ -z "${PLAINTEXT:-}" ]; }
ctl() {
  if secure; then set -- --cacert "$work/pki/etcd/ca.crt" --cert "$work/pki/apiserver-etcd-client.crt" \
    --key "$work/pki/apiserver-etcd-client.key" --endpoints "https://127.0.0.1:$client" "$@"
  else set -- --endpoints "http://127.0.0.1:$client" "$@"; fi
  etcdctl --command-timeout 10s "$@"
}

# Runs the container of the pod in $2 as $1, and waits for its own three probes.
run_pod() {
  local name=$1 pod=$2 command=() kind
  mkdir -p "$work/data-$name"
  mapfile -t command < <(jq -r '.spec.containers[0].command[]' <<<"$pod" | localize "$name")
  say "${command[*]}" | sed "s#$work#…#g"
  # A container does not inherit the environment.
  env -i PATH="$PATH" "${command[@]}" >"$work/$name.log" 2>&1 &
  echo $! >"$work/$name.pid"
  for kind in startup readiness liveness; do await_probe "$name" "$kind" "$pod"; done
  ctl put "checked/$name" yes >/dev/null
  [ "$(ctl get --print-value-only "checked/$name")" = yes ]
  say "put and get through etcdctl"
}

await_probe() { # NAME KIND POD
  local url wait code
  url=$(jq -r --arg kind "$2Probe" '.spec.containers[0] as $c | $c[$kind] as $p
    | ($c.ports[] | select(.name == $p.httpGet.port).containerPort) as $port
    | "\($p.httpGet.scheme // "HTTP" | ascii_downcase)://\($p.httpGet.host // "127.0.0.1"):\($port)\($p.httpGet.path)"' \
    <<<"$3" | localize "$1")
  wait=$(jq -r --arg kind "$2Probe" '.spec.containers[0][$kind].timeoutSeconds // 1' <<<"$3")
  for _ in $(seq 100); do
    if ! kill -0 "$(cat "$work/$1.pid")" 2>/dev/null; then say "it ended:"; tail -5 "$work/$1.log"; return 1; fi
    code=$(curl -s -o /dev/null -m "$wait" -w '%{http_code}' "$url") && [ "$code" = 200 ] && break
    code="" && sleep 0.1
  done
  [ -n "$code" ] || { say "$2 probe: no 200 from $url"; tail -5 "$work/$1.log"; return 1; }
  say "$2 probe: 200 from $url"
}

stop_pod() { # graceful shutdown
  local pid; pid=$(cat "$work/$1.pid")
  kill -TERM "$pid"
  for _ in $(seq 100); do kill -0 "$pid" 2>/dev/null || return 0; sleep 0.1; done
  say "$1 does not stop"; kill -9 "$pid"; return 1
}

# --- kubeadm ----------------------------------------------------------------------------------------------------------

kubeadm_files() {
  cat >"$work/kubeadm.yaml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 192.0.2.10, bindPort: $api}
nodeRegistration: {name: node-1, criSocket: "unix:///run/containerd/containerd.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.3
controlPlaneEndpoint: 127.0.0.1:$api
certificatesDir: $work/pki
apiServer: {certSANs: [127.0.0.1]}
etcd:
  local:
    imageRepository: localhost/meridian
    imageTag: 3.7.1-meridian.0.2.0
    serverCertSANs: [$node]
END
  mkdir "$work/dry"
  kubeadm config validate --config "$work/kubeadm.yaml" >/dev/null
  kubeadm init phase certs all --config "$work/kubeadm.yaml" >"$work/kubeadm.log"
  kubeadm init phase kubeconfig super-admin --config "$work/kubeadm.yaml" --kubeconfig-dir "$work" >>"$work/kubeadm.log"
  mkdir -p "$work/tls"
  cp "$work/pki/etcd/server.crt" "$work/tls/tls.crt"; cp "$work/tls/tls.crt" "$work/tls/server.crt"
  cp "$work/pki/etcd/server.key" "$work/tls/tls.key"; cp "$work/tls/tls.key" "$work/tls/server.key"
  cp "$work/pki/etcd/ca.crt" "$work/tls/ca.crt"
  KUBEADM_INIT_DRYRUN_DIR="$work/dry" kubeadm init phase etcd local --config "$work/kubeadm.yaml" --dry-run |
    sed -n '/^apiVersion: v1$/,$p; /^\tapiVersion: v1$/,$p' | sed 's/^\t//' >"$work/kubeadm-etcd.yaml"
  json <"$work/kubeadm-etcd.yaml" >"$work/kubeadm-etcd.json"
  say "certificates, an admin's kubeconfig and kubeadm's own etcd manifest are there"
}

# Normalizes a manifest by removing the intended differences from kubeadm's.
normalize() {
  jq -S '.metadata |= {name, namespace, labels, annotations} | .spec.containers[0] |= (
      del(.image, .securityContext, .command[0]) | .command |= sort | .volumeMounts |= map(del(.readOnly) | select(.name != "other-data")))
    | .spec.volumes |= map(select(.name != "other-data")) | .spec |= del(.restartPolicy,
      .terminationGracePeriodSeconds, .dnsPolicy, .schedulerName) | del(.status)'
}

same_as_kubeadm() {
  json <"$here/static-pod/etcd.yaml" | normalize | localize x | sed "s#$node#192.0.2.10#g" >"$work/ours"
  normalize <"$work/kubeadm-etcd.json" | localize x >"$work/theirs"
  diff "$work/theirs" "$work/ours"
  say "flags, probes, ports, volumes and metadata are kubeadm $(kubeadm version -o short)'s, except the security context and the check for a second store"
}

kubeadm_pod() { run_pod kubeadm "$(sed "s#192.0.2.10#$node#g" "$work/kubeadm-etcd.json")"; stop_pod kubeadm; }
static_pod() { run_pod static "$(json <"$here/static-pod/etcd.yaml")"; }

# --- the API server, on the static pod ----------------------------------------------------------------------------------

api_server() {
  local store=(--etcd-servers="http://127.0.0.1:$client")
  if secure; then store=(--etcd-servers="https://127.0.0.1:$client" --etcd-cafile="$work/pki/etcd/ca.crt"
    --etcd-certfile="$work/pki/apiserver-etcd-client.crt" --etcd-keyfile="$work/pki/apiserver-etcd-client.key"); fi
  kube-apiserver "${store[@]}" --secure-port="$api" --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none \
    --service-cluster-ip-range=10.96.0.0/16 --authorization-mode=Node,RBAC --client-ca-file="$work/pki/ca.crt" \
    --tls-cert-file="$work/pki/apiserver.crt" --tls-private-key-file="$work/pki/apiserver.key" \
    --service-account-issuer=https://kubernetes.default.svc.cluster.local \
    --service-account-key-file="$work/pki/sa.pub" --service-account-signing-key-file="$work/pki/sa.key" \
    --cert-dir="$work/generated" >"$work/apiserver.log" 2>&1 &
  echo $! >"$work/apiserver.pid"
  for _ in $(seq 600); do
    if kubectl --kubeconfig "$work/super-admin.conf" get --raw /readyz >/dev/null 2>&1; then break; fi
    kill -0 "$(cat "$work/apiserver.pid")" 2>/dev/null || { tail -3 "$work/apiserver.log"; return 1; }
    sleep 0.2
  done
  kubectl --kubeconfig "$work/super-admin.conf" get --raw /readyz >/dev/null
  say "kube-apiserver $(kubectl --kubeconfig "$work/super-admin.conf" get --raw /version | jq -r .gitVersion) is ready on it"
}

validate() { kubectl --kubeconfig "$work/super-admin.conf" apply --dry-run=server --validate=strict -f - | sed 's/^/    /'; }

static_validate() {
  # There is no controller manager to create the default service accounts.
  kubectl --kubeconfig "$work/super-admin.conf" -n kube-system create serviceaccount default >/dev/null
  kubectl --kubeconfig "$work/super-admin.conf" -n default create serviceaccount default >/dev/null
  sed -e "s/NODE_IP/$node/g" -e 's/NODE_NAME/node-1/g' "$here/static-pod/etcd.yaml" | validate
  sed -e "s/NODE_IP/$node/g" -e 's/NODE_NAME/node-1/g' "$here/static-pod/import.yaml" | validate
  validate <"$work/kubeadm-etcd.yaml"
}

# --- the unit -------------------------------------------------------------------------------------------------------------

unit_verified() {
  # systemd-analyze verify requires the binary to exist.
  sed "s#/usr/local/bin/meridian#$meridian#" "$here/systemd/meridian.service" >"$work/meridian.service"
  systemd-analyze verify --man=no "$work/meridian.service" 2>&1 | grep -F meridian.service >"$work/complaints" || true
  if [ -s "$work/complaints" ]; then cat "$work/complaints"; return 1; fi
  say "systemd-analyze verify has no complaint"
  # The unit of a host is that of the server, apart from what it runs.
  diff <(grep -vE '^(Description|EnvironmentFile|ExecStart)=' "$here/systemd/meridian.service") \
    <(grep -vE '^(Description|EnvironmentFile|ExecStart)=' "$here/systemd/meridian-host.service") || return
  systemd-analyze security --offline=true --threshold=20 "$work/meridian.service" | tail -1
}

# Runs the server with the unit's environment file and a notification socket.
unit_run() {
  local settings=()
  mkdir -p "$work/data-unit"
  mapfile -t settings < <(grep -v '^#' "$here/systemd/meridian.env" | localize unit)
  if ! secure; then mapfile -t settings < <(printf '%s\n' "${settings[@]}" | grep -vE '^ETCD_(CERT_FILE|KEY_FILE|TRUSTED_CA_FILE|CLIENT_CERT_AUTH)='); fi
  python3 - "$work/notify" >"$work/notified" <<'END' &
import socket, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
listener.bind(sys.argv[1])
listener.settimeout(60)
for _ in range(2):
    print(listener.recv(1024).decode().replace("\n", "  "), flush=True)
END
  local listener=$!
  while [ ! -S "$work/notify" ]; do sleep 0.05; done
  env -i NOTIFY_SOCKET="$work/notify" "${settings[@]}" "$meridian" >"$work/unit.log" 2>&1 &
  echo $! >"$work/unit.pid"
  for _ in $(seq 300); do grep -q '^READY=1' "$work/notified" && break; sleep 0.1; done
  grep -q '^READY=1' "$work/notified" || { tail -5 "$work/unit.log"; return 1; }
  ctl put checked/unit yes >/dev/null
  stop_pod unit
  wait "$listener"
  sed 's/^/    notified: /' "$work/notified"
  grep -q '^STOPPING=1' "$work/notified"
}

# --- the guide --------------------------------------------------------------------------------------------------------------

guide() {
  local script="$work/guide.sh" port
  for port in 2379 2381 6443; do
    if (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then say "port $port of this machine is in use"; return 1; fi
  done
  # On failure, kill the processes that earlier steps started.
  echo "trap 'kill -9 \$(jobs -p) 2>/dev/null || true' EXIT" >"$script"
  awk '/<!-- run: begin -->/ {on = 1} /<!-- run: end -->/ {on = 0}
    on && /^```sh$/ {code = 1; next} /^```$/ {code = 0} code' "$root/docs/deploy/kubernetes.md" >>"$script"
  [ "$(grep -c . "$script")" -gt 20 ]
  mkdir "$work/guide"
  if ! (cd "$work/guide" && bash -eu "$script" >"$work/guide.log" 2>&1); then tail -20 "$work/guide.log"; return 1; fi
  tail -12 "$work/guide.log" | sed 's/^/    /'
  grep -q 'node-1 ' "$work/guide.log"
}

# --- the alert rules --------------------------------------------------------------------------------------------------------

alert_rules() {
  promtool check rules --lint-fatal "$here/prometheus/alerts.yaml"
  promtool test rules "$here/prometheus/alerts_test.yaml"
}

# --- all of it ----------------------------------------------------------------------------------------------------------------

stop_cluster() {
  if kill "$(cat "$work/apiserver.pid")"; then wait_gone "$(cat "$work/apiserver.pid")"; fi
  stop_pod static
}
wait_gone() { for _ in $(seq 200); do kill -0 "$1" 2>/dev/null || return 0; sleep 0.1; done; kill -9 "$1"; }
close_all() { for file in "$work"/*.pid; do [ -f "$file" ] && kill -9 "$(cat "$file")" 2>/dev/null; done; close; }
trap close_all EXIT

step "tools" tools
step "kubeadm: certificates and its own manifest" kubeadm_files
step "static pod: the same as kubeadm's" same_as_kubeadm
step "kubeadm's own etcd manifest, with the image of Meridian" kubeadm_pod
step "static pod: its command line and its probes" static_pod
step "kube-apiserver on the static pod" api_server
step "static pod: validated by kube-apiserver" static_validate
step "stop" stop_cluster
if command -v systemd-analyze >/dev/null; then step "unit: systemd-analyze" unit_verified
else skip "unit: systemd-analyze" "it is not installed (Debian: the package systemd)"; fi
step "unit: its environment file, and readiness" unit_run
azure() {
  local binary=()
  if secure; then binary=("$meridian"); fi
  "$here/azure/check.sh" "${binary[@]}" | sed 's/^/    /'
}
step "deploy/azure: templates, resource models and cloud-init" azure
if secure; then step "docs/deploy/kubernetes.md, step by step" guide
else skip "docs/deploy/kubernetes.md, step by step" "the guide needs TLS"; fi
if command -v promtool >/dev/null; then step "alert rules: promtool" alert_rules
else skip "alert rules: promtool" "it is not installed (Debian: the package prometheus)"; fi
skip "deploy/azure: a deployment" "that takes Azure"
skip "image: docker build" "neither a daemon nor the base image can be counted on"
skip "static pod under a kubelet, kubeadm init" "a node with a container runtime is needed"
skip "the Helm chart" "conformance/judge chart tests it"
skip "k3s" "it is not published as a Go module, and needs a node"
printf '\n%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
[ "$failed" -eq 0 ]
