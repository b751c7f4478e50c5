{{- include "zarathustra.applyFullname" . -}}
{{- /* The service accounts that the values ask for. Services that name the same account share it. */ -}}
{{- $wanted := list .Values.serviceDefaults.serviceAccount }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
  {{- $wanted = append $wanted .spec.serviceAccount }}
{{- end }}
{{- $annotations := dict }}
{{- range compact $wanted }}
  {{- if .create }}
    {{- $name := include "zarathustra.accountName" (dict "root" $ "account" .) }}
    {{- $_ := set $annotations $name (merge dict (get $annotations $name | default dict) (.annotations | default dict)) }}
  {{- end }}
{{- end }}
{{- range $name, $own := $annotations }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name | quote }}
  labels: {{- include "zarathustra.labels" (dict "root" $ "name" "account") | nindent 4 }}
  {{- with $own }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
