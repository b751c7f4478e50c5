{{- /* Creates the topics on the release's own broker. Each revision has its own Job, because a Job cannot be changed. */ -}}
{{- $root := . }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- if and (eq .service "gateway") ($root.Values.kafka | default dict).enabled (not $root.Values.testnet.enabled) }}
{{- $part := dict "root" $root "name" "topics" }}
{{- $settings := dict "OPERATORS" (.settings.OPERATORS | default "") "KAFKA_BOOTSTRAP_SERVERS" (printf "%s-kafka:9092" $root.Release.Name) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "zarathustra.name" $part }}-{{ $root.Release.Revision }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  activeDeadlineSeconds: 1800
  template:
    metadata:
      labels: {{- include "zarathustra.labels" $part | nindent 8 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "zarathustra.podCommon" $root | nindent 6 }}
      containers:
        - name: topics
          image: {{ include "zarathustra.image" (dict "root" $root "image" "runtime") }}
          imagePullPolicy: {{ $root.Values.imagePullPolicy }}
          command: [sh, -c]
          args: # the broker starts at the same time
            - |
              {{- if .settings.OPERATORS }}
              for operator in `echo "$OPERATORS" | tr , ' '`; do
                until python -m zarathustra.cli topics --profile=single --group=notifier --operator="$operator"; do sleep 5; done
              done
              {{- else }}
              until python -m zarathustra.cli topics --profile=single --group=notifier; do sleep 5; done
              {{- end }}
          env: {{- include "zarathustra.environment" (dict "root" $root "workload" (dict "service" "gateway" "settings" $settings)) | trim | nindent 12 }}
          {{- include "zarathustra.containerSecurity" $root | nindent 10 }}
          resources: {{- toYaml $root.Values.serviceDefaults.resources | nindent 12 }}
{{- end }}
{{- end }}
