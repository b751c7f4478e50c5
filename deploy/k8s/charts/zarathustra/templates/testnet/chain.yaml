{{- include "zarathustra.applyFullname" . -}}
{{- if .Values.testnet.enabled }}
{{- /*
The test network's chain is `services.chain`. Releases up to 0.5.0 ran anvil, and their networks stay on it. The pod
decides by its disk, because a template cannot: under Argo CD, an upgrade renders exactly like an install.
*/ -}}
{{- $resources := dict "requests" (dict "cpu" "100m" "memory" "384Mi") "limits" (dict "memory" "1Gi") }}
{{- $part := dict "root" . "name" "chain" }}
{{- $blocks := printf "%s-blocks" (include "zarathustra.name" $part) }}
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
    spec:
      {{- include "zarathustra.commonIdentity" . | nindent 6 }}
      {{- include "zarathustra.podCommon" . | nindent 6 }}
      initContainers:
        - name: copy-anvil
          image: {{ include "zarathustra.inRegistry" (list . .Values.testnet.chain.image) }}
          command: [sh, -ec]
          args: ['[ ! -e /var/lib/chain/state.json ] || cp -f "`command -v anvil`" /var/lib/anvil/']
          {{- include "zarathustra.containerSecurity" . | nindent 10 }}
          resources: {{ toJson $resources }}
          volumeMounts:
            - {name: anvil, mountPath: /var/lib/anvil}
            - {name: disk, mountPath: /var/lib/chain}
      containers:
        - name: chain
          image: {{ include "zarathustra.image" (dict "root" . "image" "runtime") }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [sh, -ec]
          args: # without --prune-history, anvil writes gigabytes of old states to disk
            - |
              [ -e /var/lib/chain/state.json ] || exec python -m services.chain
              export HOME=/tmp
              exec /var/lib/anvil/anvil --host=0.0.0.0 --port=8545 --block-time=1 --slots-in-an-epoch=1 \
                --hardfork=prague --state=/var/lib/chain/state.json --state-interval=10 --prune-history=256 --quiet
          env:
            - {name: DATA_DIR, value: /var/lib/zarathustra/chain}
            - {name: HTTP_LISTEN, value: "{{ .Values.listen | default "0.0.0.0" }}:8545"}
            - {name: CHAIN_ID, value: "31337"}
            - {name: BLOCK_SECONDS, value: {{ .Values.testnet.chain.blockSeconds | default 4 | quote }}}
            - {name: MAX_OUTAGE_DAYS, value: {{ .Values.testnet.chain.maxOutageDays | default 30 | quote }}}
            - {name: FUNDED_ACCOUNTS, value: "0x11a5952bba017157f20d1857c9e2f8b48b3d0faa"} # devnet/parts/funding.py
          ports: [{name: rpc, containerPort: 8545}]
          readinessProbe: {tcpSocket: {port: rpc}, periodSeconds: 2}
          {{- include "zarathustra.containerSecurity" . | nindent 10 }}
          resources: {{ toJson $resources }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: disk, mountPath: /var/lib/chain}
            - {name: anvil, mountPath: /var/lib/anvil, readOnly: true}
            - {name: blocks, mountPath: /var/lib/zarathustra}
      volumes:
        - {name: tmp, emptyDir: {sizeLimit: 64Mi}}
        - {name: anvil, emptyDir: {}}
        - {name: blocks, persistentVolumeClaim: {claimName: {{ .Values.testnet.chain.existingClaim | default $blocks | quote }}}}
  volumeClaimTemplates:
    {{- include "zarathustra.disk" (dict "root" . "disk" .Values.testnet.chain) | nindent 4 }}
{{- if not .Values.testnet.chain.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim # a claim of its own, because an upgrade cannot change a StatefulSet's claim templates
metadata:
  name: {{ $blocks }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
{{- $disk := dict "size" (.Values.testnet.chain.blocksSize | default "20Gi") "storageClassName" .Values.testnet.chain.storageClassName }}
spec: {{ (include "zarathustra.disk" (dict "root" . "disk" $disk) | fromYamlArray | first).spec | toJson }}
{{- end }}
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
