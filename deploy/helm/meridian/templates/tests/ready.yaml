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
      {{- if include "meridian.mayCreate" . }}
      # The container cannot start without this key, so the test fails while a new store is permitted.
      env:
        - name: STATE_ONCE_CREATED
          valueFrom:
            configMapKeyRef: {name: {{ include "meridian.fullname" . }}-start, key: STATE_ONCE_CREATED}
      {{- end }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
{{- end }}
