{{- $found := list (include "kvd.check.bitnami" .) (include "kvd.check.settings" .) (include "kvd.check.values" .) }}
{{- if .Values.upgradeChecks }}
{{- with include "kvd.live" . | fromJson }}
{{- $upgrade := dict "root" $ "live" . }}
{{- $found = concat $found (list (include "kvd.check.identity" $upgrade) (include "kvd.check.protection" $upgrade) (include "kvd.check.members" $upgrade)) }}
{{- else }}
{{- $found = append $found (include "kvd.check.new" .) }}
{{- end }}
{{- end }}
{{- with join "\n" $found | splitList "\n" | compact }}
{{- fail (printf "the values cannot be used:\n- %s" (join "\n- " .)) }}
{{- end }}
