{{- /*
Decides whether a pod may create a store. The ConfigMap gives --initial-cluster-state, which is "new"
at the installation. Once a pod is ready, the Job adds the key STATE_ONCE_CREATED, which overrides
that with "existing". The kubelet reads both at each start of a container, so no pod is replaced.

The chart never renders that key. Helm, Argo CD and kubectl leave alone what they have not written,
so no rollback or sync brings the permission back, and it goes with the release.
*/ -}}
{{- $name := include "meridian.fullname" . }}
{{- if include "meridian.isGuarded" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER_STATE: {{ if include "meridian.mayCreate" . }}new{{ else }}existing{{ end }}
{{- end }}

{{- if include "meridian.hasFirstStartJob" . }}
{{- $pod := include "meridian.firstStartPod" . }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job's pod cannot be changed, so another pod needs another Job. */}}
  {{- include "meridian.metadata" (list . (sha256sum $pod | trunc 4 | print "-start-")) | nindent 2 }}
spec:
  backoffLimit: 1000000
  template:
    {{- $pod | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-start], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-start}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-start, namespace: {{ quote .Release.Namespace }}}
{{- end }}

{{- if lookup "v1" "ConfigMap" .Release.Namespace (print $name "-first-start") }}
---
# The pods of chart c723b8ad take their permission from this ConfigMap, also after a rollback. Helm
# deletes it to make room for this hook, and then the hook.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-first-start") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
