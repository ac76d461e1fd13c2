{{/* The variables of a member. They are no flags, so that extraEnvVars can replace them. */}}

{{/* dict "root" $ "side" SIDE: the TLS settings of a port, as a map. */}}
{{- define "kvd.tlsSettings" -}}
{{- $tls := include "kvd.tls" . | fromJson -}}
{{- $prefix := ternary "ETCD_PEER" "ETCD" (eq .side "peer") -}}
{{- if eq ($tls.source | toString) "auto" }}
{{ $prefix }}_AUTO_TLS: true
{{- else if $tls }}
{{ $prefix }}_CERT_FILE: {{ $tls.cert | quote }}
{{ $prefix }}_KEY_FILE: {{ $tls.key | quote }}
{{ $prefix }}_TRUSTED_CA_FILE: {{ $tls.ca | quote }}
{{ $prefix }}_CLIENT_CERT_AUTH: {{ default false (index .root.Values.auth .side).enableAuthentication }}
{{- if and (eq .side "peer") (eq $tls.source "chart") }}
{{- /* The CA has signed only this certificate. A reverse lookup would prove no more, and fails for a new pod. */}}
ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: true
{{- end }}
{{- end }}
{{- end -}}

{{/* A set: for kvctl in the hook, in the probe and with `kubectl exec`, as a map. */}}
{{- define "kvd.kvctlSettings" -}}
{{- $side := dict "root" .root "side" "client" -}}
{{- $tls := include "kvd.tls" $side | fromJson -}}
{{- $port := .root.Values.containerPorts.client -}}
{{- /* The hook of a replica removes the member at the endpoint, so extraEnvVarsCM must not name another one. */}}
{{- if or $tls .replica (ne (int $port) 2379) }}
ETCDCTL_ENDPOINTS: {{ include "kvd.scheme" $side }}://127.0.0.1:{{ $port }}
{{- end }}
{{- if $tls }}
{{- /* A certificate need not be for the loopback address. */}}
ETCDCTL_INSECURE_SKIP_TLS_VERIFY: true
{{- end }}
{{- if $tls.ca }}
ETCDCTL_CERT: {{ $tls.cert | quote }}
ETCDCTL_KEY: {{ $tls.key | quote }}
{{- end }}
{{- if include "kvd.hasRoot" .root }}
ETCDCTL_USER: root
{{- end }}
{{- end -}}

{{/* A set: all settings with a plain value, as a map. Empty ones are left out later. */}}
{{- define "kvd.set.settings" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $client := merge (dict "side" "client" "pod" "$(MY_POD_NAME)") . -}}
{{- $peer := merge (dict "side" "peer" "pod" "$(MY_POD_NAME)") . -}}
ETCD_NAME: $(MY_POD_NAME)
ETCD_DATA_DIR: {{ include "kvd.dataDir" $root | quote }}
ETCD_LISTEN_CLIENT_URLS: {{ include "kvd.scheme" $client }}://0.0.0.0:{{ $values.containerPorts.client }}
ETCD_LISTEN_PEER_URLS: {{ include "kvd.scheme" $peer }}://0.0.0.0:{{ $values.containerPorts.peer }}
ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:{{ $values.containerPorts.metrics }}
ETCD_ADVERTISE_CLIENT_URLS: {{ include "kvd.set.url" $client }}
ETCD_INITIAL_ADVERTISE_PEER_URLS: {{ include "kvd.set.url" $peer }}
ETCD_INITIAL_CLUSTER_STATE: auto
ETCD_INITIAL_CLUSTER_TOKEN: {{ $values.initialClusterToken | quote }}
ETCD_READ_REPLICA: {{ .replica }}
ETCD_LOG_LEVEL: {{ ternary "debug" $values.logLevel $values.image.debug | quote }}
ETCD_AUTO_COMPACTION_MODE: {{ $values.autoCompactionMode | quote }}
ETCD_AUTO_COMPACTION_RETENTION: {{ include "kvd.text" $values.autoCompactionRetention | quote }}
{{- with $values.auth.token }}
{{- if and .enabled (eq .type "jwt") }}
ETCD_AUTH_TOKEN: jwt,priv-key=/etc/kvd/token/{{ .privateKey.filename }},sign-method={{ .signMethod }},ttl={{ .ttl }}
{{- end }}
{{- end }}
{{- if and (include "kvd.hasBackup" $root) (not .replica) }}
{{- $archive := include "kvd.archive" (dict "root" $root "name" "backup" "values" $values.backup) | fromJson }}
ETCD_BACKUP_TO: {{ $archive.url | quote }}
ETCD_BACKUP_ENCRYPTION_KEY_FILE: {{ $archive.keyFile | quote }}
ETCD_BACKUP_SYNC_INTERVAL: {{ $values.backup.syncInterval | quote }}
ETCD_BACKUP_BASE_INTERVAL: {{ $values.backup.baseInterval | quote }}
ETCD_BACKUP_RETENTION: {{ include "kvd.text" $values.backup.retention | quote }}
{{- end }}
{{- include "kvd.tlsSettings" $client }}
{{- include "kvd.tlsSettings" $peer }}
{{- include "kvd.kvctlSettings" . }}
{{- end -}}

{{/* The variables that say who a member is. The list is in a ConfigMap, so that scaling restarts no pod. */}}
{{- define "kvd.identityEnv" -}}
- name: MY_POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: MY_POD_IP
  valueFrom:
    fieldRef:
      fieldPath: status.podIP
- name: ETCD_INITIAL_CLUSTER
  valueFrom:
    configMapKeyRef:
      name: {{ include "kvd.fullname" . }}-members
      key: initial-cluster
{{- end -}}

{{/* extraEnvVars in JSON, with each value as a text. */}}
{{- define "kvd.extraEnv" -}}
{{- $variables := include "kvd.render" (list . (default list .Values.extraEnvVars)) | fromYamlArray -}}
{{- range $variables -}}
{{- if hasKey . "value" }}{{ $_ := set . "value" (include "kvd.text" .value) }}{{ end -}}
{{- end -}}
{{- toJson $variables -}}
{{- end -}}

{{/* extraEnvVarsCM and extraEnvVarsSecret, as a list in JSON. */}}
{{- define "kvd.extraEnvFrom" -}}
{{- $sources := list -}}
{{- range $kind, $name := dict "configMapRef" .Values.extraEnvVarsCM "secretRef" .Values.extraEnvVarsSecret -}}
{{- if $name }}{{ $sources = append $sources (dict $kind (dict "name" (include "kvd.render" (list $ $name)))) }}{{ end -}}
{{- end -}}
{{- toJson $sources -}}
{{- end -}}

{{/* A set: the list `env` of its container. */}}
{{- define "kvd.set.env" -}}
{{- $settings := include "kvd.set.settings" . | fromYaml -}}
{{- with $settings.Error }}{{ fail (printf "a value cannot be a setting of kvd: %s" .) }}{{ end -}}
{{- $extra := include "kvd.extraEnv" .root | fromJsonArray -}}
{{- range $extra }}{{ $_ := unset $settings (regexReplaceAll "^KVD_" .name "ETCD_") }}{{ end -}}
{{ include "kvd.identityEnv" .root }}
{{- range $name, $value := $settings }}
{{- if $value }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}
{{- if and .root.Values.preferLastPodAsLeader (not .replica) }}
- name: ETCD_LEADER_PRIORITY
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end }}
{{- if include "kvd.hasRoot" .root }}
{{- range list "ETCDCTL_PASSWORD" "ETCD_JOIN_PASSWORD" }}
- name: {{ . }}
  valueFrom:
    secretKeyRef:
      name: {{ include "kvd.render" (list $.root (default (include "kvd.fullname" $.root) $.root.Values.auth.rbac.existingSecret)) | quote }}
      key: {{ include "kvd.passwordKey" $.root | quote }}
{{- end }}
{{- end }}
{{- with $extra }}
{{ toYaml . }}
{{- end }}
{{- end -}}
