{{/* Checks against what the API server has. Each gives one line for each problem. */}}

{{/* There is no StatefulSet of this name yet. */}}
{{- define "kvd.check.new" -}}
{{- $name := include "kvd.fullname" . -}}
{{- $namespace := include "kvd.namespace" . -}}
{{- if .Release.IsUpgrade }}
{{- $sets := list }}
{{- range list $namespace .Release.Namespace | uniq }}
{{- $sets = concat $sets (lookup "apps/v1" "StatefulSet" . "" | dig "items" list) }}
{{- end }}
{{- range $sets }}
{{- $ours := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- $labels := values (omit (dig "spec" "selector" "matchLabels" dict .) "app.kubernetes.io/instance") }}
{{- if and $ours (or (has "etcd" $labels) (has "kvd" $labels)) }}
The release has the StatefulSet {{ .metadata.name }}, and these values would put the empty cluster {{ $name }} in its place. Keep nameOverride, fullnameOverride and namespaceOverride. After Bitnami's chart, pass bitnami-values.yaml.
{{- end }}
{{- end }}
{{- end }}
{{- $claim := printf "data-%s-0" $name }}
{{- $restores := or .Values.startFromSnapshot.enabled .Values.startFromArchive.enabled }}
{{- if and $restores .Values.persistence.enabled (lookup "v1" "PersistentVolumeClaim" $namespace $claim) }}
The claim {{ $claim }} exists, and a restore never replaces data. Turn the restore off to keep them. To give them up, delete the claims of all members.
{{- end }}
{{- if and .Values.founderCount (gt (int .Values.founderCount) (int .Values.replicaCount)) }}
{{- if not (lookup "v1" "PersistentVolumeClaim" $namespace $claim) }}
founderCount: a new cluster would wait for pods that replicaCount does not create. Remove the value.
{{- end }}
{{- end }}
{{- end -}}

{{/* dict "root" $ "live" STATEFULSET: what the data of the members depend on. */}}
{{- define "kvd.check.identity" -}}
{{- $values := .root.Values -}}
{{- $pod := .live.spec.template.spec -}}
{{- $has := dict -}}
{{- range (first $pod.containers).env }}{{ $_ := set $has .name (default "" .value) }}{{ end -}}
{{- $wants := include "kvd.set.settings" (dict "root" .root "replica" false) | fromYaml -}}
{{- range $variable, $advice := dict
      "ETCD_INITIAL_ADVERTISE_PEER_URLS" "auth.peer.secureTransport, containerPorts.peer, clusterDomain and service.headless.nameOverride"
      "ETCD_DATA_DIR" "persistence.mountPath and persistence.dataDirectory" }}
{{- if and (index $has $variable) (ne (index $has $variable) (index $wants $variable)) }}
{{ $variable }} would change from {{ index $has $variable }} to {{ index $wants $variable }}, and the members would not find each other or their data. Keep {{ $advice }}. After Bitnami's chart, pass bitnami-values.yaml.
{{- end }}
{{- end }}
{{- $hadRoot := or (hasKey $has "ETCDCTL_PASSWORD") (hasKey $has "ETCD_ROOT_PASSWORD") (hasKey $has "ETCD_ROOT_PASSWORD_FILE") }}
{{- $saysNo := or (hasKey $values.auth.rbac "create") (hasKey $values.auth.rbac "enabled") }}
{{- if and $hadRoot (not (include "kvd.hasRoot" .root)) (not $saysNo) }}
auth.rbac: the cluster has a root password, without which no member can leave. Keep the values. Or run `kvctl auth disable`, and set auth.rbac.create to false.
{{- end }}
{{- if and (not $hadRoot) (hasKey $has "ALLOW_NONE_AUTHENTICATION") (include "kvd.hasRoot" .root) }}
auth.rbac.create: Bitnami's release has no root password, so the switch to this chart would lock its clients out. Set the value to false.
{{- end }}
{{- if and (hasKey $has "ETCD_ROOT_PASSWORD_FILE") (include "kvd.hasRoot" .root) }}
{{- $name := include "kvd.render" (list .root (default (include "kvd.fullname" .root) $values.auth.rbac.existingSecret)) }}
{{- if lookup "v1" "Secret" (include "kvd.namespace" .root) $name | dig "data" (include "kvd.passwordKey" .root) "" | b64dec | hasSuffix "\n" }}
auth.rbac: the password in the Secret {{ $name }} has a line end. Bitnami's image drops it, but for kvd it is a part of the password, so members could neither join nor leave. Remove it from the Secret, and from auth.rbac.rootPassword.
{{- end }}
{{- end }}
{{- if and (hasKey $has "ALLOW_NONE_AUTHENTICATION") (not .live.spec.volumeClaimTemplates) }}
persistence.enabled: Bitnami's release has no volumes, so kvd would find no data to convert. Restore a backup into a new release.
{{- end }}
{{- $restored := false }}
{{- range $pod.initContainers }}{{ $restored = or $restored (eq .name "restore") }}{{ end }}
{{- if and (or $values.startFromSnapshot.enabled $values.startFromArchive.enabled) (not $restored) }}
startFromSnapshot, startFromArchive: the cluster exists, and a restore never replaces data. Turn the restore off, or install a new release.
{{- end }}
{{- end -}}

{{/* list $ POD-SPEC: the settings of its member from all sources, in JSON. Each is a variable ETCD_..., with its value. */}}
{{- define "kvd.settingsOfPod" -}}
{{- $namespace := include "kvd.namespace" (first .) -}}
{{- $container := first (last .).containers -}}
{{- $all := dict -}}
{{- range $source := $container.envFrom -}}
{{- range $field, $kind := dict "configMapRef" "ConfigMap" "secretRef" "Secret" -}}
{{- with index $source $field }}{{ $all = merge $all (lookup "v1" $kind $namespace .name | dig "data" dict) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range $container.env }}{{ $_ := set $all .name (default (ternary "given" "" (hasKey . "valueFrom")) .value) }}{{ end -}}
{{- range $container.args -}}
{{- $_ := set $all (splitList "=" . | first | trimAll "-" | replace "-" "_" | upper | printf "ETCD_%s") (ternary "" "given" (hasSuffix "=" .)) -}}
{{- end -}}
{{- range $name, $value := deepCopy $all }}{{ $_ := set (unset $all $name) (regexReplaceAll "^KVD_" $name "ETCD_") $value }}{{ end -}}
{{- toJson $all -}}
{{- end -}}

{{/* dict "root" $ "live" STATEFULSET: an upgrade with any --set or --values forgets all earlier values, unless it is told
to reuse them. So a protection ends only if a value says so. */}}
{{- define "kvd.check.protection" -}}
{{- $values := .root.Values -}}
{{- $client := $values.auth.client -}}
{{- $namespace := include "kvd.namespace" .root -}}
{{- $voters := dict "root" .root "replica" false -}}
{{- $has := include "kvd.settingsOfPod" (list .root .live.spec.template.spec) | fromJson -}}
{{- $wants := include "kvd.settingsOfPod" (list .root (include "kvd.set.pod" $voters | fromYaml)) | fromJson -}}
{{- $lost := dict -}}
{{- range $name, $value := $has }}{{ if and $value (not (hasKey $wants $name)) }}{{ $_ := set $lost $name true }}{{ end }}{{ end -}}
{{- $keep := "Pass --reset-then-reuse-values to keep the values of the release" -}}
{{- if and $lost.ETCD_BACKUP_TO (kindIs "invalid" $values.backup.enabled) }}
backup: the members would stop writing their archive. {{ $keep }}, or set backup.enabled to false.
{{- end }}
{{- if and $lost.ETCD_BACKUP_ENCRYPTION_KEY_FILE $wants.ETCD_BACKUP_TO (kindIs "invalid" $values.backup.encryptionKeySecret) }}
backup: the members would lose the key of their archive. {{ $keep }}, or set backup.encryptionKeySecret to "".
{{- end }}
{{- if kindIs "invalid" $client.enableAuthentication }}
{{- if and $lost.ETCD_TRUSTED_CA_FILE (ne (toString $client.secureTransport) "false") }}
auth.client: clients would no longer need a certificate. {{ $keep }}, or set auth.client.enableAuthentication to false, and auth.client.secureTransport to true so that the port keeps TLS.
{{- else if and (or $lost.ETCD_CERT_FILE $lost.ETCD_AUTO_TLS) (kindIs "invalid" $client.secureTransport) }}
auth.client: the client port would lose TLS. {{ $keep }}, or set auth.client.secureTransport to false.
{{- end }}
{{- end }}
{{- range keys $lost | sortAlpha }}
{{- if regexMatch "^ETCD_(.*_ALLOWED_(CN|HOSTNAME)|.*_CRL_FILE|AUDIT_LOG|CIPHER_SUITES|TLS_MIN_VERSION|HOST_WHITELIST)$" . }}
extraArgs, extraEnvVars: the members would lose {{ . }}. {{ $keep }}, or give it an empty value in extraEnvVars.
{{- end }}
{{- end }}
{{- if and $values.networkPolicy.enabled (kindIs "invalid" $values.networkPolicy.allowExternal) }}
{{- with lookup "networking.k8s.io/v1" "NetworkPolicy" $namespace (include "kvd.set.name" $voters) }}
{{- $open := list }}
{{- range .spec.ingress }}{{ if not .from }}{{ range .ports }}{{ $open = append $open (int .port) }}{{ end }}{{ end }}{{ end }}
{{- $port := $values.containerPorts.client }}
{{- range (first $.live.spec.template.spec.containers).ports }}{{ if eq (toString .name) "client" }}{{ $port = .containerPort }}{{ end }}{{ end }}
{{- if not (has (int $port) $open) }}
networkPolicy: every pod would reach the client port. {{ $keep }}, or set networkPolicy.allowExternal to true.
{{- end }}
{{- end }}
{{- end }}
{{- if and $values.service.enabled (eq $values.service.type "LoadBalancer") (kindIs "invalid" $values.service.loadBalancerSourceRanges) }}
{{- if lookup "v1" "Service" $namespace (include "kvd.set.service" $voters) | dig "spec" "loadBalancerSourceRanges" list }}
service: every address would reach the load balancer. {{ $keep }}, or set service.loadBalancerSourceRanges to [].
{{- end }}
{{- end }}
{{- end -}}

{{/* dict "root" $ "live" STATEFULSET: whether the cluster keeps its quorum. */}}
{{- define "kvd.check.members" -}}
{{- $name := include "kvd.fullname" .root -}}
{{- $namespace := include "kvd.namespace" .root -}}
{{- $has := int .live.spec.replicas -}}
{{- $wants := int .root.Values.replicaCount -}}
{{- $members := lookup "v1" "ConfigMap" $namespace (printf "%s-members" $name) -}}
{{- $voters := dig "metadata" "annotations" "kvd/voters" "0" $members | int -}}
{{- $list := dig "data" "initial-cluster" "" $members -}}
{{- $listed := splitList "," $list | compact | len -}}
{{- if and (eq $has 0) (gt $wants 0) (lt $wants $voters) }}
replicaCount: the stopped cluster has {{ $voters }} members, and only running members can leave. Start it with {{ $voters }} first.
{{- end }}
{{- if and (eq $has 1) (gt $wants 1) (le $listed 1) }}
replicaCount: a single member admits others only after a restart. Upgrade with replicaCount=1 and founderCount={{ $wants }} first, and keep founderCount when you raise replicaCount.
{{- else if and (not $list) (gt $has 0) (ne $has $wants) }}
replicaCount: the StatefulSet has {{ $has }} pods, and only members of kvd join and leave by themselves. Switch to this chart with replicaCount={{ $has }}, and scale afterwards.
{{- end }}
{{- $hooks := toJson .live.spec.template.spec.containers }}
{{- if not $list }}
{{- range until $has }}
{{- $hooks = lookup "v1" "Pod" $namespace (printf "%s-%d" $name .) | dig "spec" "containers" list | toJson | print $hooks }}
{{- end }}
{{- end }}
{{- if contains "prestop.sh" $hooks }}
Bitnami's pods remove their member when they stop, and a member of kvd cannot join members of etcd by itself. Upgrade with Bitnami's chart and removeMemberOnContainerTermination=false first, and wait for the rollout.
{{- end }}
{{- end -}}
