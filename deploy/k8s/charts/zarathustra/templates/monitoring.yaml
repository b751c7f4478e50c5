{{- include "zarathustra.applyFullname" . -}}
{{- $part := dict "root" . "name" "monitoring" }}
{{- $name := include "zarathustra.name" $part }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
    {{- with .labels }}{{- toYaml . | nindent 4 }}{{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector: {matchLabels: {app.kubernetes.io/name: zarathustra, app.kubernetes.io/instance: {{ $.Release.Name }}}}
  endpoints:
    {{- $interval := .interval }}
    {{- range ternary (list "http" "rpc") (list "http") $.Values.testnet.enabled }}
    - port: {{ . }}
      interval: {{ $interval }}
      relabelings: # alerts and dashboards show `instance`, which would be an IP address
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
        - {action: replace, replacement: {{ $.Release.Name | quote }}, targetLabel: site} # releases can share a namespace
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
    {{- with .labels }}{{- toYaml . | nindent 4 }}{{- end }}
{{- $alerts := $.Files.Get "monitoring/alerts.yaml" }}
{{- with .runbooksUrl }}
  {{- $alerts = replace "$externalLabels.runbooks" (printf "`%s`" .) $alerts }}
{{- end }}
spec: {{- $alerts | nindent 2 }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboards }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
    {{- with .labels }}{{- toYaml . | nindent 4 }}{{- end }}
data: {{- ($.Files.Glob "monitoring/dashboards/*.json").AsConfig | nindent 2 }}
{{- end }}
{{- end }}
