{{- include "zarathustra.applyFullname" . -}}
{{- /*
The website's route, and a proxy behind it with the routes of deploy/compose/Caddyfile. The Ingress API can neither
strip a prefix nor block a path, except with annotations that differ for each controller.
*/ -}}
{{- define "zarathustra.caddyfile" -}}
{
	admin off
	log {
		# A mail scanner can move a join link's secret from the fragment into the path, which errors would log.
		format filter {
			request>uri regexp (?i)join-.* join-REDACTED
		}
	}
	persist_config off
	grace_period 10s
}

# Services read the header's last entry, which must stay the one that the Ingress added.
(client) {
	header_up X-Forwarded-For {header.X-Forwarded-For}
}

:8080 {
	bind {$LISTEN}
	@internal path /metrics /livez /readyz
	handle @internal {
		respond 404
	}
	handle /relayer/v1/* {
		uri strip_prefix /relayer
		reverse_proxy {{ .Release.Name }}-relayer:9100 {
			import client
		}
	}
	handle {
		reverse_proxy {{ .Release.Name }}-portal:9100 {
			import client
		}
	}
}
{{- end }}

{{- $website := .Values.website | default dict }}
{{- if $website.enabled }}
{{- $part := dict "root" . "name" "proxy" }}
{{- $name := include "zarathustra.name" $part }}
{{- $labels := include "zarathustra.labels" $part }}
{{- $selector := include "zarathustra.selector" $part }}
{{ include "zarathustra.route" (dict "root" . "name" "proxy" "port" 8080 "object" .Release.Name "values" $website) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector: {{- $selector | nindent 4 }}
  ports: [{name: public, port: 8080, targetPort: public}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
data:
  Caddyfile: {{ include "zarathustra.caddyfile" . | toJson }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "zarathustra.podLabels" $part | nindent 8 }}
      annotations: {checksum/caddyfile: {{ include "zarathustra.caddyfile" . | sha256sum | quote }}}
    spec:
      {{- include "zarathustra.commonIdentity" . | nindent 6 }}
      {{- include "zarathustra.podCommon" . | nindent 6 }}
      containers:
        - name: proxy
          image: {{ include "zarathustra.inRegistry" (list . $website.proxyImage) }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [caddy, run, --config, /run/proxy/Caddyfile]
          env: [{name: LISTEN, value: {{ .Values.listen | quote }}}, {name: XDG_DATA_HOME, value: /tmp}]
          ports: [{name: public, containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: public}, periodSeconds: 5}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]} # the image's binary does not start without it
          resources: {{- toYaml .Values.serviceDefaults.resources | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /run/proxy, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ $name }}}}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress: [{ports: [{port: 8080}]}]
{{- end }}
{{- end }}
