{{- include "zarathustra.applyFullname" . -}}
{{- /*
The disk with the base models in `settings.BASES`, and the Job that fills it. An init container could not download them,
because a network policy applies to the whole pod, and evaluators have no egress.
*/ -}}
{{- $evaluators := list }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
  {{- if .spec.hasBases }}{{ $evaluators = append $evaluators .spec }}{{ end }}
{{- end }}
{{- if $evaluators }}
{{- $part := dict "root" . "name" "bases" "evaluator" (first $evaluators) }}
{{- $disk := include "zarathustra.baseDisk" . | fromJson }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  accessModes: [{{ $disk.accessMode }}]
  {{- with $disk.storageClassName | default .Values.storageClassName }}
  storageClassName: {{ . }}
  {{- end }}
  resources: {requests: {storage: {{ $disk.size }}}}
---
{{ include "zarathustra.job" (set $part "spec" (include "zarathustra.basesJob" $part)) }}
{{- end }}

{{- /* The Job is placed like an evaluator, because they may have to share a node. */ -}}
{{- define "zarathustra.basesJob" }}
{{- $root := .root }}
template:
  metadata:
    labels: {{- include "zarathustra.podLabels" (dict "root" $root "name" .name "own" .evaluator.podLabels) | nindent 6 }}
  spec:
    restartPolicy: OnFailure
    {{- include "zarathustra.commonIdentity" $root | nindent 4 }}
    {{- include "zarathustra.podFields" (dict "root" $root "spec" .evaluator) | nindent 4 }}
    containers:
      - name: bases
        image: {{ include "zarathustra.image" (dict "root" $root "image" "runtime") }}
        imagePullPolicy: {{ $root.Values.imagePullPolicy }}
        args: [zarathustra.cli, base, add]
        env:
          - {name: BASES, value: {{ tpl $root.Values.settings.BASES $root | quote }}}
          - {name: BASES_FOLDER, value: /var/lib/bases}
          - {name: HF_HOME, value: /tmp/huggingface}
          {{- with (include "zarathustra.baseDisk" $root | fromJson).extraEnv }}
          {{- toYaml . | nindent 10 }}
          {{- end }}
        {{- include "zarathustra.containerSecurity" $root | nindent 8 }}
        resources: {requests: {cpu: 100m, memory: 1Gi}, limits: {memory: 4Gi}}
        volumeMounts: [{name: tmp, mountPath: /tmp}, {name: bases, mountPath: /var/lib/bases}]
    volumes:
      - {name: tmp, emptyDir: {}}
      - {name: bases, persistentVolumeClaim: {claimName: {{ include "zarathustra.name" . }}}}
{{- end }}

{{- /* JSON of `baseDisk`. Its defaults are here, because `helm upgrade --reuse-values` ignores new values. */ -}}
{{- define "zarathustra.baseDisk" -}}
{{ merge dict (.Values.baseDisk | default dict) (dict "size" "40Gi" "accessMode" "ReadWriteOnce") | toJson }}
{{- end }}

{{- /* Gives an evaluator that disk; dict "root" $ "spec" …. Pods that share a ReadWriteOnce disk need one node. */ -}}
{{- define "zarathustra.mountBases" -}}
{{- $_ := set .spec "hasBases" true -}}
{{- $_ := mustMergeOverwrite .spec (dict "settings" (dict "BASES_FOLDER" "/var/lib/bases")) -}}
{{- if eq (include "zarathustra.baseDisk" .root | fromJson).accessMode "ReadWriteOnce" -}}
  {{- $label := dict "zarathustra/bases" .root.Release.Name -}}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $label) -}}
  {{- $terms := append (dig "podAffinity" $key list (.spec.affinity | default dict)) $term -}}
  {{- $_ := mustMergeOverwrite .spec (dict "podLabels" $label "affinity" (dict "podAffinity" (dict $key $terms))) -}}
{{- end -}}
{{- end }}
