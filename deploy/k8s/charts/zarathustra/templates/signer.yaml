{{- include "zarathustra.applyFullname" . -}}
{{- /* Of the release's pods, only its operator's validators may connect to a signer. */ -}}
{{- $root := . }}
{{- if .Values.networkPolicy.enabled }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- if eq .service "signer" }}
{{- $part := dict "root" $root "name" .name }}
{{- $validator := dict "root" $root "name" (printf "validator-%s" .operator) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zarathustra.selector" $part | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "zarathustra.selector" $validator | nindent 14 }}
      ports: [{port: 9600}]
{{- end }}
{{- end }}
{{- end }}
