{{- $name := include "kvd.fullname" . }}
{{- $namespace := include "kvd.namespace" . }}
{{- range $side := list "client" "peer" }}
{{- $values := index $.Values.auth $side }}
{{- $tls := include "kvd.tls" (dict "root" $ "side" $side) | fromJson }}

{{- /* Wildcards, and the replicas from the beginning, so that scaling needs no new certificate. */}}
{{- $hosts := list }}
{{- range list false true }}
{{- $set := dict "root" $ "replica" . }}
{{- $services := list (printf "*.%s" (include "kvd.set.headless" $set)) }}
{{- if eq $side "client" }}
{{- $services = concat $services (list (include "kvd.set.headless" $set) (include "kvd.set.service" $set)) }}
{{- end }}
{{- range $services }}
{{- $hosts = append $hosts (printf "%s%s" . (include "kvd.zone" $)) }}
{{- if eq $side "client" }}
{{- $hosts = concat $hosts (list . (printf "%s.%s" . $namespace) (printf "%s.%s.svc" . $namespace)) }}
{{- end }}
{{- end }}
{{- end }}
{{- $hosts = concat $hosts (ternary (list "localhost") list (eq $side "client")) (default list $values.extraDnsNames) | uniq }}

{{- if eq (toString $tls.source) "certManager" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "kvd.metadata" (dict "root" $ "name" $tls.secret) | nindent 2 }}
spec:
  secretName: {{ $tls.secret }}
  commonName: {{ $name }}
  dnsNames: {{- toYaml $hosts | nindent 4 }}
  usages: [digital signature, key encipherment, server auth, client auth]
  {{- include "kvd.fields" (list $ (omit $values.certManager "enabled")) | indent 2 }}
{{- else if eq (toString $tls.source) "chart" }}
{{- /* The CA stays in a Secret that no pod mounts, so that other names need no other CA. */}}
{{- $caName := printf "%s-%s-ca" $name $side }}
{{- $keptCa := lookup "v1" "Secret" $namespace $caName | dig "data" dict }}
{{- $ca := "" }}
{{- if $keptCa }}
{{- $ca = buildCustomCert (index $keptCa "tls.crt") (index $keptCa "tls.key") }}
{{- else }}
{{- $ca = genCA (trunc 64 $caName) 3650 }}
{{- end }}
{{- $made := dict "kvd/issued-for" (print $ca.Cert $hosts | sha256sum) }}
{{- $kept := lookup "v1" "Secret" $namespace $tls.secret }}
{{- $data := $kept.data }}
{{- if ne (dig "metadata" "annotations" "kvd/issued-for" "" $kept) (index $made "kvd/issued-for") }}
{{- $certificate := genSignedCert $name list $hosts 3650 $ca }}
{{- $data = dict "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
---
apiVersion: v1
kind: Secret
{{- /* Clients trust it beyond a restore, which uninstalls the release. */}}
metadata: {{- include "kvd.metadata" (dict "root" $ "name" $caName "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: kubernetes.io/tls
{{ include "kvd.keepRandom" $ }}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "kvd.metadata" (dict "root" $ "name" $tls.secret "annotations" $made) | nindent 2 }}
type: kubernetes.io/tls
{{ include "kvd.keepRandom" $ }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
