# A member of a cluster that runs beside kubeadm's etcd pod, and takes its address over at the
# cut-over of `meridian import`. docs/operate/migrate.md has the procedure. Substitute NODE_IP and NODE_NAME.
#
# Put the address of your database in place of JOURNAL, and the files that it names, such as a
# password and a CA, into /etc/kubernetes/pki/etcd on each node.
apiVersion: v1
kind: Pod
metadata:
  name: meridian
  namespace: kube-system
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://NODE_IP:2479
  labels:
    component: meridian
    tier: control-plane
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: meridian
      image: localhost/meridian/etcd:3.7.1-meridian.0.2.0
      imagePullPolicy: IfNotPresent
      command:
        - meridian
        - --advertise-client-urls=https://NODE_IP:2479
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --client-cert-auth=true
        - --data-dir=/var/lib/meridian
        - --initial-advertise-peer-urls=https://NODE_IP:2480
        - --initial-cluster-token=kubernetes
        - --journal=JOURNAL
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --listen-client-urls=https://127.0.0.1:2479,https://NODE_IP:2479
        - --listen-metrics-urls=http://127.0.0.1:2481
        - --listen-peer-urls=https://NODE_IP:2480
        - --name=NODE_NAME
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-client-cert-auth=true
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --take-over-client-urls=https://127.0.0.1:2379,https://NODE_IP:2379
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --watch-progress-notify-interval=5s
      ports:
        - name: probe-port
          containerPort: 2481
          protocol: TCP
      # /readyz fails until the import has ended, which may take days.
      startupProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: probe-port, scheme: HTTP}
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
          mountPath: /var/lib/meridian
        - name: etcd-certs
          mountPath: /etc/kubernetes/pki/etcd
          readOnly: true
  volumes:
    - name: etcd-certs
      hostPath:
        path: /etc/kubernetes/pki/etcd
        type: DirectoryOrCreate
    - name: etcd-data
      hostPath:
        path: /var/lib/meridian
        type: DirectoryOrCreate
