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
Whether this revision permits a new store. An installation does, unless an earlier release has left
its volume: one that looks empty is then more likely not mounted. An upgrade only passes on a
permission that is unused, so that an installation which lacked a Secret can be repeated as one.
*/}}
{{- define "meridian.mayCreate" -}}
{{- $name := include "meridian.fullname" . -}}
{{- if not (and (include "meridian.isGuarded" .) (.Values.journal).create) -}}
{{- else if .Release.IsInstall -}}
  {{- if not (include "meridian.formerClaim" .) }}true{{ end -}}
{{- else -}}
  {{- $permission := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-permission") -}}
  {{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 -}}
  {{- if and $permission (not (include "meridian.isCreated" .)) (not $ready) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- define "meridian.isCreated" -}}
{{ if lookup "v1" "ConfigMap" .Release.Namespace (print (include "meridian.fullname" .) "-created") }}true{{ end }}
{{- end -}}

{{/* The name of the first pod's claim, if an earlier release has used it. One made by hand lacks the label. */}}
{{- define "meridian.formerClaim" -}}
{{- if include "meridian.hasClaim" . -}}
  {{- $name := printf "data-%s-0" (include "meridian.fullname" .) -}}
  {{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name -}}
  {{- $isKept := and $claim (not (dig "metadata" "deletionTimestamp" "" $claim)) -}}
  {{- $isUsed := or (dig "metadata" "labels" "app.kubernetes.io/instance" "" $claim) (include "meridian.isCreated" .) -}}
  {{- if and $isKept $isUsed }}{{ $name }}{{ end -}}
{{- end -}}
{{- end -}}

{{/* The sources of --initial-cluster-state, for envFrom. The last one that has it wins. */}}
{{- define "meridian.stateEnvFrom" -}}
- configMapRef: {name: {{ include "meridian.fullname" . }}-start}
- configMapRef: {name: {{ include "meridian.fullname" . }}-permission, optional: true}
- configMapRef: {name: {{ include "meridian.fullname" . }}-created, optional: true}
{{- end -}}

{{/* What a container takes that only makes a few requests. A namespace with a quota admits none without it. */}}
{{- define "meridian.smallResources" -}}
requests: {cpu: 10m, memory: 32Mi}
limits: {cpu: 100m, memory: 128Mi}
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
        {{- include "meridian.smallResources" . | nindent 8 }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
{{- end -}}
