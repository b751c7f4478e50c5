{{- if .Values.testnet.enabled }}
{{- $part := dict "root" . "name" "chain" }}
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
      labels: {{- include "zarathustra.selector" $part | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- include "zarathustra.podCommon" . | nindent 6 }}
      containers:
        - name: anvil
          image: {{ .Values.testnet.chain.image }}
          command: [anvil]
          args:
            - --host=0.0.0.0
            - --port=8545
            - --block-time=1
            - --slots-in-an-epoch=1
            - --hardfork=prague
            - --state=/var/lib/chain/state.json # written when it stops, and every ten seconds
            - --state-interval=10
            - --prune-history=256 # by default, it writes gigabytes of old states to disk
            - --quiet
          env: [{name: HOME, value: /tmp}]
          ports: [{name: rpc, containerPort: 8545}]
          readinessProbe: {tcpSocket: {port: rpc}, periodSeconds: 2}
          {{- include "zarathustra.containerSecurity" . | nindent 10 }}
          resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 1Gi}}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: disk, mountPath: /var/lib/chain}
      volumes: [{name: tmp, emptyDir: {sizeLimit: 64Mi}}]
  volumeClaimTemplates:
    {{- include "zarathustra.disk" (dict "root" . "size" .Values.testnet.chain.size) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
spec:
  selector: {{- include "zarathustra.selector" $part | nindent 4 }}
  ports: [{name: rpc, port: 8545, targetPort: rpc}]
{{- end }}
