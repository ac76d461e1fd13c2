{{- range $replica := include "kvd.sets" . | fromJsonArray }}
{{- $set := dict "root" $ "replica" $replica }}
{{- $values := $.Values }}
{{- $selector := include "kvd.set.selector" $set | fromYaml }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "kvd.metadata" (dict "root" $ "name" (include "kvd.set.name" $set) "labels" $selector) | nindent 2 }}
spec:
  serviceName: {{ include "kvd.set.headless" $set }}
  replicas: {{ ternary $values.readReplicas.replicaCount $values.replicaCount $replica }}
  # The first members wait for one another.
  podManagementPolicy: Parallel
  {{- with include "kvd.set.rolloutPause" $set }}
  minReadySeconds: {{ . }}
  {{- end }}
  updateStrategy: {{- toYaml $values.updateStrategy | nindent 4 }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvd.merged" (list $ $selector $values.podLabels $values.commonLabels) | nindent 8 }}
      {{- /* A change of founderCount must restart the members, which read the list only at their start. */}}
      {{- $founders := ternary (dict "kvd/founder-count" $values.founderCount) dict (gt (int $values.founderCount) 0) }}
      {{- $scrape := ternary $values.metrics.podAnnotations dict $values.metrics.enabled }}
      {{- with include "kvd.merged" (list $ $founders $values.podAnnotations $scrape) }}
      annotations: {{- . | nindent 8 }}
      {{- end }}
    spec: {{- include "kvd.set.pod" $set | nindent 6 }}
  {{- if and $values.persistence.enabled (not $replica) }}
  {{- if $values.persistentVolumeClaimRetentionPolicy.enabled }}
  persistentVolumeClaimRetentionPolicy: {{- omit $values.persistentVolumeClaimRetentionPolicy "enabled" | toYaml | nindent 4 }}
  {{- end }}
  {{- with $values.persistence }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- include "kvd.fields" (list $ (pick . "annotations" "labels")) | indent 8 }}
      spec:
        accessModes: {{- toYaml .accessModes | nindent 10 }}
        resources:
          requests:
            storage: {{ .size | quote }}
        {{- include "kvd.fields" (list $ (pick . "selector")) | indent 8 }}
        {{- with coalesce $values.global.storageClass .storageClass $values.global.defaultStorageClass }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
    {{- with $values.extraVolumeClaimTemplates }}{{ include "kvd.render" (list $ .) | nindent 4 }}{{ end }}
  {{- end }}
  {{- else if $values.extraVolumeClaimTemplates }}
  volumeClaimTemplates: {{- include "kvd.render" (list $ $values.extraVolumeClaimTemplates) | nindent 4 }}
  {{- end }}
{{- end }}
