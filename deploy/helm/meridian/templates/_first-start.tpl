{{/*
Whether the pods refuse to begin an empty store without the permission of first-start.yaml. That is
so wherever the data is meant to outlast a pod, unless the values of a single server decide it.
*/}}
{{- define "meridian.isGuarded" -}}
{{- $overridden := hasKey (.Values.extraFlags | default dict) "initial-cluster-state" -}}
{{- range .Values.extraEnv -}}
{{- $overridden = or $overridden (eq .name "ETCD_INITIAL_CLUSTER_STATE") -}}
{{- end -}}
{{ if and (or (include "meridian.isShared" .) (include "meridian.hasClaim" .)) (not $overridden) }}true{{ end }}
{{- end -}}

{{/*
Whether this revision permits a new store. An upgrade only passes on a permission that is unused, so
that an installation which lacked a Secret or an image can be repeated as an upgrade.
*/}}
{{- define "meridian.mayCreate" -}}
{{- $name := include "meridian.fullname" . -}}
{{- $start := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-start") | dig "data" dict -}}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 -}}
{{- $isUnused := and (eq (get $start "ETCD_INITIAL_CLUSTER_STATE") "new") (not (hasKey $start "STATE_ONCE_CREATED")) (not $ready) -}}
{{ if and (include "meridian.isGuarded" .) (.Values.journal).create (or .Release.IsInstall $isUnused) }}true{{ end }}
{{- end -}}

{{- define "meridian.hasFirstStartJob" -}}
{{ if and (include "meridian.mayCreate" .) .Values.firstStartJob }}true{{ end }}
{{- end -}}

{{/* The template of the Job's pod. It runs wherever the servers may. */}}
{{- define "meridian.firstStartPod" -}}
metadata:
  labels:
    app.kubernetes.io/name: {{ include "meridian.name" . }}-start
    app.kubernetes.io/instance: {{ quote .Release.Name }}
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "meridian.fullname" . }}-start
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  {{- range list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
  {{- if get $.Values . }}
  {{- pick $.Values . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: first-start
      image: {{ include "meridian.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [meridian, first-start, --namespace, {{ quote .Release.Namespace }}, {{ include "meridian.fullname" . | quote }}]
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {cpu: 500m, memory: 128Mi}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
{{- end -}}
