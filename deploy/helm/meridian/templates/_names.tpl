{{- define "meridian.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "meridian.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 52 | trimSuffix "-" -}}
{{- else if contains (include "meridian.name" .) .Release.Name -}}
{{- .Release.Name | trunc 52 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "meridian.name" .) | trunc 52 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "meridian.selector" -}}
app.kubernetes.io/name: {{ include "meridian.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "meridian.labels" -}}
{{ include "meridian.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "meridian.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "meridian.scheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end -}}

{{- define "meridian.url" -}}
{{ include "meridian.scheme" . }}://{{ include "meridian.fullname" . }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}
{{- end -}}

{{/*
The labels that select the servers. A StatefulSet's selector cannot change, so the API server itself
refuses to turn a release into one of another layout, whichever tool asks it to.
*/}}
{{- define "meridian.serverSelector" -}}
{{ include "meridian.selector" . }}
{{- if ne (include "meridian.layout" .) "server" }}
meridian.internal/layout: {{ include "meridian.layout" . }}
{{- end }}
{{- end -}}

{{/* The name, namespace and labels of an object. It takes a list of the root and a suffix. */}}
{{- define "meridian.metadata" -}}
{{- $root := first . -}}
name: {{ include "meridian.fullname" $root }}{{ last . }}
namespace: {{ quote $root.Release.Namespace }}
labels:
  {{- include "meridian.labels" $root | nindent 2 }}
{{- end -}}

{{/* The domain below which each pod has its name. */}}
{{- define "meridian.podDomain" -}}
{{ include "meridian.fullname" . }}-headless.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "meridian.adminUrl" -}}
https://{{ include "meridian.fullname" . }}-admin.{{ .Release.Namespace }}.svc:2383
{{- end -}}

{{/* Empty if the pods use the namespace's default account. */}}
{{- define "meridian.serviceAccount" -}}
{{- if (.Values.serviceAccount).name -}}
{{ .Values.serviceAccount.name }}
{{- else if or (.Values.workloadIdentity).provider (.Values.serviceAccount).annotations -}}
{{ include "meridian.fullname" . }}
{{- end -}}
{{- end -}}
