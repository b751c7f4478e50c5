{{- include "zarathustra.applyFullname" . -}}
{{- /* One Apache Kafka broker: an operator's own, or a test network's. `network.yaml` says who may connect. */ -}}
{{- $broker := include "zarathustra.broker" . | fromJson }}
{{- if $broker }}
{{- $part := dict "root" . "name" "kafka" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ include "zarathustra.name" $part }}
  podManagementPolicy: {{ include "zarathustra.podManagement" $part }}
  selector:
    matchLabels: {{- include "zarathustra.selector" $part | nindent 6 }}
  template:
    metadata:
      labels: {{- include "zarathustra.podLabels" $part | nindent 8 }}
      {{- with $broker.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec: {{- include "zarathustra.addExtras" (dict "spec" $broker "pod" (include "zarathustra.kafkaPod" .)) | nindent 6 }}
  {{- if not $broker.existingClaim }}
  volumeClaimTemplates:
    {{- include "zarathustra.disk" (dict "root" . "disk" $broker) | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
data:
  server.properties: |
    process.roles=broker,controller
    node.id=1
    controller.quorum.bootstrap.servers=127.0.0.1:9093
    controller.listener.names=CONTROLLER
    # HOST is for `kubectl port-forward`.
    listeners=PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093,HOST://127.0.0.1:9094
    advertised.listeners=PLAINTEXT://{{ include "zarathustra.name" $part }}:9092,HOST://127.0.0.1:9094
    listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
    log.dirs=/var/lib/kafka/log
    auto.create.topics.enable=false
    default.replication.factor=1
    offsets.topic.num.partitions=1
    offsets.topic.replication.factor=1
    transaction.state.log.num.partitions=1
    transaction.state.log.replication.factor=1
    transaction.state.log.min.isr=1
    share.coordinator.state.topic.num.partitions=1
    share.coordinator.state.topic.replication.factor=1
    share.coordinator.state.topic.min.isr=1
    group.initial.rebalance.delay.ms=0
    # These lower the CPU time of an idle broker, which otherwise writes an empty record twice a second.
    metadata.max.idle.interval.ms=0
    num.network.threads=2
    num.io.threads=4
    background.threads=2
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  selector: {{- include "zarathustra.selector" $part | nindent 4 }}
  ports: [{name: kafka, port: 9092, targetPort: kafka}, {name: host, port: 9094}]
{{- end }}

{{- define "zarathustra.kafkaPod" -}}
{{- $broker := include "zarathustra.broker" . | fromJson -}}
{{- $part := dict "root" . "name" "kafka" -}}
{{ include "zarathustra.commonIdentity" . }}
{{ include "zarathustra.podCommon" . }}
containers:
  - name: kafka
    image: {{ include "zarathustra.inRegistry" (list . $broker.image) }}
    command: [sh, -ec]
    args:
      - |
        cd /opt/kafka/bin
        ./kafka-storage.sh format --ignore-formatted --standalone \
          --cluster-id=emFyYXRodXN0cmEtdGVzdA -c /run/kafka/server.properties
        exec ./kafka-server-start.sh /run/kafka/server.properties \
          --override listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://127.0.0.1:9093,HOST://127.0.0.1:9094
    env:
      - {name: LOG_DIR, value: /tmp}
      # Log only to the console. The image's Log4j configuration writes hourly files that nothing deletes.
      - {name: KAFKA_LOG4J_OPTS, value: "-Dlog4j2.level=INFO"}
      - {name: KAFKA_GC_LOG_OPTS, value: "-Xlog:gc=off"}
      - {name: KAFKA_HEAP_OPTS, value: "-Xms128m -Xmx512m"}
      - {name: KAFKA_JVM_PERFORMANCE_OPTS, value: "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"} # less CPU time when idle
    ports: [{name: kafka, containerPort: 9092}]
    readinessProbe: {tcpSocket: {port: kafka}, periodSeconds: 5}
    {{- include "zarathustra.containerSecurity" . | nindent 4 }}
    {{- $resources := dict "requests" (dict "cpu" "200m" "memory" "512Mi") "limits" (dict "memory" "1Gi") }}
    {{- $resources = mustMergeOverwrite (deepCopy .Values.serviceDefaults.resources) $resources }}
    {{- $resources = mustMergeOverwrite $resources ($broker.resources | default dict) }}
    {{- include "zarathustra.requestTemporaryStorage" (dict "resources" $resources "size" "1Gi") }}
    resources: {{- toYaml $resources | nindent 6 }}
    volumeMounts:
      - {name: tmp, mountPath: /tmp}
      - {name: configuration, mountPath: /run/kafka}
      - {name: disk, mountPath: /var/lib/kafka}
volumes:
  - {name: tmp, emptyDir: {}}
  - {name: configuration, configMap: {name: {{ include "zarathustra.name" $part }}}}
  {{- include "zarathustra.existingDisk" $broker | nindent 2 }}
{{- end }}
