{{- /* `helm test`: `zarathustra operator doctor` for each operator, with the settings of its performer. */ -}}
{{- $root := . }}
{{- $workloads := (include "zarathustra.workloads" . | fromJson).list }}
{{- range $workloads }}
{{- if eq .service "performer" }}
{{- $part := dict "root" $root "name" (printf "doctor-%s" .operator) }}
{{- $image := include "zarathustra.image" (dict "root" $root "image" "runtime" "operator" .operator) }}
{{- $pod := dict "root" $root "workload" . }}
{{- $sources := printf "%s\n%s" (include "zarathustra.sources" $pod | trim) (include "zarathustra.keys" $pod | trim) }}
{{- $urls := list }}
{{- range $workloads }}
  {{- if and (eq .operator $pod.workload.operator) (or .spec.replicas .spec.autoscaling) }}
    {{- $urls = append $urls (printf "http://%s-%s:9100" $root.Release.Name .name) }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.podLabels" $part | nindent 4 }}
  annotations: {helm.sh/hook: test, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "zarathustra.podCommon" $root | nindent 2 }}
  initContainers: {{- include "zarathustra.copying" (dict "root" $root "image" $image "resources" $root.Values.serviceDefaults.resources) | nindent 4 }}
  containers:
    - name: doctor
      image: {{ $image }}
      imagePullPolicy: {{ $root.Values.imagePullPolicy }}
      # The keys' folder is in memory: it says nothing about the disks of the services.
      args: [zarathustra.cli, operator, doctor, /run/zarathustra, --skip=disk]
      env: {{- include "zarathustra.environment" $pod | trim | nindent 8 }}
        - {name: NETWORK_ENGINES, value: {{ $root.Values.engines | default list | join "," | quote }}}
        - {name: SERVICE_URLS, value: {{ join "," $urls | quote }}}
        {{- if kindIs "string" $root.Values.settings.PEER_NETWORKS }}
        - {name: PEER_NETWORKS, value: {{ $root.Values.settings.PEER_NETWORKS | quote }}}
        {{- end }}
      {{- include "zarathustra.containerSecurity" $root | nindent 6 }}
      resources: {{- toYaml $root.Values.serviceDefaults.resources | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: files, mountPath: /run/zarathustra, readOnly: true}
        - {name: sources, mountPath: /run/sources, readOnly: true}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- include "zarathustra.fileVolumes" $sources | nindent 4 }}
{{- end }}
{{- end }}

{{- /* An operator's keys under the names that the command line knows, as a source of files. */ -}}
{{- define "zarathustra.keys" -}}
{{- $root := .root -}}
{{- $names := dict "OPERATOR_KEY_FILE" "signing.json" "OPERATOR_KEY_PASSWORD" "password" -}}
{{- $names = merge $names (dict "BLS_KEY_FILE" "voting.json" "KEEPER_KEY_FILE" "keeper.json") -}}
- secret:
    name: {{ tpl (index (include "zarathustra.operators" $root | fromJson) .workload.operator).existingSecret $root }}
    items:
      {{- range $setting, $name := $names }}
      {{- with index $root.Values.operatorFiles $setting }}
      - {key: {{ . }}, path: {{ $name }}}
      {{- end }}
      {{- end }}
{{- end }}
