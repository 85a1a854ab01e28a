apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- /* Kubernetes takes a lost node's pod out of the Service only after most of a minute. */}}
  {{- if and (include "meridian.isShared" .) (ne (toString .Values.service.preferSameNode) "false") (semverCompare ">=1.34-0" .Capabilities.KubeVersion.Version) }}
  trafficDistribution: PreferSameNode
  {{- end }}
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - name: client
      port: {{ .Values.service.port }}
      targetPort: client
---
# Gives each pod its DNS name, also before it is ready, because members must reach it by then.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.fullname" . }}-headless
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
{{- if include "meridian.adminSecret" . }}
---
# The admin API has a Service of its own, so that a load balancer for clients does not publish it.
apiVersion: v1
kind: Service
metadata:
  {{- include "meridian.metadata" (list . "-admin") | nindent 2 }}
spec:
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - name: admin
      port: 2383
      targetPort: admin
{{- end }}
