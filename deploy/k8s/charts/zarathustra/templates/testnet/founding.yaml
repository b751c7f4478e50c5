{{- include "zarathustra.applyFullname" . -}}
{{- if .Values.testnet.enabled }}
{{- /*
Deploys the contracts, registers the operators and creates the topics. Keys and deployment become Secrets and a
ConfigMap; the services' pods wait for these. It runs again in each upgrade, and then updates the network files.
*/ -}}
{{- $part := dict "root" . "name" "founding" }}
{{- $name := include "zarathustra.name" $part }}
{{ include "zarathustra.job" (set $part "spec" (include "zarathustra.founding" .)) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [secrets], verbs: [create, update]}
  {{- if .Values.testnet.addMarket }}
  # The operators' pods wait for the market, so this Job publishes their keys for sealed models.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames:
      - {{ .Release.Name }}-administrator
      {{- range $index := until (int .Values.testnet.operators) }}
      - {{ $.Release.Name }}-operator-{{ add1 $index }}
      {{- end }}
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "zarathustra.labels" $part | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}]
{{- end }}

{{- define "zarathustra.founding" }}
backoffLimit: 3
template:
  metadata:
    labels: {{- include "zarathustra.podLabels" (dict "root" . "name" "founding") | nindent 6 }}
  spec:
    restartPolicy: Never
    serviceAccountName: {{ .Release.Name }}-founding
    {{- include "zarathustra.podCommon" . | nindent 4 }}
    containers:
      - name: founding
        image: {{ include "zarathustra.image" (dict "root" . "image" "runtime") }}
        imagePullPolicy: {{ .Values.imagePullPolicy }}
        args:
          - devnet.testnet
          - --rpc-url=http://{{ .Release.Name }}-chain:8545
          - --bootstrap-servers={{ .Release.Name }}-kafka:9092
          {{- include "zarathustra.announced" . | nindent 10 }}
          - --network-config={{ include "zarathustra.networkConfigStem" . }}
          {{- with .Values.testnet.addMarket }}
          - --add-market={{ . }}
          {{- end }}
          - --operators={{ .Values.testnet.operators }}
          - --directory=/var/lib/founding
          - --release={{ .Release.Name }}
        {{- include "zarathustra.containerSecurity" . | nindent 8 }}
        resources: {{- toYaml .Values.serviceDefaults.resources | nindent 10 }}
        volumeMounts:
          - {name: tmp, mountPath: /tmp}
          - {name: keys, mountPath: /var/lib/founding}
    volumes:
      - {name: tmp, emptyDir: {}}
      - {name: keys, emptyDir: {medium: Memory}}
{{- end }}
