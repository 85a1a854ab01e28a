{{- if (.Values.controller).enabled }}
{{- $account := print (include "meridian.fullname" .) "-controller" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "meridian.metadata" (list . "-controller") | nindent 2 }}
---
{{- /*
Two controllers would both carry out every Account. With a name that does not depend on the release,
Helm refuses to install the second.
*/}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: meridian-controller
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
rules:
  {{- .Files.Get "files/controller-rules.yaml" | fromYamlArray | toYaml | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: meridian-controller
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: meridian-controller
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
