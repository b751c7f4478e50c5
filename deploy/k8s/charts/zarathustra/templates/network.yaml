{{- include "zarathustra.applyFullname" . -}}
{{- if .Values.networkPolicy.enabled }}
{{- $root := . }}
{{- /* Network policies: deny all traffic to and from the release's pods, except for the rules below. */ -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-default
  labels: {{- include "zarathustra.labels" (dict "root" . "name" "default") | nindent 4 }}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: zarathustra, app.kubernetes.io/instance: {{ .Release.Name }}}}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {matchLabels: {app.kubernetes.io/instance: {{ .Release.Name }}}}
      ports: [{port: 9100}, {port: 9110}]
    {{- if .Values.testnet.enabled }}
    - from: # other releases in the namespace can join the test network
        - podSelector: {matchLabels: {app.kubernetes.io/name: zarathustra}}
      ports: [{port: 8545}, {port: 9100}]
    {{- end }}
    {{- with .Values.networkPolicy.metricsFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {port: 9100}
        {{- if and $.Values.testnet.enabled $.Values.monitoring.serviceMonitor.enabled }}
        - {port: 8545} # the test chain serves its metrics beside its RPC
        {{- end }}
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-public
  labels: {{- include "zarathustra.labels" (dict "root" . "name" "public") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zarathustra, app.kubernetes.io/instance: {{ .Release.Name }}}
    matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [portal, dropbox, relayer]}]
  policyTypes: [Ingress]
  ingress: [{ports: [{port: 9100}]}] # from anywhere: a cloud load balancer or a node's Ingress is not a pod
{{- if (.Values.services.gateway | default dict).enabled }}
{{- $part := dict "root" . "name" "gateway" }}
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
  ingress: [{ports: [{port: 9108}]}] # only its public port
{{- end }}
{{- if include "zarathustra.broker" . | fromJson }}
{{- $part := dict "root" . "name" "kafka" }}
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
  ingress: # the broker has no logins, so this policy alone keeps other pods out
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: zarathustra
              {{- if not .Values.testnet.enabled }}
              app.kubernetes.io/instance: {{ .Release.Name }}
              {{- end }}
            matchExpressions:
              - key: app.kubernetes.io/component
                operator: NotIn
                values: [relayer, relayer-evaluator, evaluator, store, dropbox, proxy]
      ports: [{port: 9092}]
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-egress
  labels: {{- include "zarathustra.labels" (dict "root" . "name" "egress") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zarathustra, app.kubernetes.io/instance: {{ .Release.Name }}}
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: NotIn
        values:
          - "" # a list must not be empty
          {{- range (include "zarathustra.workloads" . | fromJson).list }}
          {{- if not .spec.egress }}
          - {{ .name }}
          {{- end }}
          {{- end }}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector: {matchLabels: {app.kubernetes.io/instance: {{ .Release.Name }}}}
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}] # OpenShift's DNS: a policy sees the pod's port
    {{- with .Values.networkPolicy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- if .settings.PEERS }}
{{- $part := dict "root" $root "name" .name }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zarathustra.name" $part }}-peers
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "zarathustra.selector" $part | nindent 6 }}
  policyTypes: [Egress]
  egress: # its own replicas, and DNS to find them
    - to:
        - podSelector:
            matchLabels: {{- include "zarathustra.selector" $part | nindent 14 }}
      ports: [{port: 9100}]
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}, {port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
{{- end }}
{{- end }}
{{- end }}
