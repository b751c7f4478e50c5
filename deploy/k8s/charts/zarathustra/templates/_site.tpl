{{- /* Values with which an operator's own broker and gateway could not work, or its key could be slashed. */ -}}
{{- define "zarathustra.wrongSite" -}}
{{- $root := . }}
{{- $hasGateway := false }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
  {{- if eq .service "gateway" }}
    {{- $hasGateway = true }}
    {{- if not (or .settings.OPERATORS (eq (toString .settings.MIRROR) "true")) }}
      - gateway needs the setting OPERATORS: the signing addresses of the operators that publish its URL
    {{- end }}
    {{- if or (gt (int .spec.replicas) 1) .spec.autoscaling }}
      - gateway runs once: replicas must be 1, without autoscaling
    {{- end }}
  {{- end }}
  {{- if and (eq .service "validator") (not .settings.SIGNER_URLS) }}
    {{- include "zarathustra.wrongMove" (dict "root" $root "workload" .) }}
  {{- end }}
{{- end }}
{{- if and (.Values.kafka | default dict).enabled (not $hasGateway) }}
  - kafka.enabled needs services.gateway.enabled: otherwise no record reaches the other operators
{{- end }}
{{- $website := .Values.website | default dict }}
{{- $gateway := .Values.gateway | default dict }}
{{- if $website.enabled }}
  {{- include "zarathustra.wrongRoute" (dict "root" . "key" "website" "service" "portal") }}
{{- end }}
{{- if or $gateway.domain $gateway.issuer $gateway.tlsSecret $gateway.parentRefs }}
  {{- include "zarathustra.wrongRoute" (dict "root" . "key" "gateway" "service" "gateway") }}
{{- end }}
{{- if and $website.enabled $gateway.domain (eq $website.domain $gateway.domain) }}
  - gateway.domain must differ from website.domain
{{- end }}
{{- end }}

{{- /*
A lease holds only within one broker. If validator replicas moved to or from the release's broker one at a time, each
broker would elect one, and both would vote; dict "root" $ "workload" ….
*/ -}}
{{- define "zarathustra.wrongMove" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .root.Release.Namespace (include "zarathustra.name" (dict "root" .root "name" .workload.name)) }}
{{- $own := printf "%s-kafka:9092" .root.Release.Name }}
{{- $wasOwn := false }}
{{- range $running | dig "spec" "template" "spec" "containers" list }}
  {{- $wasOwn = has (dict "name" "KAFKA_BOOTSTRAP_SERVERS" "value" $own) .env }}
{{- end }}
{{- $isOwn := eq (tpl (toString .workload.settings.KAFKA_BOOTSTRAP_SERVERS) .root) $own }}
{{- $replicas := max ($running | dig "status" "replicas" 0) .workload.spec.replicas (.workload.spec.autoscaling.max | default 0) }}
{{- if and $running (ne $wasOwn $isOwn) (gt $replicas 1) }}
  - {{ .workload.name }} would vote on two brokers and be slashed: move it with one replica (docs/guides/operator.md)
{{- end }}
{{- end }}
