{{- /* The pod of a workload; dict "root" $ "workload" …. */ -}}
{{- define "zarathustra.pod" -}}
{{- $spec := .workload.spec -}}
metadata:
  labels: {{- include "zarathustra.podLabels" (dict "root" .root "name" .workload.name "own" $spec.podLabels) | nindent 4 }}
  {{- with $spec.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- include "zarathustra.addExtras" (dict "spec" $spec "pod" (include "zarathustra.podSpec" .)) | nindent 2 }}
{{- end }}

{{- define "zarathustra.podSpec" -}}
{{- $spec := .workload.spec -}}
{{- $image := include "zarathustra.image" (dict "root" .root "image" $spec.image "operator" .workload.operator) -}}
{{- $environment := include "zarathustra.environment" . | trim -}}
{{- $sources := include "zarathustra.sources" . | trim -}}
{{ include "zarathustra.identity" (dict "root" .root "account" $spec.serviceAccount) }}
{{ include "zarathustra.podFields" (dict "root" .root "spec" $spec) }}
terminationGracePeriodSeconds: {{ .root.Values.terminationGracePeriodSeconds }}
{{- with $spec.runtimeClassName }}
runtimeClassName: {{ . }}
{{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "zarathustra.selector" (dict "root" .root "name" .workload.name) | nindent 8 }}
{{- if $sources }}
initContainers: {{- include "zarathustra.copying" (dict "root" .root "image" $image "resources" $spec.resources) | nindent 2 }}
{{- end }}
containers:
  - name: {{ .workload.service }}
    image: {{ $image }}
    imagePullPolicy: {{ .root.Values.imagePullPolicy }}
    env: {{- $environment | nindent 6 }}
    ports:
      - {name: http, containerPort: 9100}
      {{- if hasKey .workload.settings "NODE_API_LISTEN" }}
      - {name: node-api, containerPort: 9110}
      {{- end }}
      {{- if hasKey .workload.settings "SIGNER_LISTEN" }}
      - {name: signer, containerPort: 9600}
      {{- end }}
      {{- if hasKey .workload.settings "PUBLIC_LISTEN" }}
      - {name: public, containerPort: 9108}
      {{- end }}
    {{- if $spec.maintenance }}
    command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
    {{- else }}
    args: [services.{{ eq .workload.service "dropbox" | ternary "gateway" .workload.service }}]
    startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
    livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
    readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 5, timeoutSeconds: 5}
    {{- end }}
    {{- include "zarathustra.containerSecurity" .root | nindent 4 }}
    resources: {{- toYaml $spec.resources | nindent 6 }}
    volumeMounts:
      - {name: tmp, mountPath: /tmp}
      {{- if $sources }}
      - {name: files, mountPath: /run/zarathustra, readOnly: true}
      {{- end }}
      {{- if contains "/run/sources/" $environment }}
      - {name: sources, mountPath: /run/sources, readOnly: true}
      {{- end }}
      {{- if $spec.disk }}
      - {name: disk, mountPath: /var/lib/zarathustra}
      {{- end }}
      {{- if $spec.hasBases }}
      - {name: bases, mountPath: /var/lib/bases, readOnly: true}
      {{- end }}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- if $spec.hasBases }}
  - {name: bases, persistentVolumeClaim: {claimName: {{ include "zarathustra.name" (dict "root" .root "name" "bases") }}}}
  {{- end }}
  {{- include "zarathustra.existingDisk" $spec.disk | nindent 2 }}
  {{- if $sources }}
  {{- include "zarathustra.fileVolumes" $sources | nindent 2 }}
  {{- end }}
{{- end }}

{{- /*
Files of a pod in /run/zarathustra, in memory. Services refuse keystores that others can read, and Kubernetes mounts
Secrets with such a mode: so an init container copies them; dict "root" $ "image" … "resources" …. These are the service's
own: quotas and limit ranges judge each container, and a pod is charged only for the larger of both.
*/ -}}
{{- define "zarathustra.copying" -}}
- name: files
  image: {{ .image }}
  imagePullPolicy: {{ .root.Values.imagePullPolicy }}
  command: [sh, -c, "install -m 0600 /run/sources/* /run/zarathustra/"]
  {{- include "zarathustra.containerSecurity" .root | nindent 2 }}
  resources: {{- toYaml .resources | nindent 4 }}
  volumeMounts:
    - {name: sources, mountPath: /run/sources, readOnly: true}
    - {name: files, mountPath: /run/zarathustra}
{{- end }}

{{- /* The volumes of these files; the context is their sources. */ -}}
{{- define "zarathustra.fileVolumes" -}}
- {name: files, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
- name: sources
  projected:
    sources: {{- . | nindent 6 }}
{{- end }}
