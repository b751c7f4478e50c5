{{- include "zarathustra.applyFullname" . -}}
{{- /*
`helm test`: `zarathustra operator doctor` for each operator, with the settings and extras of its performer. It omits
`extraContainers`, with which the pod would never end.
*/ -}}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- if eq .service "performer" }}
{{- $part := dict "root" $ "name" (printf "doctor-%s" .operator) }}
{{- $pod := include "zarathustra.doctorPod" (dict "root" $ "workload" .) }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.podLabels" $part | nindent 4 }}
  annotations: {helm.sh/hook: test, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
spec: {{- include "zarathustra.addExtras" (dict "spec" (omit .spec "extraContainers") "pod" $pod) | nindent 2 }}
{{- end }}
{{- end }}

{{- define "zarathustra.doctorPod" -}}
{{- $root := .root }}
{{- $image := include "zarathustra.image" (dict "root" $root "image" "runtime" "operator" .workload.operator) }}
{{- $sources := printf "%s\n%s" (include "zarathustra.sources" . | trim) (include "zarathustra.keys" . | trim) }}
{{- $urls := list }}
{{- range (include "zarathustra.workloads" $root | fromJson).list }}
  {{- if and (eq .operator $.workload.operator) (or .spec.replicas .spec.autoscaling) }}
    {{- $urls = append $urls (printf "http://%s-%s:9100" $root.Release.Name .name) }}
  {{- end }}
{{- end }}
restartPolicy: Never
{{ include "zarathustra.identity" (dict "root" $root "account" .workload.spec.serviceAccount) }}
{{ include "zarathustra.podCommon" $root }}
initContainers: {{- include "zarathustra.copying" (dict "root" $root "image" $image "resources" $root.Values.serviceDefaults.resources) | nindent 2 }}
containers:
  - name: doctor
    image: {{ $image }}
    imagePullPolicy: {{ $root.Values.imagePullPolicy }}
    # The keys' folder is in memory: it says nothing about the disks of the services.
    args: [zarathustra.cli, operator, doctor, /run/zarathustra, --skip=disk]
    env: {{- include "zarathustra.environment" . | trim | nindent 6 }}
      - {name: NETWORK_ENGINES, value: {{ $root.Values.engines | default list | join "," | quote }}}
      {{- with $root.Values.settings.BASES }}
      - {name: BASES, value: {{ tpl . $root | quote }}}
      {{- end }}
      - {name: SERVICE_URLS, value: {{ join "," $urls | quote }}}
      {{- if kindIs "string" $root.Values.settings.PEER_NETWORKS }}
      - {name: PEER_NETWORKS, value: {{ $root.Values.settings.PEER_NETWORKS | quote }}}
      {{- end }}
    {{- include "zarathustra.containerSecurity" $root | nindent 4 }}
    resources: {{- toYaml $root.Values.serviceDefaults.resources | nindent 6 }}
    volumeMounts:
      - {name: tmp, mountPath: /tmp}
      - {name: files, mountPath: /run/zarathustra, readOnly: true}
      - {name: sources, mountPath: /run/sources, readOnly: true}
volumes:
  - {name: tmp, emptyDir: {}}
  {{- include "zarathustra.fileVolumes" $sources | nindent 2 }}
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
