{{- $name := include "meridian.fullname" . }}
{{- $tests := list }}
{{- if .Values.metrics.service.enabled }}
{{- $url := printf "http://%s-metrics.%s.svc:%v/readyz" $name .Release.Namespace .Values.metrics.port }}
{{- $tests = append $tests (dict "suffix" "-test" "container" "probe" "arguments" (list "probe" $url)) }}
{{- end }}
{{- if include "meridian.isGuarded" . }}
{{- $tests = append $tests (dict "suffix" "-test-start" "container" "permission" "arguments" (list "first-start" "--check" $name)) }}
{{- end }}

{{- range $tests }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}{{ .suffix }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    app.kubernetes.io/managed-by: {{ $.Release.Service }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The servers may still be starting.
  restartPolicy: OnFailure
  activeDeadlineSeconds: 240
  automountServiceAccountToken: false
  {{- with $.Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- toYaml $.Values.podSecurityContext | nindent 4 }}
  containers:
    - name: {{ .container }}
      image: {{ include "meridian.image" $ | quote }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      command: {{ prepend .arguments "meridian" | toJson }}
      {{- if eq .container "permission" }}
      envFrom:
        {{- include "meridian.stateEnvFrom" $ | nindent 8 }}
      {{- end }}
      resources:
        {{- include "meridian.smallResources" $ | nindent 8 }}
      securityContext:
        {{- toYaml $.Values.securityContext | nindent 8 }}
{{- end }}
