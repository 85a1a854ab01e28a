{{- /*
Decides whether a pod may create a store. Pods start with --initial-cluster-state=existing, from the
first ConfigMap, and so refuse an empty journal or volume. The second overrides that with "new", but
only for the journal and token of the installation:

* Its key stands for those two, and a pod looks only for the key of its own.
* Under Helm it is a hook. That is no part of a revision, so no rollback brings it back.
* A tool that renders every revision as an installation, as Argo CD does, would make a hook anew at
  every sync. There it is an ordinary object, and immutable, so that a sync cannot add the key of a
  mistyped journal.
*/ -}}
{{- if include "meridian.isGuarded" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-start") | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER_STATE: existing

{{- /* Even an empty list is an answer, and `helm template` gets none. */}}
{{- $underHelm := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- if and .Release.IsInstall (.Values.journal).create }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-first-start") | nindent 2 }}
  annotations:
    {{- if $underHelm }}
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: before-hook-creation
    {{- else }}
    # If this cannot be applied, Argo CD stops before it touches the pods.
    argocd.argoproj.io/sync-wave: "-1"
    {{- end }}
immutable: true
data:
  {{ include "meridian.storeId" . }}: new
{{- end }}

{{- if $underHelm }}
{{- $events := list "post-delete" }}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "meridian.fullname" .) | dig "status" "readyReplicas" 0 }}
{{- if not (.Values.journal).create }}
{{- $events = concat $events (list "pre-install" "pre-upgrade") }}
{{- else if $ready }}
{{- /* Not before, so that an installation that lacked a Secret can be repeated as an upgrade. */}}
{{- $events = append $events "pre-upgrade" }}
{{- end }}
---
# Helm deletes the permission to make room for this hook, and then the hook. That restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "meridian.metadata" (list . "-first-start") | nindent 2 }}
  annotations:
    helm.sh/hook: {{ join "," $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}
