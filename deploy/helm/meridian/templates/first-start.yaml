{{- /*
Decides whether a pod may create a store. Pods start with --initial-cluster-state=existing, from the
first ConfigMap. The second, which only an installation makes, overrides that with "new". Once a pod
is ready, the Job makes the third, NAME-created, which says "existing" again. The kubelet reads them
at each start of a container, so no pod is replaced.

* The third is no part of the release. So no rollback, sync or deletion of that takes it away.
* Under Helm the permission is a hook, which no rollback touches either, and which an upgrade removes.
* A tool that renders every revision as an installation, as Argo CD does, would make a hook anew at
  every sync. There it is an ordinary object.
*/ -}}
{{- $name := include "meridian.fullname" . }}
{{- /* Even an empty list is an answer, and `helm template` gets none. */}}
{{- $underHelm := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- if include "meridian.isGuarded" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
{{- end }}

{{- if and .Release.IsInstall (include "meridian.mayCreate" .) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-permission") | nindent 2 }}
  {{- if $underHelm }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation
  {{- end }}
data:
  ETCD_INITIAL_CLUSTER_STATE: new
{{- end }}

{{- if $underHelm }}
{{- /* The pods of chart c723b8ad take their permission from the second, also after a rollback. */}}
{{- range $suffix := list "-permission" "-first-start" }}
{{- $isKept := and (eq $suffix "-permission") (include "meridian.mayCreate" $) }}
---
# Helm deletes the permission to make room for this hook, and then the hook. That restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list $ $suffix) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ if not $isKept }}pre-install,pre-upgrade,{{ end }}post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}

{{- if and $underHelm .Release.IsInstall (include "meridian.isGuarded" .) }}
---
# An installation on a store that exists notes that itself. One that may create a store removes the note of an earlier release.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-created") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation{{ if include "meridian.mayCreate" . }},hook-succeeded{{ end }}
data:
  ETCD_INITIAL_CLUSTER_STATE: existing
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
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-created], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-start}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-start, namespace: {{ quote .Release.Namespace }}}
{{- end }}
