{{/*
Refuses an upgrade that would leave the release's data behind. It compares the values with the
StatefulSet that runs, which `helm template` cannot see. There, the selector and first-start.yaml
give the protection, with less helpful messages.
*/}}
{{- define "meridian.refuseLossOfData" -}}
{{- $name := include "meridian.fullname" . -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}

{{- if $running -}}
  {{- $layout := dig "spec" "selector" "matchLabels" "meridian.internal/layout" "server" $running -}}
  {{- if ne $layout (include "meridian.layout" .) -}}
    {{- $was := dict "server" "a single server on a file" "host" "a host on files" "members" "a cluster on a shared journal" "hosts" "hosts on a shared journal" -}}
    {{- fail (printf "this release is %s, and its data would not follow a change of mode or of the kind of journal: keep mode and journal.url, or install a second release and move the data (docs/deploy/helm.md#what-protects-the-data)" (get $was $layout)) -}}
  {{- end -}}

  {{- if ne (empty $running.spec.volumeClaimTemplates) (empty (include "meridian.hasClaim" .)) -}}
    {{- fail "a release cannot gain or lose its volumes: keep persistence.enabled and persistence.cache as they were" -}}
  {{- end -}}

  {{- /* A move keeps the token. The pods would serve any store that another token happens to name. */ -}}
  {{- if include "meridian.isShared" . -}}
    {{- range (first $running.spec.template.spec.containers).command -}}
      {{- $token := regexReplaceAll "^--(initial-cluster-token|service)=" . "" -}}
      {{- if and (ne $token .) (ne $token $.Values.journal.token) -}}
        {{- fail (printf "this release runs with journal.token=%s, and another token is another store: correct it. To serve another store, uninstall the release and install it again" $token) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- $store := dig "metadata" "annotations" "meridian.internal/store" "" $running -}}
  {{- if and $store (ne $store (include "meridian.storeId" .)) (ne $store .Values.journal.replaces) -}}
    {{- fail (printf "journal.url differs from what this release runs on: correct it. If the store is at the new address, as after `meridian move`, add journal.replaces=%s. Check the address first: if another store there has the same token, the pods will serve that one. If the release has never had a store, uninstall it and install it again" $store) -}}
  {{- end -}}

  {{- $mayNotCreate := eq (dig "metadata" "annotations" "meridian.internal/create" "" $running) "false" -}}
  {{- if and $mayNotCreate .Values.journal.create (not (dig "status" "readyReplicas" 0 $running)) -}}
    {{- fail "no pod is ready, and an upgrade cannot permit a new store: keep journal.create=false. If the release has never had a store, uninstall it and install it again with journal.create=true" -}}
  {{- end -}}

  {{- include "meridian.refuse.changedClaim" (list . $running) -}}
  {{- include "meridian.refuse.lostProtection" (list . $running) -}}

{{- else if .Release.IsUpgrade -}}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
    {{- $labels := .metadata.labels | default dict -}}
    {{- $sameChart := regexMatch (printf "^%s-[0-9]" $.Chart.Name) (get $labels "helm.sh/chart") -}}
    {{- if and $sameChart (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) -}}
      {{- fail (printf "the StatefulSet %s would be replaced by %s, which has none of its volumes: keep nameOverride and fullnameOverride as they were" .metadata.name $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The API server refuses these changes too, but names neither the value nor a remedy. */}}
{{- define "meridian.refuse.changedClaim" -}}
{{- $wanted := (first .).Values.persistence -}}
{{- range (last .).spec.volumeClaimTemplates -}}
  {{- $size := .spec.resources.requests.storage -}}
  {{- if ne (include "meridian.bytes" $size) (include "meridian.bytes" $wanted.size) -}}
    {{- fail (printf "a StatefulSet cannot resize its volumes: keep persistence.size=%s, and raise the request of each PersistentVolumeClaim itself (docs/deploy/helm.md#grow-a-volume)" $size) -}}
  {{- end -}}

  {{- $was := list (.spec.storageClassName | default "") .spec.accessModes (.metadata.annotations | default dict) -}}
  {{- $is := list ($wanted.storageClassName | default "") $wanted.accessModes ($wanted.annotations | default dict) -}}
  {{- if ne (toJson $was) (toJson $is) -}}
    {{- fail (printf "a StatefulSet cannot change its volumes: keep persistence.storageClassName, accessModes and annotations, which are %s" (toJson $was)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* A quantity as a number, because the API server rewrites 1.5Gi as 1536Mi. */}}
{{- define "meridian.bytes" -}}
{{- $units := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "m" 1e-3 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{ mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) | ceil | int64 }}
{{- end -}}

{{/*
Helm forgets every value that an upgrade does not repeat, and a pod without a volume cannot know that
its predecessor had an archive or keys. So the backups would end without a word.
*/}}
{{- define "meridian.refuse.lostProtection" -}}
{{- $root := first . -}}
{{- $pod := (last .).spec.template.spec -}}
{{- $command := (first $pod.containers).command -}}
{{- $was := include "meridian.protection" (list $command $pod.volumes) | fromJson -}}
{{- $newCommand := include "meridian.command" $root | fromYamlArray -}}
{{- $is := include "meridian.protection" (list $newCommand (include "meridian.volumes" $root | fromYamlArray)) | fromJson -}}

{{- if and $was.archive (ne $was.archive $is.archive) -}}
  {{- $id := sha256sum $was.archive | trunc 12 | print "archive-" -}}
  {{- if ne $id (($root.Values.archive).replaces | default "") -}}
    {{- fail (printf "this release keeps its backups in %s, and these values name no archive or another: repeat archive.url or archive.claimName. To leave that archive, where nothing will then be added, expired or erased, add archive.replaces=%s" $was.archive $id) -}}
  {{- end -}}
{{- else if and $was.retention (not $is.retention) -}}
  {{- fail (printf "these values lack archive.retention, so backups older than the default of 7d would be deleted: set it, to %s as before or to another time" $was.retention) -}}
{{- end -}}

{{- if and $was.keys (not $is.keys) (ne $was.keys (($root.Values.encryption).replaces | default "")) -}}
  {{- fail (printf "this release encrypts its data, and these values have no keys: repeat encryption.secretName. If you have turned encryption off as docs/deploy/security.md#turn-encryption-on-or-off describes, add encryption.replaces=%s" $was.keys) -}}
{{- end -}}
{{- end -}}

{{/* The archive, retention and keys of a pod, as JSON. It takes a list of its command and volumes. */}}
{{- define "meridian.protection" -}}
{{- $flags := dict -}}
{{- range first . -}}
  {{- $parts := splitn "=" 2 . -}}
  {{- $_ := set $flags $parts._0 ($parts._1 | default "") -}}
{{- end -}}

{{- /* Other credentials do not make it another archive. */ -}}
{{- $archive := regexReplaceAll "[?&](key_file|ca_file|auth)=[^&]*" (get $flags "--archive") "" -}}
{{- $keys := get $flags "--encryption-config" -}}
{{- range last . -}}
  {{- if eq .name "archive-folder" -}}
    {{- $archive = print "the claim " .persistentVolumeClaim.claimName -}}
  {{- else if and $keys (eq .name "encryption") .secret -}}
    {{- $keys = .secret.secretName -}}
  {{- end -}}
{{- end -}}
{{ dict "archive" $archive "retention" (get $flags "--archive-retention") "keys" $keys | toJson }}
{{- end -}}
