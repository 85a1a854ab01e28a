apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - name: client
      port: {{ .Values.service.port }}
      targetPort: client
---
# The headless service that gives the StatefulSet's pod its DNS name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.fullname" . }}-headless
  namespace: {{ .Release.Namespace }}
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
