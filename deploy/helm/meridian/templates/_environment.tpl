{{/* The server's variables, or nothing. */}}
{{- define "meridian.env" -}}
{{- $journal := dict "root" . "name" "journal" }}
{{- $archive := dict "root" . "name" "archive" }}
{{- $identity := .Values.workloadIdentity | default dict }}

{{- if ne (include "meridian.layout" .) "server" }}
- name: POD_NAME
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- name: POD_IP
  valueFrom:
    fieldRef: {fieldPath: status.podIP}
{{- end }}

{{- with include "meridian.location.s3Secret" $journal | default (include "meridian.location.s3Secret" $archive) }}
{{- $secret := . }}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- name: {{ . }}
  valueFrom:
    secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}}
{{- end }}
{{- end }}

{{- if eq (include "meridian.location.scheme" $journal) "cosmos" }}
{{- if or (.Values.journal.credentialsSecret).name (eq ($identity.provider | default "") "azure") }}
{{- /* Microsoft's library would ask the metadata address, although it has its credentials. */}}
- name: COSMOS_DISABLE_IMDS
  value: "1"
{{- end }}
{{- if (.Values.journal.caSecret).name }}
- name: SSL_CERT_FILE
  value: /etc/meridian/journal/ca.crt
{{- end }}
{{- end }}

{{- /* The chart sets what the clouds' webhooks would, so it needs none of them. */}}
{{- if eq ($identity.provider | default "") "aws" }}
- name: AWS_ROLE_ARN
  value: {{ quote $identity.aws.roleArn }}
- name: AWS_WEB_IDENTITY_TOKEN_FILE
  value: /etc/meridian/identity/token
{{- else if eq ($identity.provider | default "") "azure" }}
- name: AZURE_CLIENT_ID
  value: {{ quote $identity.azure.clientId }}
- name: AZURE_TENANT_ID
  value: {{ quote $identity.azure.tenantId }}
- name: AZURE_FEDERATED_TOKEN_FILE
  value: /etc/meridian/identity/token
{{- with $identity.azure.authorityHost }}
- name: AZURE_AUTHORITY_HOST
  value: {{ quote . }}
{{- end }}
{{- end }}

{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "meridian.envFrom" -}}
{{- with .Values.extraEnvFrom }}
{{ toYaml . }}
{{- end }}
{{- if include "meridian.isGuarded" . }}
{{ include "meridian.stateEnvFrom" . }}
{{- end }}
{{- end -}}
