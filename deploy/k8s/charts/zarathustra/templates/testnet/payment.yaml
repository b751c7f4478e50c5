{{- include "zarathustra.applyFullname" . -}}
{{- if .Values.testnet.enabled }}
{{- /* The last step of `helm test`: submits a model to a new project, and waits for its payment. */ -}}
{{- $part := dict "root" . "name" "payment" }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.podLabels" $part | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 840
  {{- include "zarathustra.commonIdentity" . | nindent 2 }}
  {{- include "zarathustra.podCommon" . | nindent 2 }}
  containers:
    - name: payment
      image: {{ include "zarathustra.image" (dict "root" . "image" "runtime") }}
      imagePullPolicy: {{ .Values.imagePullPolicy }}
      args:
        - devnet.smoke_test
        - --network=/run/zarathustra/network.json
        {{- if .Values.testnet.contributor }}
        - --after-example
        {{- end }}
      {{- include "zarathustra.containerSecurity" . | nindent 6 }}
      resources: {{- toYaml .Values.serviceDefaults.resources | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: deployment, mountPath: /run/zarathustra, readOnly: true}
  volumes:
    - {name: tmp, emptyDir: {}}
    - {name: deployment, configMap: {name: {{ .Release.Name }}-deployment}}
{{- end }}
