#cloud-config
# Provisions each machine of the scale set. The template fills in the placeholders between @ signs.
# deploy/azure/check.sh compares the unit with deploy/systemd and the settings with `meridian
# --help`.
package_update: true
packages: [ca-certificates, curl, openssl, python3]
write_files:
  - path: /etc/meridian/deployment.env
    permissions: "0600"
    content: |
      BINARY_URL='@BINARY_URL@'
      BINARY_SHA256='@BINARY_SHA256@'
      CLIENT_ID='@CLIENT_ID@'
      CLUSTER='@CLUSTER@'
      ENDPOINT='@ENDPOINT@'
      JOURNAL='@JOURNAL@'
      QUOTA='@QUOTA@'
      VAULT='@VAULT@'
  - path: /usr/lib/sysusers.d/meridian.conf
    content: |
      u meridian - "Meridian, an etcd server" /var/lib/meridian
  - path: /usr/local/sbin/meridian-data-disk
    permissions: "0755"
    encoding: b64
    content: "@DISK_SCRIPT@"
  - path: /etc/systemd/system/meridian-disk.service
    encoding: b64
    content: "@DISK_UNIT@"
  - path: /etc/systemd/system/meridian.service.d/10-machine.conf
    encoding: b64
    content: "@MACHINE_CONF@"
  - path: /usr/local/sbin/meridian-install
    permissions: "0755"
    content: |
      #!/bin/sh
      # The binary, the user and the settings of this machine; then the certificates, then the service.
      set -eu
      . "${DEPLOYMENT:-/etc/meridian/deployment.env}"
      systemd-sysusers
      new=$(mktemp)
      curl -fsSL --retry 10 --retry-all-errors --max-time 600 -o "$new" "$BINARY_URL"
      echo "$BINARY_SHA256  $new" | sha256sum --check --strict --quiet
      install -m 0755 "$new" /usr/local/bin/meridian
      rm "$new"
      imds=http://169.254.169.254/metadata/instance/network/interface/0/ipv4/ipAddress/0
      address=$(curl -fsS --noproxy '*' --retry 10 --retry-all-errors -H Metadata:true \
        "$imds/privateIpAddress?api-version=2021-02-01&format=text")
      # Members are named by address, so a new machine at an old address replaces that member.
      cat >/etc/meridian/meridian.env <<END
      ETCD_NAME=m-$(echo "$address" | tr . -)
      ETCD_DATA_DIR=/var/lib/meridian/data
      MERIDIAN_JOURNAL=$JOURNAL
      ETCD_INITIAL_CLUSTER_TOKEN=$CLUSTER
      ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS=$ENDPOINT
      ETCD_CERT_FILE=/etc/meridian/pki/server.crt
      ETCD_KEY_FILE=/etc/meridian/pki/server.key
      ETCD_TRUSTED_CA_FILE=/etc/meridian/pki/client-ca.crt
      ETCD_CLIENT_CERT_AUTH=true
      ETCD_LISTEN_PEER_URLS=https://0.0.0.0:2380
      ETCD_INITIAL_ADVERTISE_PEER_URLS=https://$address:2380
      ETCD_PEER_CERT_FILE=/etc/meridian/pki/peer.crt
      ETCD_PEER_KEY_FILE=/etc/meridian/pki/peer.key
      ETCD_PEER_TRUSTED_CA_FILE=/etc/meridian/pki/peer-ca.crt
      ETCD_PEER_CLIENT_CERT_AUTH=true
      ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:2381
      ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL=5s
      ETCD_QUOTA_BACKEND_BYTES=$QUOTA
      END
      echo "$address" >/etc/meridian/address
      # Role assignments take minutes to reach the vault.
      for _ in $(seq 60); do /usr/local/sbin/meridian-certificates && break; sleep 10; done
      systemctl daemon-reload
      systemctl enable --now meridian-certificates.timer
      systemctl enable meridian-disk.service meridian.service
      # The same holds for the account, and the provisioning ends only when the member serves.
      for _ in $(seq 30); do
        systemctl start meridian.service && break
        sleep 20
        systemctl reset-failed meridian.service
      done
  - path: /usr/local/sbin/meridian-certificates
    permissions: "0755"
    content: |
      #!/bin/sh
      # Fetches the vault's certificates and renews this machine's peer certificate. Meridian
      # reloads the files without a restart.
      set -eu
      umask 077
      . "${DEPLOYMENT:-/etc/meridian/deployment.env}"
      pki=${PKI:-/etc/meridian/pki} imds=${IMDS:-http://169.254.169.254} group=${GROUP:-meridian}
      address=$(cat "${ADDRESS_FILE:-/etc/meridian/address}")
      work=$(mktemp -d -p "${RUN:-/run}")
      trap 'rm -rf "$work"' EXIT
      mkdir -p "$pki"; chgrp "$group" "$pki"; chmod 0750 "$pki"
      field() { python3 -c 'import json, sys; sys.stdout.write(json.load(sys.stdin)[sys.argv[1]])' "$1"; }
      resource=$(echo "$VAULT" | sed 's#^\(https\{0,1\}://\)[^.]*\.\(.*[^/]\)/*$#\1\2#; s#:#%3A#g; s#/#%2F#g')
      curl -fsS --noproxy '*' --retry 5 -H Metadata:true --max-time 30 -o "$work/answer" \
        "$imds/metadata/identity/oauth2/token?api-version=2018-02-01&client_id=$CLIENT_ID&resource=$resource"
      { printf 'Authorization: Bearer '; field access_token <"$work/answer"; } >"$work/header"
      for secret in client-ca server-certificate server-key peer-ca peer-ca-key; do
        curl -fsS --retry 5 --max-time 30 -H "@$work/header" -o "$work/answer" "${VAULT%/}/secrets/$secret?api-version=7.4"
        field value <"$work/answer" >"$work/$secret"
      done
      put() { # FILE NAME: replaces NAME atomically if it differs
        chgrp "$group" "$1"; chmod 0640 "$1"
        if cmp -s "$1" "$pki/$2"; then return; fi
        cp -p "$1" "$pki/.$2"; mv "$pki/.$2" "$pki/$2"
        echo "$2 is new"
      }
      put "$work/client-ca" client-ca.crt
      put "$work/server-key" server.key
      put "$work/server-certificate" server.crt
      put "$work/peer-ca" peer-ca.crt
      openssl x509 -in "$work/peer-ca" -out "$work/signer"
      if openssl verify -partial_chain -CAfile "$work/signer" "$pki/peer.crt" >"$work/said" 2>&1 &&
        openssl x509 -checkend 2592000 -noout -in "$pki/peer.crt" >"$work/said"; then exit 0; fi
      printf 'subjectAltName=IP:%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$address" >"$work/extensions"
      openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj "/CN=meridian-peer" \
        -keyout "$work/peer-key" -out "$work/request"
      openssl x509 -req -in "$work/request" -CA "$work/signer" -CAkey "$work/peer-ca-key" -days 90 \
        -extfile "$work/extensions" -out "$work/peer-certificate"
      put "$work/peer-key" peer.key
      put "$work/peer-certificate" peer.crt
  - path: /etc/systemd/system/meridian-certificates.service
    content: |
      [Unit]
      Description=Certificates of Meridian, from the vault
      After=network-online.target
      Wants=network-online.target

      [Service]
      Type=oneshot
      ExecStart=/usr/local/sbin/meridian-certificates
  - path: /etc/systemd/system/meridian-certificates.timer
    content: |
      [Unit]
      Description=Certificates of Meridian, every hour

      [Timer]
      OnBootSec=1min
      OnUnitActiveSec=1h
      RandomizedDelaySec=10min

      [Install]
      WantedBy=timers.target
  - path: /etc/systemd/system/meridian.service
    content: |
      [Unit]
      Description=Meridian, an etcd server
      After=network-online.target
      Wants=network-online.target
      # An archive in a folder belongs below /mnt/backup. The start waits for that mount, if there is one.
      # It is not required, because the store goes on while its archive is unavailable.
      After=mnt-backup.mount
      Wants=mnt-backup.mount
      # A database may come up hours after this machine, so failed starts are tried again without end.
      StartLimitIntervalSec=0

      [Service]
      Type=notify
      NotifyAccess=main
      User=meridian
      Group=meridian
      EnvironmentFile=-/etc/meridian/meridian.env
      ExecStart=/usr/local/bin/meridian
      StateDirectory=meridian
      StateDirectoryMode=0700
      ConfigurationDirectory=meridian
      # For a host's admin API at unix:///run/meridian/admin.sock, which only root and this user reach.
      RuntimeDirectory=meridian
      RuntimeDirectoryMode=0700

      Restart=on-failure
      RestartSec=2s
      # No restart helps after a wrong flag (2), or when the store needs `meridian recover` (3).
      RestartPreventExitStatus=2 3
      # Recovery reads the newest checkpoint and the journal behind it; READY=1 is sent after that.
      TimeoutStartSec=15min
      TimeoutStopSec=30s
      # One connection is one file, and an API server opens hundreds.
      LimitNOFILE=1048576
      OOMScoreAdjust=-900
      # Several threads for each core, and a fixed number beside them.
      TasksMax=4096

      NoNewPrivileges=true
      CapabilityBoundingSet=
      AmbientCapabilities=
      ProtectSystem=strict
      ReadWritePaths=-/mnt/backup
      ProtectHome=true
      PrivateTmp=true
      PrivateDevices=true
      PrivateUsers=true
      ProtectClock=true
      ProtectControlGroups=true
      ProtectHostname=true
      ProtectKernelLogs=true
      ProtectKernelModules=true
      ProtectKernelTunables=true
      ProtectProc=invisible
      RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
      RestrictNamespaces=true
      RestrictRealtime=true
      RestrictSUIDSGID=true
      LockPersonality=true
      MemoryDenyWriteExecute=true
      RemoveIPC=true
      UMask=0077
      SystemCallArchitectures=native
      SystemCallFilter=@system-service
      SystemCallFilter=~@privileged @resources
      # Password checks and restore tests lower their own priority.
      SystemCallFilter=setpriority
      SystemCallErrorNumber=EPERM

      [Install]
      WantedBy=multi-user.target
runcmd:
  - [/usr/local/sbin/meridian-install]
