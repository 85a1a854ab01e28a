{{/* Whether the chart itself spreads the pods, over zones and over nodes. */}}
{{- define "meridian.spreads" -}}
{{- if and (not .Values.topologySpreadConstraints) (include "meridian.isShared" .) (ne (.Values.zoneSpread | default "none") "none") -}}
true
{{- end -}}
{{- end -}}

{{/* The pods' topology spread constraints, or nothing. */}}
{{- define "meridian.spread" -}}
{{- $constraints := .Values.topologySpreadConstraints -}}
{{- if include "meridian.spreads" . -}}
  {{- $otherwise := eq .Values.zoneSpread "required" | ternary "DoNotSchedule" "ScheduleAnyway" -}}
  {{- $constraints = list (dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" $otherwise) -}}
{{- end -}}

{{- /* A constraint without a selector would count no pod, and so spread nothing. */ -}}
{{- $servers := dict "matchLabels" (include "meridian.serverSelector" . | fromYaml) -}}
{{- range deepCopy ($constraints | default list) }}
{{- $_ := set . "labelSelector" (.labelSelector | default $servers) }}
{{ list . | toYaml }}
{{- end }}
{{- end -}}

{{/*
The pods' affinity. The preference for different nodes is here and not among the constraints, because
the scheduler ignores all of those for a node that lacks the label of one, such as that of its zone.
*/}}
{{- define "meridian.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if include "meridian.spreads" . -}}
  {{- $servers := dict "matchLabels" (include "meridian.serverSelector" . | fromYaml) -}}
  {{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $servers) -}}
  {{- $apart := $affinity.podAntiAffinity | default dict -}}
  {{- $preferred := "preferredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $_ := set $apart $preferred (append (get $apart $preferred | default list) $term) -}}
  {{- $_ := set $affinity "podAntiAffinity" $apart -}}
{{- end -}}
{{ toYaml $affinity }}
{{- end -}}
