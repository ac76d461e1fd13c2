{{- /* An upgrade keeps what an earlier revision has generated. */}}
{{- $name := include "kvd.fullname" . }}
{{- $namespace := include "kvd.namespace" . }}
{{- $rbac := .Values.auth.rbac }}
{{- if and (include "kvd.hasRoot" .) (not $rbac.existingSecret) }}
{{- $key := include "kvd.passwordKey" . }}
{{- $kept := lookup "v1" "Secret" $namespace $name | dig "data" $key "" }}
{{- $given := include "kvd.text" $rbac.rootPassword | b64enc }}
{{- if and .Values.upgradeChecks (not $given) (include "kvd.keepRandom" .) (hasPrefix "/bitnami" .Values.persistence.mountPath) }}
{{- fail "auth.rbac: the chart cannot read the cluster, and a random password would replace that of Bitnami's release. Give the present one in auth.rbac.rootPassword or auth.rbac.existingSecret" }}
{{- end }}
{{- if and .Values.upgradeChecks $kept $given (ne $kept $given) }}
{{- fail (printf "auth.rbac.rootPassword differs from the password in the Secret %s, and the chart changes no password in the cluster. Run `kvctl user passwd root` and change that Secret first. For a new cluster, delete the Secret" $name) }}
{{- end }}
---
apiVersion: v1
kind: Secret
{{- /* The volumes outlive the release, and so must the password of their data. */}}
metadata: {{- include "kvd.metadata" (dict "root" . "name" $name "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: Opaque
{{ if not $given }}{{ include "kvd.keepRandom" . }}{{ end }}
data:
  {{ quote $key }}: {{ coalesce $given $kept (randAlphaNum 32 | b64enc) | quote }}
{{- end }}

{{- with .Values.auth.token }}
{{- if and .enabled (eq .type "jwt") (not .privateKey.existingSecret) }}
{{- $secret := printf "%s-jwt-token" $name }}
{{- $key := lookup "v1" "Secret" $namespace $secret | dig "data" .privateKey.filename "" }}
{{- /* genCA makes a key of 2,048 bits. genPrivateKey takes seconds. */}}
{{- if not $key }}{{ $key = (genCA "token" 1).Key | b64enc }}{{ end }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "kvd.metadata" (dict "root" $ "name" $secret) | nindent 2 }}
type: Opaque
{{ include "kvd.keepRandom" $ }}
data:
  {{ .privateKey.filename }}: {{ $key | quote }}
{{- end }}
{{- end }}
