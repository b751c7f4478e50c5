{{- include "zarathustra.applyFullname" . -}}
{{- if and .Values.testnet.enabled .Values.testnet.contributor }}
{{- /*
Publishes the example project, wins its first reward, and stores a funded account for the user in the Secret
RELEASE-guest. Like the founding Job, it runs in each revision and repeats nothing.
*/ -}}
{{- $part := dict "root" . "name" "contributor" }}
{{ include "zarathustra.job" (set $part "spec" (include "zarathustra.contributor" .)) }}
{{- end }}

{{- define "zarathustra.contributor" }}
backoffLimit: 3
template:
  metadata:
    labels: {{- include "zarathustra.podLabels" (dict "root" . "name" "contributor") | nindent 6 }}
  spec:
    restartPolicy: Never
    serviceAccountName: {{ include "zarathustra.name" (dict "root" . "name" "founding") }}
    {{- include "zarathustra.podCommon" . | nindent 4 }}
    containers:
      - name: contributor
        image: {{ include "zarathustra.image" (dict "root" . "image" "runtime") }}
        imagePullPolicy: {{ .Values.imagePullPolicy }}
        args:
          - devnet.contributor
          - --network=/run/zarathustra/network.json
          - --ipfs-url=http://{{ .Release.Name }}-store:9100
          - --guest=/tmp/guest
          - --release={{ .Release.Name }}
        {{- include "zarathustra.containerSecurity" . | nindent 8 }}
        resources: {{- toYaml .Values.serviceDefaults.resources | nindent 10 }}
        volumeMounts:
          - {name: tmp, mountPath: /tmp}
          - {name: deployment, mountPath: /run/zarathustra, readOnly: true}
    volumes:
      - {name: tmp, emptyDir: {}}
      - {name: deployment, configMap: {name: {{ .Release.Name }}-{{ include "zarathustra.networkConfig" . }}}}
{{- end }}
