{{- include "zarathustra.applyFullname" . -}}
{{- /* Creates the topics on the release's own broker. */ -}}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- if and (eq .service "gateway") ($.Values.kafka | default dict).enabled (not $.Values.testnet.enabled) }}
{{- $part := dict "root" $ "name" "topics" "operators" (.settings.OPERATORS | default "") }}
{{ include "zarathustra.job" (set $part "spec" (include "zarathustra.topics" $part)) }}
{{- end }}
{{- end }}

{{- define "zarathustra.topics" }}
{{- $root := .root }}
{{- $settings := dict "OPERATORS" .operators "KAFKA_BOOTSTRAP_SERVERS" (printf "%s-kafka:9092" $root.Release.Name) }}
activeDeadlineSeconds: 1800
template:
  metadata:
    labels: {{- include "zarathustra.podLabels" . | nindent 6 }}
  spec:
    restartPolicy: Never
    {{- include "zarathustra.commonIdentity" $root | nindent 4 }}
    {{- include "zarathustra.podCommon" $root | nindent 4 }}
    containers:
      - name: topics
        image: {{ include "zarathustra.image" (dict "root" $root "image" "runtime") }}
        imagePullPolicy: {{ $root.Values.imagePullPolicy }}
        command: [sh, -c]
        args: # the broker starts at the same time
          - |
            {{- if $settings.OPERATORS }}
            for operator in `echo "$OPERATORS" | tr , ' '`; do
              until python -m zarathustra.cli topics --profile=single --group=notifier --operator="$operator"; do sleep 5; done
            done
            {{- else }}
            until python -m zarathustra.cli topics --profile=single --group=notifier; do sleep 5; done
            {{- end }}
        env: {{- include "zarathustra.environment" (dict "root" $root "workload" (dict "service" "gateway" "settings" $settings)) | trim | nindent 10 }}
        {{- include "zarathustra.containerSecurity" $root | nindent 8 }}
        resources: {{- toYaml $root.Values.serviceDefaults.resources | nindent 10 }}
{{- end }}
