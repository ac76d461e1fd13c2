{{- $metrics := .Values.metrics }}
{{- $name := include "kvd.fullname" . }}
{{- $namespace := include "kvd.namespace" . }}
{{- /* The alerts and the dashboard tell clusters apart by the label job: NAMESPACE/STATEFULSET. */}}
{{- range $kind, $monitor := dict "ServiceMonitor" $metrics.serviceMonitor "PodMonitor" $metrics.podMonitor }}
{{- range $replica := include "kvd.sets" $ | fromJsonArray }}
{{- if $monitor.enabled }}
{{- $set := dict "root" $ "replica" $replica }}
{{- $job := dict "action" "replace" "targetLabel" "job" "replacement" (printf "%s/%s" $namespace (include "kvd.set.name" $set)) }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
metadata: {{- include "kvd.metadata" (dict "root" $ "name" (include "kvd.set.name" $set) "namespace" $monitor.namespace
  "labels" $monitor.additionalLabels) | nindent 2 }}
spec:
  namespaceSelector:
    matchNames: [{{ $namespace | quote }}]
  selector:
    matchLabels: {{- include "kvd.set.selector" $set | nindent 6 }}
  {{ ternary "endpoints" "podMetricsEndpoints" (eq $kind "ServiceMonitor") }}:
    - port: metrics
      {{- include "kvd.fields" (list $ (set (pick $monitor "interval" "scrapeTimeout")
            "relabelings" (prepend (default list $monitor.relabelings) $job))) | indent 6 }}
{{- end }}
{{- end }}
{{- end }}

{{- with $metrics.prometheusRule }}
{{- if .enabled }}
{{- $groups := ($.Files.Get "files/kvd-alerts.yml" | fromYaml).groups }}
{{- $voters := printf "%s/%s" $namespace $name }}
{{- $all := printf "%s|%s/%s" $voters $namespace (include "kvd.set.name" (dict "root" $ "replica" true)) }}
{{- range $groups }}
{{- range .rules }}
{{- $_ := set . "expr" (replace ".*(kvd|etcd).*" (ternary $voters $all (has .alert (list "KvdMajorityLost" "KvdNoMembers"))) .expr) }}
{{- /* absent() gives no labels, and the alerts of several releases must differ. */}}
{{- if eq (toString .alert) "KvdNoMembers" }}{{ $_ := set .labels "job" $voters }}{{ end }}
{{- end }}
{{- end }}
{{- with .rules }}
{{- $groups = append $groups (dict "name" (printf "%s-own" $name) "rules" (include "kvd.render" (list $ .) | fromYamlArray)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "kvd.metadata" (dict "root" $ "name" $name "namespace" .namespace "labels" .additionalLabels) | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- end }}

{{- with $metrics.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "kvd.metadata" (dict "root" $ "name" (printf "%s-dashboard" $name) "namespace" .namespace
  "labels" .additionalLabels) | nindent 2 }}
data:
  kvd.json: {{ $.Files.Get "files/kvd-dashboard.json" | toJson }}
{{- end }}
{{- end }}
