{{/* Parts of the pods. */}}

{{/* What all pods of the release have in their spec. */}}
{{- define "kvd.podBasics" -}}
{{- $pull := list -}}
{{- $secrets := concat (default list .Values.global.imagePullSecrets) (default list .Values.image.pullSecrets) -}}
{{- if .Values.volumePermissions.enabled -}}
{{- $secrets = concat $secrets (default list .Values.volumePermissions.image.pullSecrets) -}}
{{- end -}}
{{- range $secrets }}{{ $pull = append $pull (ternary . (dict "name" .) (kindIs "map" .)) }}{{ end -}}
serviceAccountName: {{ include "kvd.serviceAccount" . }}
{{- /* A Service named kvd or etcd would set variables that look like settings. */}}
enableServiceLinks: false
{{- include "kvd.securityContext" (list . .Values.podSecurityContext) }}
{{- $fields := pick .Values "priorityClassName" "schedulerName" "runtimeClassName" "hostAliases" }}
{{- include "kvd.fields" (list . (set $fields "imagePullSecrets" (uniq $pull))) }}
{{- end -}}

{{/* What all containers with kvd's image have. */}}
{{- define "kvd.containerBasics" -}}
image: {{ include "kvd.image" (list . .Values.image .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- include "kvd.securityContext" (list . .Values.containerSecurityContext) }}
{{- end -}}

{{/* A set: the affinity of the presets. */}}
{{- define "kvd.set.affinity" -}}
{{- $values := .root.Values -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname"
      "labelSelector" (dict "matchLabels" (include "kvd.set.selector" . | fromYaml)) -}}
{{- range $kind, $preset := dict "podAffinity" $values.podAffinityPreset "podAntiAffinity" $values.podAntiAffinityPreset }}
{{- if eq (toString $preset) "hard" }}
{{ $kind }}:
  requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
{{- else if $preset }}
{{ $kind }}:
  preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $term }}}]
{{- end }}
{{- end }}
{{- with $values.nodeAffinityPreset }}
{{- $nodes := dict "matchExpressions" (list (dict "key" .key "operator" "In" "values" (toStrings .values))) | toJson }}
{{- if eq (toString .type) "hard" }}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{{ $nodes }}]}
{{- else if .type }}
nodeAffinity:
  preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference: {{ $nodes }}}]
{{- end }}
{{- end }}
{{- end -}}

{{/* A set: the seconds between two pods of a rollout, or nothing. Only voters that have peers need them. */}}
{{- define "kvd.set.rolloutPause" -}}
{{- $values := .root.Values -}}
{{- if and $values.minReadySeconds (not .replica) (gt (max $values.replicaCount $values.founderCount) 1) -}}
{{- int $values.minReadySeconds -}}
{{- end -}}
{{- end -}}

{{/* A set: the probes of its members. */}}
{{- define "kvd.set.probes" -}}
{{- $root := .root -}}
{{- $live := dict "httpGet" (dict "port" "metrics" "path" "/livez") -}}
{{- $actions := dict "startup" $live "liveness" $live "readiness" (dict "httpGet" (dict "port" "metrics" "path" "/readyz")) -}}
{{- $pause := include "kvd.set.rolloutPause" . -}}
{{- if and $pause (semverCompare "<1.34.0-0" $root.Capabilities.KubeVersion.Version) -}}
{{- /* These versions ignore minReadySeconds if the pod management is Parallel. */ -}}
{{- $_ := set $actions.readiness "initialDelaySeconds" (int $pause) -}}
{{- end -}}
{{- if include "kvd.hasRoot" $root -}}
{{- /* So no pod is ready before authentication is on. A postStart hook would hold back the pod's host name. */ -}}
{{- $_ := set $actions "startup" (dict "exec" (dict "command" (list "etcdctl" "auth" "enable" "--create-root"))) -}}
{{- end -}}
{{- $probes := dict -}}
{{- range $kind, $action := $actions -}}
{{- $timing := index $root.Values (printf "%sProbe" $kind) -}}
{{- $own := ternary (merge (omit $timing "enabled") $action) dict $timing.enabled -}}
{{- $_ := set $probes (printf "%sProbe" $kind) (default $own (index $root.Values (printf "custom%sProbe" (title $kind)))) -}}
{{- end -}}
{{- include "kvd.fields" (list $root $probes) -}}
{{- end -}}

{{/* The init container that restores. `mounts`: those of the member. `source`: as from kvd.archive. */}}
{{- define "kvd.restoreContainer" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $peer := dict "root" $root "replica" false "side" "peer" "pod" "$(MY_POD_NAME)" -}}
{{- $tls := include "kvd.tls" $peer | fromJson -}}
{{- /* The members' own archive shows whether this source was restored before. */}}
{{- $own := dict "mounts" list "envFrom" list -}}
{{- $from := $values.startFromArchive -}}
{{- if include "kvd.hasBackup" $root -}}
{{- $archive := include "kvd.archive" (dict "root" $root "name" "backup" "values" $values.backup) | fromJson -}}
{{- $same := or (eq $archive.url .source.url) (and $from.existingClaim (eq $from.existingClaim $values.backup.existingClaim)) -}}
{{- if not (and $from.enabled $same) }}{{ $own = $archive }}{{ end -}}
{{- end -}}
- name: restore
  {{- include "kvd.containerBasics" $root | nindent 2 }}
  command:
    - etcdutl
    {{- if $values.startFromSnapshot.enabled }}
    - snapshot
    - restore
    - {{ printf "/mnt/restore/%s" $values.startFromSnapshot.snapshotFilename | quote }}
    {{- else }}
    - restore
    - {{ printf "--from=%s" .source.url | quote }}
    {{- with .source.keyFile }}
    - --backup-encryption-key-file={{ . }}
    {{- end }}
    {{- with $values.startFromArchive.toTime }}
    - --to-time={{ . }}
    {{- end }}
    {{- with $values.startFromArchive.toRevision }}
    - --to-revision={{ include "kvd.text" . }}
    {{- end }}
    {{- end }}
    - --seed-cluster
    {{- with $own.url }}
    - {{ printf "--backup-to=%s" . | quote }}
    {{- end }}
    {{- with $own.keyFile }}
    - --backup-to-key-file={{ . }}
    {{- end }}
    - --name=$(MY_POD_NAME)
    - --data-dir={{ include "kvd.dataDir" $root }}
    - --initial-advertise-peer-urls={{ include "kvd.set.url" $peer }}
    - --initial-cluster=$(ETCD_INITIAL_CLUSTER)
    - {{ printf "--initial-cluster-token=%s" $values.initialClusterToken | quote }}
    {{- if $tls.cert }}
    - --peer-cert-file={{ $tls.cert }}
    - --peer-key-file={{ $tls.key }}
    - --peer-trusted-ca-file={{ $tls.ca }}
    {{- else if $tls }}
    - --peer-auto-tls
    {{- end }}
    {{- range .extraArgs }}
    - {{ quote . }}
    {{- end }}
  env:
    {{- include "kvd.identityEnv" $root | nindent 4 }}
    {{- with include "kvd.extraEnv" $root | fromJsonArray }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- include "kvd.fields" (list $root (dict "resources" $values.resources "volumeMounts" (concat .mounts .source.mounts $own.mounts)
        "envFrom" (concat (include "kvd.extraEnvFrom" $root | fromJsonArray) $own.envFrom .source.envFrom))) | indent 2 }}
{{- end -}}

{{- define "kvd.permissionsContainer" -}}
{{- $values := .Values -}}
{{- $user := coalesce $values.containerSecurityContext.runAsUser $values.podSecurityContext.runAsUser 0 -}}
- name: volume-permissions
  image: {{ include "kvd.image" (list . $values.volumePermissions.image "latest") | quote }}
  imagePullPolicy: {{ $values.volumePermissions.image.pullPolicy }}
  command: [chown, -R, "{{ int64 $user }}:{{ int64 $values.podSecurityContext.fsGroup }}", {{ $values.persistence.mountPath | quote }}]
  securityContext:
    runAsUser: 0
    runAsNonRoot: false
  volumeMounts:
    - name: data
      mountPath: {{ $values.persistence.mountPath }}
  {{- include "kvd.fields" (list . (pick $values.volumePermissions "resources")) | indent 2 }}
{{- end -}}

{{/* A set: the spec of its pods. */}}
{{- define "kvd.set.pod" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $placement := dict -}}
{{- range list "resources" "affinity" "nodeSelector" "tolerations" "topologySpreadConstraints" -}}
{{- $_ := set $placement . (default (index $values .) (ternary (index $values.readReplicas .) "" $.replica)) -}}
{{- end -}}
{{- $_ := set $placement "affinity" (default (include "kvd.set.affinity" . | fromYaml) $placement.affinity) -}}

{{- $volumes := include "kvd.render" (list $root (default list $values.extraVolumes)) | fromYamlArray -}}
{{- $mounts := list (dict "name" "data" "mountPath" $values.persistence.mountPath) -}}
{{- if .replica -}}
{{- $volumes = append $volumes (include "kvd.scratchVolume" (list "data" $values.readReplicas.volume) | fromJson) -}}
{{- else if not $values.persistence.enabled -}}
{{- $volumes = append $volumes (dict "name" "data" "emptyDir" dict) -}}
{{- end -}}
{{- $secrets := dict -}}
{{- range list "client" "peer" -}}
{{- $_ := set $secrets (printf "%s-tls" .) (include "kvd.tls" (dict "root" $root "side" .) | fromJson).secret -}}
{{- end -}}
{{- if and $values.auth.token.enabled (eq $values.auth.token.type "jwt") -}}
{{- $name := default (printf "%s-jwt-token" (include "kvd.fullname" $root)) $values.auth.token.privateKey.existingSecret -}}
{{- $_ := set $secrets "token" (include "kvd.render" (list $root $name)) -}}
{{- end -}}
{{- range $name, $secret := $secrets -}}
{{- if $secret -}}
{{- $volumes = append $volumes (dict "name" $name "secret" (dict "secretName" $secret)) -}}
{{- $mounts = append $mounts (dict "name" $name "mountPath" (printf "/etc/kvd/%s" $name)) -}}
{{- end -}}
{{- end -}}
{{- $mounts = concat $mounts (include "kvd.render" (list $root (default list $values.extraVolumeMounts)) | fromYamlArray) -}}
{{- /* The root is read-only, and `kvctl undo` writes temporary files. */ -}}
{{- if not (regexMatch "\"mountPath\":\"/tmp/?\"" (toJson $mounts)) -}}
{{- $volumes = append $volumes (dict "name" "kvd-tmp" "emptyDir" dict) -}}
{{- $mounts = append $mounts (dict "name" "kvd-tmp" "mountPath" "/tmp") -}}
{{- end -}}

{{- $init := include "kvd.render" (list $root (default list $values.initContainers)) | fromYamlArray -}}
{{- if and $values.volumePermissions.enabled $values.persistence.enabled (not .replica) -}}
{{- $init = concat $init (include "kvd.permissionsContainer" $root | fromYamlArray) -}}
{{- end -}}
{{- range list $values.startFromSnapshot $values.startFromArchive -}}
{{- if and .enabled (not $.replica) -}}
{{- $source := include "kvd.archive" (dict "root" $root "name" "restore" "values" .) | fromJson -}}
{{- $restore := dict "root" $root "source" $source "mounts" $mounts "extraArgs" .extraArgs -}}
{{- $init = concat $init (include "kvd.restoreContainer" $restore | fromYamlArray) -}}
{{- $volumes = concat $volumes $source.volumes -}}
{{- end -}}
{{- end -}}
{{- $envFrom := include "kvd.extraEnvFrom" $root | fromJsonArray -}}
{{- if and (include "kvd.hasBackup" $root) (not .replica) -}}
{{- $archive := include "kvd.archive" (dict "root" $root "name" "backup" "values" $values.backup) | fromJson -}}
{{- $volumes = concat $volumes $archive.volumes | uniq -}}
{{- $mounts = concat $mounts $archive.mounts -}}
{{- $envFrom = concat $envFrom $archive.envFrom -}}
{{- end -}}

{{ include "kvd.podBasics" $root }}
automountServiceAccountToken: {{ not .replica }}
terminationGracePeriodSeconds: {{ default 60 $values.terminationGracePeriodSeconds }}
{{- include "kvd.fields" (list $root (merge (omit $placement "resources")
      (dict "initContainers" $init "volumes" $volumes "shareProcessNamespace" $values.shareProcessNamespace))) }}
containers:
  - name: kvd
    {{- include "kvd.containerBasics" $root | nindent 4 }}
    command: [etcd]
    env: {{- include "kvd.set.env" . | nindent 6 }}
    ports:
      {{- range $name, $port := $values.containerPorts }}
      - name: {{ $name }}
        containerPort: {{ $port }}
      {{- end }}
    lifecycle:
      preStop:
        exec:
          command: [etcdctl, member, leave{{ if not .replica }}, --if-scaled-down{{ end }}]
      {{- include "kvd.fields" (list $root (default dict $values.lifecycleHooks)) | indent 6 }}
    {{- include "kvd.set.probes" . | indent 4 }}
    {{- include "kvd.fields" (list $root (dict "args" $values.extraArgs "envFrom" $envFrom "volumeMounts" $mounts
          "resources" $placement.resources)) | indent 4 }}
  {{- with $values.sidecars }}{{ include "kvd.render" (list $root .) | nindent 2 }}{{ end }}
{{- end -}}

{{/* list NAME SOURCE: a volume in JSON. Helm merges a given source with the default one, an emptyDir. */}}
{{- define "kvd.scratchVolume" -}}
{{- merge (dict "name" (first .)) (default (last .) (omit (last .) "emptyDir")) | toJson -}}
{{- end -}}
