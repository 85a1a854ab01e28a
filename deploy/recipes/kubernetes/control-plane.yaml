# The control plane of a tenant, from nothing but this file, the controller and cert-manager.
# docs/service/controller.md has the commands, which put in these four words:
#
#   TENANT    the name of its namespace and of its account
#   ADDRESS   the IP address of the load balancer, at which workers and administrators reach it
#   REGISTRY  the registry of Kubernetes' images
#   VERSION   their tag
apiVersion: v1
kind: Namespace
metadata: {name: TENANT}
---
apiVersion: meridian.internal/v1alpha1
kind: Account
metadata:
  name: TENANT
spec:
  secret: {namespace: TENANT, name: store}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {namespace: TENANT, name: self-signed}
spec:
  selfSigned: {}
---
# The tenant's CA signs its nodes and users. The store does not trust it.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {namespace: TENANT, name: ca}
spec:
  secretName: ca
  isCA: true
  commonName: TENANT
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {namespace: TENANT, name: ca}
spec:
  ca: {secretName: ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {namespace: TENANT, name: api-server}
spec:
  secretName: api-server
  dnsNames: [localhost, kubernetes, kubernetes.default, kubernetes.default.svc]
  ipAddresses: [ADDRESS, 10.112.0.1]
  usages: [digital signature, server auth]
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: ca}
---
# The administrator's certificate. The parts of the control plane use it too, since they share a pod.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {namespace: TENANT, name: admin}
spec:
  secretName: admin
  commonName: admin
  subject: {organizations: ["system:masters"]}
  usages: [digital signature, client auth]
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: ca}
---
# Aggregated APIs, such as that of metrics, believe the user whom this certificate's holder names.
# It therefore has a CA of its own, which signs no user.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {namespace: TENANT, name: front-proxy-ca}
spec:
  secretName: front-proxy-ca
  isCA: true
  commonName: front-proxy-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {namespace: TENANT, name: front-proxy-ca}
spec:
  ca: {secretName: front-proxy-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {namespace: TENANT, name: front-proxy}
spec:
  secretName: front-proxy
  commonName: front-proxy-client
  usages: [digital signature, client auth]
  privateKey: {algorithm: ECDSA}
  issuerRef: {name: front-proxy-ca}
---
# Only its key is used, which signs the tokens of service accounts and so must never change.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {namespace: TENANT, name: tokens}
spec:
  secretName: tokens
  commonName: tokens
  usages: [digital signature]
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: ca}
---
apiVersion: v1
kind: ConfigMap
metadata: {namespace: TENANT, name: kubeconfig}
data:
  config: |
    apiVersion: v1
    kind: Config
    clusters: [{name: TENANT, cluster: {server: "https://localhost:6443", certificate-authority: /pki/admin/ca.crt}}]
    users: [{name: admin, user: {client-certificate: /pki/admin/tls.crt, client-key: /pki/admin/tls.key}}]
    contexts: [{name: TENANT, context: {cluster: TENANT, user: admin}}]
    current-context: TENANT
---
apiVersion: v1
kind: Service
metadata: {namespace: TENANT, name: control-plane}
spec:
  type: LoadBalancer
  loadBalancerIP: ADDRESS
  selector: {app: control-plane}
  ports: [{name: https, port: 6443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {namespace: TENANT, name: control-plane}
spec:
  replicas: 1
  selector:
    matchLabels: {app: control-plane}
  template:
    metadata:
      labels: {app: control-plane}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # On the node of a host, the API server is not sent to the host of a node that has died.
      affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                namespaceSelector: {}
                labelSelector:
                  matchLabels: {meridian.internal/layout: hosts}
      containers:
        - name: api-server
          image: REGISTRY/kube-apiserver:VERSION
          env:
            - name: ENDPOINTS
              valueFrom:
                secretKeyRef: {name: store, key: endpoints}
          command:
            - kube-apiserver
            - --etcd-servers=$(ENDPOINTS)
            - --etcd-cafile=/pki/store/ca.crt
            - --etcd-certfile=/pki/store/tls.crt
            - --etcd-keyfile=/pki/store/tls.key
            - --advertise-address=ADDRESS
            - --service-cluster-ip-range=10.112.0.0/16
            - --tls-cert-file=/pki/api-server/tls.crt
            - --tls-private-key-file=/pki/api-server/tls.key
            - --client-ca-file=/pki/admin/ca.crt
            - --authorization-mode=Node,RBAC
            - --enable-admission-plugins=NodeRestriction
            - --enable-bootstrap-token-auth
            - --allow-privileged
            - --kubelet-client-certificate=/pki/admin/tls.crt
            - --kubelet-client-key=/pki/admin/tls.key
            - --kubelet-preferred-address-types=InternalIP
            - --proxy-client-cert-file=/pki/front-proxy/tls.crt
            - --proxy-client-key-file=/pki/front-proxy/tls.key
            - --requestheader-client-ca-file=/pki/front-proxy/ca.crt
            - --requestheader-allowed-names=front-proxy-client
            - --requestheader-username-headers=X-Remote-User
            - --requestheader-group-headers=X-Remote-Group
            - --requestheader-extra-headers-prefix=X-Remote-Extra-
            - --service-account-issuer=https://kubernetes.default.svc
            - --service-account-key-file=/pki/tokens/tls.key
            - --service-account-signing-key-file=/pki/tokens/tls.key
          readinessProbe:
            httpGet: {scheme: HTTPS, port: 6443, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 15
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: store, mountPath: /pki/store}
            - {name: api-server, mountPath: /pki/api-server}
            - {name: front-proxy, mountPath: /pki/front-proxy}
            - {name: admin, mountPath: /pki/admin}
            - {name: tokens, mountPath: /pki/tokens}
        - name: controller-manager
          image: REGISTRY/kube-controller-manager:VERSION
          command:
            - kube-controller-manager
            - --kubeconfig=/kubeconfig/config
            - --secure-port=0
            - --controllers=*,bootstrapsigner,tokencleaner
            - --use-service-account-credentials
            - --root-ca-file=/pki/admin/ca.crt
            - --cluster-signing-cert-file=/pki/ca/tls.crt
            - --cluster-signing-key-file=/pki/ca/tls.key
            - --service-account-private-key-file=/pki/tokens/tls.key
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext: *restricted
          volumeMounts:
            - {name: kubeconfig, mountPath: /kubeconfig}
            - {name: admin, mountPath: /pki/admin}
            - {name: ca, mountPath: /pki/ca}
            - {name: tokens, mountPath: /pki/tokens}
        - name: scheduler
          image: REGISTRY/kube-scheduler:VERSION
          command: [kube-scheduler, --kubeconfig=/kubeconfig/config, --secure-port=0]
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          securityContext: *restricted
          volumeMounts:
            - {name: kubeconfig, mountPath: /kubeconfig}
            - {name: admin, mountPath: /pki/admin}
      volumes:
        - {name: kubeconfig, configMap: {name: kubeconfig}}
        - {name: store, secret: {secretName: store, defaultMode: 0440}}
        - {name: api-server, secret: {secretName: api-server, defaultMode: 0440}}
        - {name: front-proxy, secret: {secretName: front-proxy, defaultMode: 0440}}
        - {name: admin, secret: {secretName: admin, defaultMode: 0440}}
        - {name: ca, secret: {secretName: ca, defaultMode: 0440}}
        - {name: tokens, secret: {secretName: tokens, defaultMode: 0440}}
