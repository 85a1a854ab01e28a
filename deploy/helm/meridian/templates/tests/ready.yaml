{{- if .Values.metrics.service.enabled }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "meridian.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The servers may still be starting.
  restartPolicy: OnFailure
  activeDeadlineSeconds: 240
  automountServiceAccountToken: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: probe
      image: {{ include "meridian.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - meridian
        - probe
        - http://{{ include "meridian.fullname" . }}-metrics.{{ .Release.Namespace }}.svc:{{ .Values.metrics.port }}/readyz
      resources:
        {{- include "meridian.smallResources" . | nindent 8 }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
    {{- if include "meridian.isGuarded" . }}
    - name: permission
      image: {{ include "meridian.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [meridian, first-start, --check, {{ include "meridian.fullname" . | quote }}]
      envFrom:
        {{- include "meridian.stateEnvFrom" . | nindent 8 }}
      env:
        {{- include "meridian.stateEnv" . | nindent 8 }}
      resources:
        {{- include "meridian.smallResources" . | nindent 8 }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
    {{- end }}
{{- end }}
