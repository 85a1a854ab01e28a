# docs/deploy/helm.md shows how to use the chart, and values.schema.json checks these values.
nameOverride: ""
fullnameOverride: ""

# single: one server. cluster: several members with one store. hosts: a service of many accounts.
mode: single
# If null, 1 for a single server or a file journal, and otherwise 3.
replicas: null

journal:
  # file, or a postgres://, cosmos://, s3://, az:// or gs:// address without any secret in it.
  url: file
  # The store's name in a shared journal: --initial-cluster-token, or the hosts' --service.
  # A second release with the same url and token joins that store.
  token: ""
  # The password or key. `key` is "password" for PostgreSQL and otherwise "key", unless you set it.
  # A Secret for S3 has the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: {name: "", key: ""}
  # The CA of the database or object store, if it is not a public one. `key` defaults to ca.crt.
  caSecret: {name: "", key: ""}
  # Whether the installation may create the store. An upgrade never does. Set it to false when you
  # install on a store that exists.
  create: true
  # Confirms a change of url. The upgrade that is refused without it tells you the value.
  replaces: ""

# Whether a Job ends the permission of journal.create once a pod is ready. The Job has a Role, so
# turn it off if you may not create one. You must then end the permission yourself.
firstStartJob: true

archive:
  # An s3://, az:// or gs:// address, with Secrets as for the journal.
  url: ""
  credentialsSecret: {name: "", key: ""}
  caSecret: {name: "", key: ""}
  # Or a PersistentVolumeClaim of yours. All pods mount it, so several need ReadWriteMany.
  claimName: ""
  # As --archive-retention, whose default is 7d.
  retention: ""
  # Confirms that the release leaves its archive. The refused upgrade tells you the value.
  replaces: ""

encryption:
  # A Secret with an EncryptionConfiguration. Changes are reloaded.
  secretName: ""
  key: config.yaml
  # Confirms that the release goes on without keys. The refused upgrade tells you the value.
  replaces: ""
  # The container of a KMS plugin, with at least its image. It shares /run/kms with the server.
  kmsPlugin: {}

image:
  repository: localhost/meridian
  # The chart's appVersion when empty.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

tls:
  # Without it clients speak plain HTTP/2 to the server.
  enabled: true
  # A secret in this namespace with tls.crt, tls.key and, for clientCertAuth, ca.crt, as created by
  # cert-manager or `kubectl create secret generic`. Changes are reloaded.
  secretName: ""
  # Clients must show a certificate that ca.crt has signed.
  clientCertAuth: true

# Between the members of a cluster. Hosts issue their own peer certificates.
peerTLS:
  # Without it, whoever reaches port 2380 of a pod can read and write everything.
  enabled: true
  # A Secret like that of tls, from another CA, for *.FULLNAME-headless.NAMESPACE.svc.
  secretName: ""

# The admin API of hosts. Without a certificate it listens only on each pod's loopback.
admin:
  # A Secret for FULLNAME-admin.NAMESPACE.svc. Its ca.crt is the CA of the administrators.
  secretName: ""
  # Admits only administrators with these common names.
  allowedNames: []

# Has cert-manager issue each certificate for which no secretName is given.
certManager:
  enabled: false
  # The issuer for the server and its clients, such as {name: corp, kind: ClusterIssuer}.
  # Without it the release gets a CA of its own. Peers and administrators always do.
  issuerRef: {}
  # Each name becomes a client certificate for that user, in the Secret FULLNAME-client-NAME.
  clients: []
  # Further names of the server, such as that of a load balancer.
  extraDnsNames: []
  duration: 2160h
clusterDomain: cluster.local

serviceAccount:
  # An account of yours. Otherwise the chart makes one if there are annotations or an identity.
  name: ""
  annotations: {}

workloadIdentity:
  # aws, azure, gcp, or empty for none.
  provider: ""
  aws:
    roleArn: ""
  azure:
    clientId: ""
    tenantId: ""
    # For a cloud other than Azure's public one.
    authorityHost: ""
  gcp:
    # Empty if you grant the role to the Kubernetes service account itself.
    serviceAccount: ""

# Carries out Account resources. It needs mode=hosts, and a Kubernetes cluster can have only one.
controller:
  enabled: false
  # The CRD stays when the release is uninstalled.
  installCRD: true
  image:
    repository: localhost/meridian-controller
    tag: ""
  # A Secret with an administrator's tls.crt and tls.key, and the admin API's ca.crt.
  secretName: ""
  # What it writes into the accounts' Secrets; the address of the Service if empty.
  endpoints: []
  resources:
    requests:
      cpu: 10m
      memory: 64Mi

# 0 is etcd's default of 2 GiB. docs/reference/sizing.md says how much memory the pod needs.
quotaBackendBytes: 0
autoCompaction:
  # periodic or revision; nothing is compacted while the retention is "0". kube-apiserver compacts itself.
  mode: periodic
  retention: "0"
watchProgressNotifyInterval: 5s
# More flags of etcd, without their dashes: {max-request-bytes: "3145728"}
extraFlags: {}
# As in a pod. They apply to the server's container.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

service:
  type: ClusterIP
  port: 2379
  annotations: {}
  # Further URLs to advertise, such as a load balancer's. Hosts put them into their certificates.
  externalUrls: []
  # On a shared journal and Kubernetes 1.34 or later, a client uses the pod on its own node if there
  # is one. It is then not sent to the pod of a node that has died.
  preferSameNode: true

metrics:
  # Also serves the health endpoints, in plain HTTP.
  port: 2381
  service:
    enabled: true
  serviceMonitor:
    # Needs the Prometheus operator's CRDs.
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
    # Label matchers for this release's series, if the ServiceMonitor does not collect them.
    selector: ""
  dashboard:
    # A ConfigMap for Grafana's sidecar.
    enabled: false
    # The labels that the sidecar looks for; {grafana_dashboard: "1"} if empty.
    labels: {}
    annotations: {}

persistence:
  # A volume for a file journal. Without it everything is lost with the pod.
  enabled: true
  # Volumes for the pods of a shared journal. They shorten a restart, and if the database loses
  # writes, they keep the pods' copy of those when a pod is deleted.
  cache: false
  storageClassName: ""
  accessModes: [ReadWriteOnce]
  # It cannot be changed later. docs/deploy/helm.md says how to grow a volume.
  size: 8Gi
  annotations: {}

resources:
  requests:
    cpu: 100m
    memory: 256Mi
    # A node that runs short of disk first evicts the pods that use more than they have requested.
    # Without a volume, also request ephemeral-storage, at twice the size of the store. There is no
    # default, because a node that does not account for its disk would take no such pod.

podAnnotations: {}
podLabels: {}
# With system-cluster-critical, a node that runs short of memory or disk does not evict the pods.
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
terminationGracePeriodSeconds: 30

# The next four values apply to a shared journal.
# How long a deleted pod goes on serving, until every node and load balancer has stopped using it.
shutdownDelaySeconds: 10
# How long an upgrade waits after each pod. DNS may give the pod's old address for this long.
minReadySeconds: 30
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
# preferred, required or none. Unless it is none, pods also prefer different nodes.
zoneSpread: preferred
# Replaces the constraints of zoneSpread. One without a labelSelector gets that of the servers.
topologySpreadConstraints: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Allows five minutes for recovery from the checkpoint and the journal.
startupProbe:
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 60
readinessProbe:
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 3
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 15
  failureThreshold: 8
