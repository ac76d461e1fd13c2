{{- if and (include "kvd.hasBackup" .) .Values.backup.verify.enabled }}
{{- $verify := .Values.backup.verify }}
{{- $archive := include "kvd.archive" (dict "root" . "name" "backup" "values" .Values.backup) | fromJson }}
{{- $labels := dict "app.kubernetes.io/name" (printf "%s-verify" (include "kvd.name" . | trunc 56))
      "app.kubernetes.io/instance" .Release.Name }}
{{- $volumes := include "kvd.render" (list . (default list .Values.extraVolumes)) | fromYamlArray }}
{{- $mounts := list (dict "name" "scratch" "mountPath" "/scratch") }}
{{- /* Such as the CA of an object store. Mounts of extraVolumeClaimTemplates belong to the members. */}}
{{- range $mount := include "kvd.render" (list . (default list .Values.extraVolumeMounts)) | fromYamlArray }}
{{- range $volumes }}{{ if eq .name $mount.name }}{{ $mounts = append $mounts $mount }}{{ end }}{{ end }}
{{- end }}
{{- $volumes = append $volumes (include "kvd.scratchVolume" (list "scratch" $verify.volume) | fromJson) }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "kvd.metadata" (dict "root" . "name" (include "kvd.suffixed" (list . "verify"))) | nindent 2 }}
spec:
  schedule: {{ $verify.schedule | quote }}
  concurrencyPolicy: Forbid
  # Nobody writes the archive of a stopped cluster.
  suspend: {{ not .Values.replicaCount }}
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          labels: {{- include "kvd.merged" (list . $labels .Values.commonLabels) | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "kvd.podBasics" . | nindent 10 }}
          {{- include "kvd.fields" (list . (set (pick .Values "nodeSelector" "tolerations")
                "volumes" (concat $volumes $archive.volumes))) | indent 10 }}
          containers:
            - name: verify
              {{- include "kvd.containerBasics" . | nindent 14 }}
              command:
                - etcdutl
                - backup
                - verify
                - {{ printf "--from=%s" $archive.url | quote }}
                - --max-age={{ $verify.maxAge }}
                - --scratch-dir=/scratch
                {{- with $archive.keyFile }}
                - --backup-encryption-key-file={{ . }}
                {{- end }}
              terminationMessagePolicy: FallbackToLogsOnError
              {{- include "kvd.fields" (list . (dict "resources" $verify.resources "volumeMounts" (concat $mounts $archive.mounts)
                    "env" (include "kvd.extraEnv" . | fromJsonArray)
                    "envFrom" (concat (include "kvd.extraEnvFrom" . | fromJsonArray) $archive.envFrom))) | indent 14 }}
{{- end }}
