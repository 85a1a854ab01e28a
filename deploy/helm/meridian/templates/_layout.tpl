{{/*
What the values amount to. A helper that answers a question gives "true" or nothing.

The templates write (.Values.a).b wherever a may be missing: `helm upgrade --reuse-values` of a
release that is older than a value does not get that value's default.
*/}}

{{- define "meridian.journal" -}}
{{ (.Values.journal).url | default "file" }}
{{- end -}}

{{- define "meridian.isShared" -}}
{{ if ne (include "meridian.journal" .) "file" }}true{{ end }}
{{- end -}}

{{- define "meridian.isHosts" -}}
{{ if eq (.Values.mode | default "single") "hosts" }}true{{ end }}
{{- end -}}

{{/*
"server" and "host" keep a file journal on their volume. "members" and "hosts" share a journal.
A single server on a shared journal is a cluster of one member, so it can grow.
*/}}
{{- define "meridian.layout" -}}
{{- if include "meridian.isHosts" . -}}
{{ include "meridian.isShared" . | empty | ternary "host" "hosts" }}
{{- else -}}
{{ include "meridian.isShared" . | empty | ternary "server" "members" }}
{{- end -}}
{{- end -}}

{{- define "meridian.replicas" -}}
{{- if not (kindIs "invalid" .Values.replicas) -}}
{{ int .Values.replicas }}
{{- else if and (include "meridian.isShared" .) (ne .Values.mode "single") -}}
3
{{- else -}}
1
{{- end -}}
{{- end -}}

{{- define "meridian.hasClaim" -}}
{{- if include "meridian.isShared" . -}}
{{ if .Values.persistence.cache }}true{{ end }}
{{- else if .Values.persistence.enabled -}}
true
{{- end -}}
{{- end -}}

{{/* Stands for the store that the values name. */}}
{{- define "meridian.storeId" -}}
{{ list (include "meridian.journal" .) ((.Values.journal).token | default "") | toJson | sha256sum | trunc 12 | print "store-" }}
{{- end -}}

{{/* The Secrets with certificates. Each helper is empty if the release has no such certificate. */}}

{{- define "meridian.serverSecret" -}}
{{- if not .Values.tls.enabled -}}
{{- else if .Values.tls.secretName -}}
{{ .Values.tls.secretName }}
{{- else if (.Values.certManager).enabled -}}
{{- /* Hosts have a CA of their own, so only another issuer is of use to them. */ -}}
{{- if or (not (include "meridian.isHosts" .)) .Values.certManager.issuerRef -}}
{{ include "meridian.fullname" . }}-server
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "meridian.peerSecret" -}}
{{- if or (ne (include "meridian.layout" .) "members") (not .Values.peerTLS.enabled) -}}
{{- else if .Values.peerTLS.secretName -}}
{{ .Values.peerTLS.secretName }}
{{- else if .Values.certManager.enabled -}}
{{ include "meridian.fullname" . }}-peer
{{- end -}}
{{- end -}}

{{- define "meridian.adminSecret" -}}
{{- if not (include "meridian.isHosts" .) -}}
{{- else if .Values.admin.secretName -}}
{{ .Values.admin.secretName }}
{{- else if .Values.certManager.enabled -}}
{{ include "meridian.fullname" . }}-admin-server
{{- end -}}
{{- end -}}

{{- define "meridian.controllerSecret" -}}
{{- if .Values.controller.secretName -}}
{{ .Values.controller.secretName }}
{{- else if and .Values.certManager.enabled (not .Values.admin.secretName) -}}
{{ include "meridian.fullname" . }}-controller
{{- end -}}
{{- end -}}
