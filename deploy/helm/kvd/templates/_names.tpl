{{/* Names, labels and addresses. A "set" is dict "root" $ "replica" BOOL: the voting members, or the read replicas. */}}

{{- define "kvd.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "kvd.fullname" -}}
{{- $name := include "kvd.name" . -}}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- default $full .Values.fullnameOverride | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* list $ SUFFIX: a name that is short enough for a StatefulSet or a CronJob. */}}
{{- define "kvd.suffixed" -}}
{{- printf "%s-%s" (include "kvd.fullname" (first .) | trunc 44 | trimSuffix "-") (last .) -}}
{{- end -}}

{{- define "kvd.namespace" -}}
{{- default .Release.Namespace .Values.namespaceOverride -}}
{{- end -}}

{{- define "kvd.serviceAccount" -}}
{{- default (ternary (include "kvd.fullname" .) "default" .Values.serviceAccount.create) .Values.serviceAccount.name -}}
{{- end -}}

{{- define "kvd.set.name" -}}
{{- ternary (include "kvd.suffixed" (list .root "replica")) (include "kvd.fullname" .root) .replica -}}
{{- end -}}

{{- define "kvd.set.service" -}}
{{- default (include "kvd.set.name" .) (ternary "" .root.Values.service.nameOverride .replica) -}}
{{- end -}}

{{- define "kvd.set.headless" -}}
{{- $name := printf "%s-headless" (include "kvd.set.name" .) | trunc 63 | trimSuffix "-" -}}
{{- default $name (ternary "" .root.Values.service.headless.nameOverride .replica) -}}
{{- end -}}

{{/* What follows the name of a Service in a host name. */}}
{{- define "kvd.zone" -}}
{{- with .Values.clusterDomain }}.{{ include "kvd.namespace" $ }}.svc.{{ . }}{{ end -}}
{{- end -}}

{{/* A set with "pod", and "side": client or peer. */}}
{{- define "kvd.set.url" -}}
{{- include "kvd.scheme" . }}://{{ .pod }}.{{ include "kvd.set.headless" . }}{{ include "kvd.zone" .root }}:
{{- index .root.Values.containerPorts .side -}}
{{- end -}}

{{- define "kvd.scheme" -}}
{{- ternary "http" "https" (not (index .root.Values.auth .side).secureTransport) -}}
{{- end -}}

{{- define "kvd.servicePort" -}}
{{- default .Values.service.ports.client .Values.service.port -}}
{{- end -}}

{{- define "kvd.dataDir" -}}
{{- printf "%s/%s" .Values.persistence.mountPath .Values.persistence.dataDirectory | clean -}}
{{- end -}}

{{/* The StatefulSet of the voting members as the API server has it, in JSON. It is empty for `helm template`. */}}
{{- define "kvd.live" -}}
{{- lookup "apps/v1" "StatefulSet" (include "kvd.namespace" .) (include "kvd.fullname" .) | toJson -}}
{{- end -}}

{{/* A selector cannot change, and Bitnami's differs between its versions. Some of those have only the name and the
instance, so other pods of the release have another name. */}}
{{- define "kvd.set.selector" -}}
{{- $name := include "kvd.name" .root -}}
{{- $labels := dict "app.kubernetes.io/instance" .root.Release.Name -}}
{{- if .replica -}}
{{- set $labels "app.kubernetes.io/name" (printf "%s-replica" (trunc 55 $name)) | toYaml -}}
{{- else -}}
{{- $labels = merge $labels (dict "app.kubernetes.io/name" $name "app.kubernetes.io/component" "etcd") -}}
{{- $live := include "kvd.live" .root | fromJson | dig "spec" "selector" "matchLabels" dict -}}
{{- if not $live -}}
{{- /* The pods may have outlived their StatefulSet. */ -}}
{{- $live = lookup "v1" "Service" (include "kvd.namespace" .root) (include "kvd.set.headless" .) | dig "spec" "selector" dict -}}
{{- end -}}
{{- coalesce $live .root.Values.selectorLabels $labels | toYaml -}}
{{- end -}}
{{- end -}}

{{/* dict "root" $ "name" NAME, and optionally "namespace", "labels" and "annotations". */}}
{{- define "kvd.metadata" -}}
{{- $root := .root -}}
{{- $own := dict "app.kubernetes.io/name" (include "kvd.name" $root) "app.kubernetes.io/instance" $root.Release.Name
      "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service
      "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
name: {{ .name | quote }}
namespace: {{ default (include "kvd.namespace" $root) .namespace | quote }}
labels: {{- include "kvd.merged" (list $root .labels $root.Values.commonLabels $own) | nindent 2 }}
{{- with include "kvd.merged" (list $root .annotations $root.Values.commonAnnotations) }}
annotations: {{- . | nindent 2 }}
{{- end }}
{{- end -}}
