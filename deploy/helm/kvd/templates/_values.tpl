{{/* Turns values into YAML. */}}

{{/* list $ VALUE: the value, or a text with YAML, with its templates filled in. */}}
{{- define "kvd.render" -}}
{{- $text := last . -}}
{{- if not (kindIs "string" $text) }}{{ $text = toYaml $text }}{{ end -}}
{{- if contains "{{" $text }}{{ tpl $text (first .) }}{{ else }}{{ $text }}{{ end -}}
{{- end -}}

{{/* list $ MAP...: labels or annotations. The first map that has a key counts. */}}
{{- define "kvd.merged" -}}
{{- $all := dict -}}
{{- range rest . | compact | reverse -}}
{{- range $key, $value := include "kvd.render" (list (first $) .) | fromYaml -}}
{{- $_ := set $all $key (include "kvd.text" $value) -}}
{{- end -}}
{{- end -}}
{{- with $all }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/* list $ MAP: the fields of the map that are not empty. */}}
{{- define "kvd.fields" -}}
{{- range $key, $value := last . }}
{{- if $value }}
{{ $key }}: {{- include "kvd.render" (list (first $) $value) | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Helm reads numbers as floats, and would print 1000000 as 1e+06. */}}
{{- define "kvd.text" -}}
{{- if kindIs "float64" . }}{{ toJson . }}{{ else if not (kindIs "invalid" .) }}{{ . }}{{ end -}}
{{- end -}}

{{/* list $ IMAGE DEFAULT-TAG */}}
{{- define "kvd.image" -}}
{{- $image := index . 1 -}}
{{- with default $image.registry (first .).Values.global.imageRegistry }}{{ . }}/{{ end }}{{ $image.repository -}}
{{- if $image.digest }}@{{ $image.digest }}{{ else }}:{{ include "kvd.text" (default (last .) $image.tag) }}{{ end -}}
{{- end -}}

{{/* list $ CONTEXT: the field securityContext. */}}
{{- define "kvd.securityContext" -}}
{{- $root := first . -}}
{{- $context := omit (last .) "enabled" -}}
{{- $adapt := $root.Values.global.compatibility.openshift.adaptSecurityContext -}}
{{- if or (eq $adapt "force") (and (eq $adapt "auto") ($root.Capabilities.APIVersions.Has "security.openshift.io/v1")) -}}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" -}}
{{- end -}}
{{- if (last .).enabled }}{{ include "kvd.fields" (list $root (dict "securityContext" $context)) }}{{ end -}}
{{- end -}}

{{/* A field for a Secret with random data. Without access to the cluster each rendering has other data, and applying
them would lose the password or make the members distrust each other. Only then a list is an empty map. */}}
{{- define "kvd.keepRandom" -}}
{{- if not (lookup "apps/v1" "StatefulSet" (include "kvd.namespace" .) "") }}immutable: true{{ end -}}
{{- end -}}

{{/* Not empty if authentication is on. `enabled` is the name of `create` in Bitnami's older versions. */}}
{{- define "kvd.hasRoot" -}}
{{- with .Values.auth.rbac -}}
{{- if or .create .enabled (and (not (hasKey . "create")) (not (hasKey . "enabled")) (or .rootPassword .existingSecret)) -}}
true
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Not empty if the members write an archive. */}}
{{- define "kvd.hasBackup" -}}
{{- with .Values.backup -}}
{{- if or .enabled (and (kindIs "invalid" .enabled) (or .url .existingClaim)) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- define "kvd.passwordKey" -}}
{{- default "etcd-root-password" .Values.auth.rbac.existingSecretPasswordKey -}}
{{- end -}}

{{/* dict "root" $ "side" SIDE: where the certificate of the client or peer port comes from, in JSON. Empty without TLS.
source: auto, given, certManager or chart. secret: its Secret. cert, key, ca: paths; ca only if the member verifies. */}}
{{- define "kvd.tls" -}}
{{- $values := index .root.Values.auth .side -}}
{{- $tls := dict -}}
{{- if and $values.secureTransport $values.useAutoTLS -}}
{{- $tls = dict "source" "auto" -}}
{{- else if $values.secureTransport -}}
{{- $files := dict "cert" "tls.crt" "key" "tls.key" "ca" "" -}}
{{- $tls = dict "source" (ternary "certManager" "chart" $values.certManager.enabled)
      "secret" (printf "%s-%s-tls" (include "kvd.fullname" .root) .side) -}}
{{- if $values.existingSecret -}}
{{- $files = dict "cert" $values.certFilename "key" $values.certKeyFilename "ca" $values.caFilename -}}
{{- $tls = dict "source" "given" "secret" (include "kvd.render" (list .root $values.existingSecret)) -}}
{{- end -}}
{{- if or $values.enableAuthentication (and (eq .side "peer") (not $values.existingSecret)) -}}
{{- $_ := set $files "ca" (default "ca.crt" $files.ca) -}}
{{- end -}}
{{- range $use, $file := $files -}}
{{- if $file }}{{ $_ := set $tls $use (printf "/etc/kvd/%s-tls/%s" $.side $file) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toJson $tls -}}
{{- end -}}

{{/* dict "root" $ "name" NAME "values" VALUES: how a container reaches the archive that `backup` or
`startFromArchive` names, in JSON. url, keyFile, envFrom, volumes, mounts. */}}
{{- define "kvd.archive" -}}
{{- $archive := dict "url" .values.url "envFrom" list "volumes" list "mounts" list -}}
{{- with .values.existingClaim -}}
{{- /* A pod must not have two volumes for one claim. */ -}}
{{- $shared := and (include "kvd.hasBackup" $.root | empty | not) (eq . ($.root.Values.backup.existingClaim | toString)) -}}
{{- $volume := ternary "backup" $.name $shared -}}
{{- $_ := set $archive "url" (printf "file:///mnt/%s" $.name) -}}
{{- $_ = set $archive "volumes" (list (dict "name" $volume "persistentVolumeClaim" (dict "claimName" .))) -}}
{{- $_ = set $archive "mounts" (list (dict "name" $volume "mountPath" (printf "/mnt/%s" $.name))) -}}
{{- end -}}
{{- with .values.encryptionKeySecret -}}
{{- $volume := printf "%s-key" $.name -}}
{{- $_ := set $archive "keyFile" (printf "/etc/kvd/%s/key" $volume) -}}
{{- $_ = set $archive "volumes" (append $archive.volumes (dict "name" $volume "secret" (dict "secretName" .))) -}}
{{- $_ = set $archive "mounts" (append $archive.mounts (dict "name" $volume "mountPath" (dir $archive.keyFile))) -}}
{{- end -}}
{{- with .values.existingSecret -}}
{{- $_ := set $archive "envFrom" (list (dict "secretRef" (dict "name" .))) -}}
{{- end -}}
{{- toJson $archive -}}
{{- end -}}

{{/* Whether the pods for read replicas exist: a list in JSON, for `range`. */}}
{{- define "kvd.sets" -}}
{{- ternary (list false true) (list false) (gt (int .Values.readReplicas.replicaCount) 0) | toJson -}}
{{- end -}}
