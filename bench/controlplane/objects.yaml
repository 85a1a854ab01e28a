# What the benchmark creates, of the size that ordinary clusters have. Namespaces follow from the paths.
{{define "namespace"}}
apiVersion: v1
kind: Namespace
metadata: {name: {{.Name}}}
{{end}}

{{define "node"}}
apiVersion: v1
kind: Node
metadata:
  name: {{.Name}}
  annotations: {node.alpha.kubernetes.io/ttl: "0"}
  labels:
    kubernetes.io/hostname: {{.Name}}
    kubernetes.io/os: linux
    kubernetes.io/arch: amd64
    node.kubernetes.io/instance-type: large
    topology.kubernetes.io/zone: zone-1
{{end}}

{{define "config"}}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{.Name}}}
data:
  service.conf: {{printf "%02000d" 0 | printf "%q"}}
{{end}}

{{define "secret"}}
apiVersion: v1
kind: Secret
metadata: {name: {{.Name}}}
stringData:
  token: {{printf "%0500d" 0 | printf "%q"}}
{{end}}

{{define "service"}}
apiVersion: v1
kind: Service
metadata: {name: {{.Name}}}
spec:
  selector: {app: {{.Name}}}
  ports: [{port: 80, targetPort: 8080}]
{{end}}

{{define "deployment"}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{.Name}}
  labels: {app: {{.Name}}, role: {{.Role}}, tier: backend}
spec:
  replicas: 30
  selector:
    matchLabels: {app: {{.Name}}}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}
  template:
    metadata:
      labels: {app: {{.Name}}, role: {{.Role}}, tier: backend}
      annotations: {load/generation: "0"}
    spec:
      terminationGracePeriodSeconds: 30
      containers:
      - name: service
        image: registry.invalid/team/{{.Name}}:v1.0.0
        ports: [{name: http, containerPort: 8080}]
        env:
        - {name: SERVICE_NAME, value: {{.Name}}}
        - {name: SERVICE_SETTING_1, value: value-1-of-{{.Name}}}
        - {name: SERVICE_SETTING_2, value: value-2-of-{{.Name}}}
        - {name: SERVICE_SETTING_3, value: value-3-of-{{.Name}}}
        - {name: SERVICE_SETTING_4, value: value-4-of-{{.Name}}}
        - {name: SERVICE_SETTING_5, value: value-5-of-{{.Name}}}
        - {name: SERVICE_SETTING_6, value: value-6-of-{{.Name}}}
        - {name: SERVICE_SETTING_7, value: value-7-of-{{.Name}}}
        resources:
          requests: {cpu: 100m, memory: 128Mi}
          limits: {cpu: 100m, memory: 128Mi}
        readinessProbe: {periodSeconds: 10, httpGet: {path: /healthz, port: 8080}}
        livenessProbe: {periodSeconds: 10, httpGet: {path: /healthz, port: 8080}}
        volumeMounts: [{name: config, mountPath: /etc/service}]
      volumes:
      - name: config
        configMap: {name: config-00}
{{end}}

{{define "event"}}
apiVersion: v1
kind: Event
metadata: {name: {{.Name}}}
involvedObject: {kind: Pod, namespace: {{.Namespace}}, name: {{.Pod}}}
type: Warning
reason: Unhealthy
message: "Readiness probe failed: {{printf "%0180d" 0}}"
source: {component: kubelet}
firstTimestamp: {{.Time}}
lastTimestamp: {{.Time}}
count: 1
{{end}}
