{{- $policy := .Values.networkPolicy }}
{{- $ports := .Values.containerPorts }}
{{- /* Always with the replicas: those of a deleted StatefulSet still have to leave. */}}
{{- $members := list }}
{{- range list false true }}
{{- $selector := include "kvd.set.selector" (dict "root" $ "replica" .) | fromYaml }}
{{- $members = append $members (dict "podSelector" (dict "matchLabels" $selector)) }}
{{- end }}
{{- range $replica := include "kvd.sets" . | fromJsonArray }}
{{- if $policy.enabled }}
{{- $set := dict "root" $ "replica" $replica }}
---
# A program that reaches the peer port may be able to join the cluster, so only members may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "kvd.metadata" (dict "root" $ "name" (include "kvd.set.name" $set)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "kvd.set.selector" $set | nindent 6 }}
  policyTypes: [Ingress{{ if not $policy.allowExternalEgress }}, Egress{{ end }}]
  ingress:
    - ports: [{port: {{ $ports.peer }}}, {port: {{ $ports.client }}}]
      from: {{- toYaml $members | nindent 8 }}
    - ports: [{port: {{ $ports.metrics }}}]
    - ports: [{port: {{ $ports.client }}}]
      {{- if eq (toString $policy.allowExternal) "false" }}
      from:
        - podSelector:
            matchLabels:
              {{ include "kvd.fullname" $ }}-client: "true"
        {{- with $policy.ingressNSMatchLabels }}
        - namespaceSelector:
            matchLabels: {{- include "kvd.merged" (list $ .) | nindent 14 }}
          {{- with $policy.ingressNSPodMatchLabels }}
          podSelector:
            matchLabels: {{- include "kvd.merged" (list $ .) | nindent 14 }}
          {{- end }}
        {{- end }}
      {{- end }}
    {{- with $policy.extraIngress }}{{ include "kvd.render" (list $ .) | nindent 4 }}{{ end }}
  {{- if not $policy.allowExternalEgress }}
  egress:
    - to: {{- toYaml $members | nindent 8 }}
    - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 443}, {port: 6443}]
    {{- with $policy.extraEgress }}{{ include "kvd.render" (list $ .) | nindent 4 }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}
