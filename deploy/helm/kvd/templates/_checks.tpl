{{/* Each check gives one line for each problem. */}}

{{/* Values of Bitnami's chart that this one cannot honour. */}}
{{- define "kvd.check.bitnami" -}}
{{- with .Values }}
{{- if regexMatch "^(.*/)?(bitnami[a-z]*|milvusdb|coreos|etcd-development)/etcd$" .image.repository }}
image.repository: {{ .image.repository }} is an image of etcd. Set image.registry, image.repository and image.tag to your image of kvd.
{{- end }}
{{- if regexMatch "-debian-[0-9]+-r[0-9]+$" (toString .image.tag) }}
image.tag: {{ .image.tag }} is a tag of Bitnami's image. Set that of your image of kvd.
{{- end }}
{{- if or .command .args }}
command, args: the image has no shell and no scripts. Pass flags in extraArgs.
{{- end }}
{{- if or .configuration .existingConfigmap }}
configuration, existingConfigmap: a file would replace the settings of each member. Move its settings to extraArgs or extraEnvVars.
{{- end }}
{{- if (.diagnosticMode).enabled }}
diagnosticMode.enabled: the image has no shell. Use `kubectl debug`.
{{- end }}
{{- if (.disasterRecovery).enabled }}
disasterRecovery.enabled: the chart never replaces the data of a member by a backup. Use backup, and startFromArchive for a restore.
{{- end }}
{{- if (.defrag).enabled }}
defrag.enabled: kvd frees disk space by itself. Remove the value.
{{- end }}
{{- if has .resourcesPreset (list "nano" "micro" "small" "medium" "large" "xlarge" "2xlarge") }}
resourcesPreset: the chart has no presets. Set resources, and set this value to none.
{{- end }}
{{- if eq (toString .podManagementPolicy) "OrderedReady" }}
podManagementPolicy: the initial members wait for one another, which needs Parallel. Remove the value. If the StatefulSet exists, delete it with --cascade=orphan first.
{{- end }}
{{- if eq (toString .automountServiceAccountToken) "false" }}
automountServiceAccountToken: a pod that stops reads its StatefulSet, to leave the cluster after a scale-down. The token permits nothing else. Remove the value.
{{- end }}
{{- if (.lifecycleHooks).preStop }}
lifecycleHooks.preStop: with the chart's own hook a member leaves after a scale-down. Remove the value.
{{- end }}
{{- if or .service.nodePorts.peer .service.nodePorts.peerPort .service.nodePorts.metrics }}
service.nodePorts: the Service has only the client port. Add others with service.extraPorts.
{{- end }}
{{- if or (eq (toString .metrics.podMonitor.scheme) "https") .metrics.podMonitor.tlsConfig }}
metrics.podMonitor.scheme, tlsConfig: the metrics have a port of their own, without TLS. Remove the values.
{{- end }}
{{- if and .auth.rbac.create (eq (toString .auth.rbac.enabled) "false") }}
auth.rbac.enabled is false, and auth.rbac.create is true. Set auth.rbac.create to whether the cluster has authentication, and remove the other.
{{- end }}
{{- if and (eq (toString .auth.rbac.allowNoneAuthentication) "false") (not (include "kvd.hasRoot" $)) }}
auth.rbac.allowNoneAuthentication is false, but authentication is off. Set auth.rbac.create.
{{- end }}
{{- end }}
{{- end -}}

{{/* Settings that the chart makes itself, or that only Bitnami's scripts read. */}}
{{- define "kvd.check.settings" -}}
{{- $join := ternary "" "|JOIN_(USER|PASSWORD)" (empty (include "kvd.hasRoot" .)) -}}
{{- $own := printf "^(ETCD|KVD)_(NAME|DATA_DIR|CONFIG_FILE|READ_REPLICA|FORCE_NEW_CLUSTER|INITIAL_CLUSTER(_STATE|_TOKEN)?|INITIAL_ADVERTISE_PEER_URLS|DISCOVERY.*%s)$" $join -}}
{{- $scripts := "^ETCD_(CFG_.*|ROOT_PASSWORD(_FILE)?|START_FROM_SNAPSHOT|DISASTER_RECOVERY)$" -}}
{{- $client := printf "^(ETCD|KV)CTL_(ENDPOINTS|DISCOVERY_SRV%s)$" (ternary "" "|USER|PASSWORD" (empty (include "kvd.hasRoot" .))) -}}
{{- range include "kvd.extraEnv" . | fromJsonArray }}
{{- if regexMatch $own .name }}
extraEnvVars: {{ .name }} decides how a member starts, which is the chart's task. Remove it.
{{- else if regexMatch $client .name }}
extraEnvVars: the chart sets {{ .name }} for the probe and the hook, which must reach the pod's own member. Remove it.
{{- else if regexMatch $scripts .name }}
extraEnvVars: only Bitnami's scripts read {{ .name }}. Use kvd's variable ETCD_NAME_OF_THE_FLAG, or the chart's value.
{{- end }}
{{- end }}
{{- $settings := include "kvd.set.settings" (dict "root" . "replica" false) | fromYaml }}
{{- range .Values.extraArgs }}
{{- $variable := splitList "=" . | first | trimAll "-" | replace "-" "_" | upper | printf "ETCD_%s" }}
{{- if regexMatch $own $variable }}
extraArgs: {{ . }} decides how a member starts, which is the chart's task. Remove it.
{{- else if index $settings $variable }}
extraArgs: the chart sets {{ $variable }}, and kvd refuses the flag {{ . }} beside it. Set that variable in extraEnvVars.
{{- end }}
{{- end }}
{{- end -}}

{{/* Values that contradict each other, or lack another one. */}}
{{- define "kvd.check.values" -}}
{{- if gt (len (include "kvd.fullname" .)) 52 }}
The name {{ include "kvd.fullname" . }} has more than 52 characters, so its StatefulSet could create no pod. Set fullnameOverride.
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" (include "kvd.fullname" .)) }}
The name {{ include "kvd.fullname" . }} is no host name: it needs a letter first, and then only a-z, 0-9 and "-". Set fullnameOverride.
{{- end }}
{{- if .Values.preferLastPodAsLeader }}
{{- if semverCompare "<1.28.0-0" .Capabilities.KubeVersion.Version }}
preferLastPodAsLeader: pods have a label with their number only since Kubernetes 1.28.
{{- end }}
{{- if regexMatch "_LEADER_PRIORITY\"|-leader-priority[=\"]" (list .Values.extraArgs (include "kvd.extraEnv" . | fromJsonArray) | toJson) }}
preferLastPodAsLeader: extraArgs or extraEnvVars set a leader priority too. Keep one.
{{- end }}
{{- end }}
{{- with .Values }}
{{- range $side, $tls := pick .auth "client" "peer" }}
{{- $misplaced := index $.Values $side }}
{{- if and (kindIs "map" $misplaced) $misplaced.secureTransport (not $tls.secureTransport) }}
{{ $side }}.secureTransport has no effect, so the port would have no TLS. Set auth.{{ $side }}.secureTransport.
{{- end }}
{{- $sources := list $tls.useAutoTLS $tls.existingSecret $tls.certManager.enabled | compact }}
{{- if and $tls.secureTransport (gt (len $sources) 1) }}
auth.{{ $side }}: set only one of useAutoTLS, existingSecret and certManager.enabled.
{{- end }}
{{- if and (not $tls.secureTransport) (or $tls.existingSecret $tls.certManager.enabled (and (eq $side "client") $tls.enableAuthentication)) }}
auth.{{ $side }}: certificates need secureTransport. Set it, or remove the other values.
{{- end }}
{{- if and $tls.secureTransport $tls.useAutoTLS $tls.enableAuthentication }}
auth.{{ $side }}: the certificates of useAutoTLS authenticate nobody. Set enableAuthentication to false.
{{- end }}
{{- if and $tls.certManager.enabled (not $tls.certManager.issuerRef.name) }}
auth.{{ $side }}.certManager.issuerRef.name is missing.
{{- end }}
{{- end }}
{{- with .auth.token }}
{{- if and .enabled (eq .type "jwt") (not .privateKey.existingSecret) (not (regexMatch "^[RP]S" .signMethod)) }}
auth.token.signMethod: the chart generates only RSA keys. For {{ .signMethod }}, set auth.token.privateKey.existingSecret.
{{- end }}
{{- end }}
{{- range $name, $archive := pick . "backup" "startFromArchive" }}
{{- $isOn := ternary (include "kvd.hasBackup" $) $archive.enabled (eq $name "backup") }}
{{- if and $isOn (eq (empty $archive.url) (empty $archive.existingClaim)) }}
{{ $name }}: set either url or existingClaim.
{{- end }}
{{- end }}
{{- range $name, $source := pick . "startFromArchive" "startFromSnapshot" }}
{{- if and (kindIs "invalid" $source.enabled) (or $source.url $source.existingClaim) }}
{{ $name }} names a backup, but a new cluster would start empty. Set {{ $name }}.enabled to true, or to false.
{{- end }}
{{- end }}
{{- $hasLogin := or (include "kvd.hasRoot" $) (include "kvd.tls" (dict "root" $ "side" "client") | fromJson).ca }}
{{- $isPublic := or (has .service.type (list "LoadBalancer" "NodePort")) .service.externalIPs }}
{{- if and .service.enabled $isPublic (not $hasLogin) (not .auth.rbac.allowNoneAuthentication) }}
service: type or externalIPs would let everybody outside Kubernetes read and write all keys. Set auth.rbac.create, or auth.client.enableAuthentication with secureTransport. If a firewall protects the address, set auth.rbac.allowNoneAuthentication to true.
{{- end }}
{{- with .startFromSnapshot }}
{{- if and .enabled (not (and .existingClaim .snapshotFilename)) }}
startFromSnapshot: set existingClaim and snapshotFilename.
{{- end }}
{{- end }}
{{- if and .startFromSnapshot.enabled .startFromArchive.enabled }}
Enable only one of startFromSnapshot and startFromArchive.
{{- end }}
{{- if and .startFromArchive.toTime .startFromArchive.toRevision }}
startFromArchive: set only one of toTime and toRevision.
{{- end }}
{{- if and (include "kvd.hasRoot" $) (or .customStartupProbe (not .startupProbe.enabled)) }}
startupProbe: with a root password, the chart's own probe turns authentication on. Enable it, and remove customStartupProbe.
{{- end }}
{{- if and .volumePermissions.enabled (not .volumePermissions.image.repository) }}
volumePermissions.image.repository: name an image that has chown. kvd's has none.
{{- end }}
{{- if and (not .persistence.enabled) (eq (int .replicaCount) 2) }}
persistence.enabled: two members without volumes lose their quorum when one pod restarts. Run one or three.
{{- end }}
{{- with .persistentVolumeClaimRetentionPolicy }}
{{- if and .enabled (eq .whenScaled "Delete") (not $.Values.replicaCount) }}
replicaCount: with persistentVolumeClaimRetentionPolicy.whenScaled=Delete, 0 would delete all data. Set whenScaled to Retain.
{{- end }}
{{- end }}
{{- if and .readReplicas.replicaCount (not .replicaCount) }}
readReplicas.replicaCount: replicas need voting members to leave the cluster. Set it to 0 first, and then replicaCount.
{{- end }}
{{- if and .metrics.serviceMonitor.enabled .metrics.podMonitor.enabled }}
metrics: serviceMonitor and podMonitor would scrape each member twice. Enable one.
{{- end }}
{{- if lt (values .containerPorts | uniq | len) 3 }}
containerPorts: client, peer and metrics must differ.
{{- end }}
{{- end }}
{{- end -}}
