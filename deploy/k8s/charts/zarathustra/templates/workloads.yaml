{{- include "zarathustra.applyFullname" . -}}
{{- include "zarathustra.check" . }}
{{- $root := . }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- $part := dict "root" $root "name" .name }}
{{- $selector := include "zarathustra.selector" $part }}
{{- $kind := ternary "StatefulSet" "Deployment" (not (empty .spec.disk)) }}
---
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
  {{- with .spec.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if not .spec.autoscaling }}
  replicas: {{ .spec.replicas }}
  {{- end }}
  {{- if .spec.disk }}
  serviceName: {{ include "zarathustra.name" $part }}
  podManagementPolicy: {{ include "zarathustra.podManagement" $part }}
  {{- end }}
  {{- if eq .service "gateway" }}
  strategy: {type: Recreate} # two gateways would both manage the store's pins
  {{- else if and (eq $kind "Deployment") (omit (.spec.resources.limits | default dict) "cpu" "memory" "ephemeral-storage") }}
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}} # a new pod would wait for the old one's GPU
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template: {{- include "zarathustra.pod" (dict "root" $root "workload" .) | nindent 4 }}
  {{- if and .spec.disk (not .spec.disk.existingClaim) }}
  volumeClaimTemplates: {{- include "zarathustra.disk" (dict "root" $root "disk" .spec.disk) | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
  {{- $runsOnce := or (eq .service "gateway") (and .spec.disk (not .spec.disk.perReplica)) }}
  {{- /* For an Ingress, Traefik ignores publishNotReadyAddresses unless it connects to the Service's address. */}}
  {{- $native := empty $runsOnce | ternary dict (dict "traefik.ingress.kubernetes.io/service.nativelb" "true") }}
  {{- with merge dict ((.spec.service | default dict).annotations | default dict) $native }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if $runsOnce }}
  publishNotReadyAddresses: true # no other pod could answer: a full store is still read, and a portal without Kafka too
  {{- end }}
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: http, port: 9100, targetPort: http}
    {{- if hasKey .settings "NODE_API_LISTEN" }}
    - {name: node-api, port: 9110, targetPort: node-api}
    {{- end }}
    {{- if hasKey .settings "SIGNER_LISTEN" }}
    - {name: signer, port: 9600, targetPort: signer}
    {{- end }}
    {{- if hasKey .settings "PUBLIC_LISTEN" }}
    - {name: public, port: 9108, targetPort: public}
    {{- end }}
{{- if .settings.PEERS }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zarathustra.name" $part }}-peers
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  clusterIP: None # its name resolves to all ready replicas
  selector: {{- $selector | nindent 4 }}
  ports: [{name: peers, port: 9100, targetPort: http}] # not named http, or Prometheus would scrape each pod twice
{{- end }}
{{- if $root.Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  maxUnavailable: {{ $root.Values.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow # so that nodes can be drained while Kafka or the chain is down
  selector:
    matchLabels: {{- $selector | nindent 6 }}
{{- end }}
{{- $minimum := max 1 (min .spec.replicas (.spec.autoscaling.max | default 1)) }}
{{- $backlog := include "zarathustra.backlog" .service | fromJson }}
{{- with .spec.autoscaling }}
---
{{- if not .prometheus }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ $kind }}, name: {{ include "zarathustra.name" $part }}}
  minReplicas: {{ $minimum }}
  maxReplicas: {{ .max }}
  metrics:
    {{- if eq .by "cpu" }}
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: {{ .target }}}}}
    {{- else }}
    - type: External
      external:
        metric:
          name: {{ $backlog.metric }}
          selector: {matchLabels: {service: {{ include "zarathustra.name" $part }}}}
        target: {type: AverageValue, averageValue: {{ .target | quote }}}
    {{- end }}
{{- else }}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  scaleTargetRef: {kind: {{ $kind }}, name: {{ include "zarathustra.name" $part }}}
  minReplicaCount: {{ $minimum }}
  maxReplicaCount: {{ .max }}
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ .prometheus }}
        query: >-
          sum({__name__=~"{{ $backlog.series }}",
          namespace="{{ $root.Release.Namespace }}",service="{{ include "zarathustra.name" $part }}"})
        threshold: {{ .target | quote }}
{{- end }}
{{- end }}
{{- end }}
