{{- include "zarathustra.applyFullname" . -}}
{{- /* Exposes the public port of the operator's gateway. Reused values may lack `gateway`. */ -}}
{{- if (.Values.gateway | default dict).domain }}
{{ include "zarathustra.route" (dict "root" . "name" "gateway" "port" 9108 "object" (printf "%s-gateway" .Release.Name) "values" .Values.gateway) }}
{{- end }}
