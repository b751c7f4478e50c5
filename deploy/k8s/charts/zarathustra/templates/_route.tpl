{{- /*
An Ingress with TLS, or an HTTPRoute, from a domain to the public port of one part's Service;
dict "root" $ "name" "proxy" "port" 8080 "object" "NAME" "values" .Values.website.
*/ -}}
{{- define "zarathustra.route" -}}
{{- $values := .values -}}
{{- $issuer := empty $values.issuer | ternary dict (dict "cert-manager.io/cluster-issuer" $values.issuer) -}}
apiVersion: {{ if $values.parentRefs }}gateway.{{ end }}networking.k8s.io/v1
kind: {{ empty $values.parentRefs | ternary "Ingress" "HTTPRoute" }}
metadata:
  name: {{ .object }}
  labels: {{- include "zarathustra.labels" . | nindent 4 }}
  {{- with merge dict ($values.annotations | default dict) $issuer }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if $values.parentRefs }}
  {{- /* The API's defaults are spelled out, so that Argo CD finds no difference in the stored object. */}}
  parentRefs:
    {{- range $values.parentRefs }}
    - {{ merge dict . (dict "group" "gateway.networking.k8s.io" "kind" "Gateway") | toJson }}
    {{- end }}
  hostnames: [{{ $values.domain | quote }}]
  rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      backendRefs: [{group: "", kind: Service, name: {{ include "zarathustra.name" . }}, port: {{ .port }}, weight: 1}]
      {{- with $values.requestTimeout }}
      timeouts: {request: {{ . }}}
      {{- end }}
  {{- else }}
  {{- with $values.ingressClassName }}
  ingressClassName: {{ . }}
  {{- end }}
  tls:
    - hosts: [{{ $values.domain | quote }}]
      secretName: {{ $values.tlsSecret | default (printf "%s-tls" .object) }}
  rules:
    - host: {{ $values.domain | quote }}
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ include "zarathustra.name" . }}, port: {name: public}}}}
  {{- end }}
{{- end }}

{{- /* Values with which a route could not work; dict "root" $ "key" "website" "service" "portal". */ -}}
{{- define "zarathustra.wrongRoute" -}}
{{- $values := index .root.Values .key }}
{{- if not (regexMatch "^([a-z0-9]([a-z0-9-]*[a-z0-9])?[.])+[a-z][a-z0-9-]*$" ($values.domain | default "")) }}
  - {{ .key }}.domain must be a lower-case domain name without https://, such as ml.example.org
{{- end }}
{{- if not (or $values.issuer $values.tlsSecret $values.parentRefs) }}
  - {{ .key }} needs a certificate: set {{ .key }}.issuer (cert-manager), {{ .key }}.tlsSecret, or {{ .key }}.parentRefs (Gateway API)
{{- else if and $values.parentRefs (or $values.issuer $values.tlsSecret $values.ingressClassName) }}
  - {{ .key }}.parentRefs creates an HTTPRoute, whose parent has the certificate: remove issuer, tlsSecret and ingressClassName
{{- end }}
{{- if not (index .root.Values.services .service | default dict).enabled }}
  - {{ .key }} needs services.{{ .service }}.enabled
{{- end }}
{{- end }}
