# A replacement for kubeadm's etcd pod, with the flags, probes and volumes of kubeadm 1.37.
# Substitute NODE_IP and NODE_NAME and install it in the kubelet's manifest directory:
#
#   sed -e 's/NODE_IP/192.0.2.10/g' -e 's/NODE_NAME/control-plane/g' etcd.yaml \
#     > /etc/kubernetes/manifests/etcd.yaml
#
# Flags without effect in Meridian (peers, --snapshot-count, gates) can stay; each is logged once.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://NODE_IP:2379
  labels:
    component: etcd
    tier: control-plane
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: etcd
      image: localhost/meridian/etcd:3.7.1-meridian.0.2.0
      imagePullPolicy: IfNotPresent
      command:
        - meridian
        - --advertise-client-urls=https://NODE_IP:2379
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --client-cert-auth=true
        - --data-dir=/var/lib/etcd
        - --feature-gates=InitialCorruptCheck=true
        - --initial-advertise-peer-urls=https://NODE_IP:2380
        - --initial-cluster=NODE_NAME=https://NODE_IP:2380
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --listen-client-urls=https://127.0.0.1:2379,https://NODE_IP:2379
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --listen-peer-urls=https://NODE_IP:2380
        - --name=NODE_NAME
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-client-cert-auth=true
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --snapshot-count=10000
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --watch-progress-notify-interval=5s
      ports:
        - name: probe-port
          containerPort: 2381
          protocol: TCP
      startupProbe:
        httpGet: {host: 127.0.0.1, path: /readyz, port: probe-port, scheme: HTTP}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 24
      readinessProbe:
        httpGet: {host: 127.0.0.1, path: /readyz, port: probe-port, scheme: HTTP}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: probe-port, scheme: HTTP}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      resources:
        requests:
          cpu: 100m
          memory: 100Mi
      # Runs as root like kubeadm's etcd, because only root can read the keys in pki/.
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: etcd-data
          mountPath: /var/lib/etcd
        # The manifest of release c723b8ad keeps the store in /var/lib/meridian. Meridian neither
        # begins a store nor converts an etcd's while it sees one here. To take it over, move any
        # files of etcd away, and run: mv /var/lib/meridian/* /var/lib/etcd/
        - name: other-data
          mountPath: /var/lib/etcd/data
        - name: etcd-certs
          mountPath: /etc/kubernetes/pki/etcd
          readOnly: true
  volumes:
    - name: etcd-certs
      hostPath:
        path: /etc/kubernetes/pki/etcd
        type: DirectoryOrCreate
    # This is the folder that `kubeadm reset` erases.
    - name: etcd-data
      hostPath:
        path: /var/lib/etcd
        type: DirectoryOrCreate
    - name: other-data
      hostPath:
        path: /var/lib/meridian
        type: DirectoryOrCreate
