{{- include "zarathustra.applyFullname" . -}}
{{- /* `helm test`: every service of the release says that it is ready. See also `doctor.yaml`. */ -}}
{{- $part := dict "root" . "name" "test" }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.podLabels" $part | nindent 4 }}
  annotations: {helm.sh/hook: test, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
spec:
  restartPolicy: Never
  {{- include "zarathustra.commonIdentity" . | nindent 2 }}
  {{- include "zarathustra.podCommon" . | nindent 2 }}
  containers:
    - name: test
      image: {{ include "zarathustra.image" (dict "root" . "image" "runtime") }}
      imagePullPolicy: {{ .Values.imagePullPolicy }}
      command:
        - python
        - -c
        - |
          import sys, urllib.request
          for url in sys.argv[1:]:
              print(url, urllib.request.urlopen(url, timeout=10).read().decode())
      args:
        {{- range (include "zarathustra.workloads" . | fromJson).list }}
        - http://{{ include "zarathustra.name" (dict "root" $ "name" .name) }}:9100/readyz
        {{- end }}
      {{- include "zarathustra.containerSecurity" . | nindent 6 }}
      resources: {{- toYaml .Values.serviceDefaults.resources | nindent 8 }}
