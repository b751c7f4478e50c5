{{- include "zarathustra.applyFullname" . -}}
{{- /*
Refuses a rollback to this revision if one of its images cannot read the deployment file any more. That file is not
part of the release, so a rollback keeps a market that was added later. Helm runs the hooks of the revision to which it
returns, so this cannot stop a rollback to chart 0.9.0 or earlier.
*/ -}}
{{- $checked := list }}
{{- /* The rollback creates the chart's own accounts only after its hooks. */}}
{{- $account := .Values.serviceDefaults.serviceAccount | default dict }}
{{- $existingAccount := empty $account.create | ternary (pick $account "name") dict }}
{{- range (include "zarathustra.workloads" . | fromJson).list }}
{{- $image := include "zarathustra.image" (dict "root" $ "image" .spec.image "operator" .operator) }}
{{- $file := .settings.DEPLOYMENT_FILE }}
{{- if and (kindIs "map" $file) (not (has (list $image $file) $checked)) }}
{{- $checked = append $checked (list $image $file) }}
{{- $part := dict "root" $ "name" (printf "rollback-%s" .name) }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zarathustra.name" $part }}
  labels: {{- include "zarathustra.podLabels" $part | nindent 4 }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  restartPolicy: Never
  {{- include "zarathustra.identity" (dict "root" $ "account" $existingAccount) | nindent 2 }}
  {{- include "zarathustra.podCommon" $ | nindent 2 }}
  containers:
    - name: rollback
      image: {{ $image }}
      imagePullPolicy: {{ $.Values.imagePullPolicy }}
      command:
        - python
        - -c
        - |
          import os, pathlib, sys
          from zarathustra.chain.deployments.deployment import load_record
          from zarathustra.core.errors import Invalid
          file = pathlib.Path(os.environ["DEPLOYMENT_FILE"])
          try:
              if file.exists():  # a test network's founding Job may still have to write it
                  load_record(file)
          except Invalid as error:
              sys.exit(f"The rollback is refused, because {sys.argv[1]} would not start: {error}. See {sys.argv[2]}")
      args: [{{ $image | quote }}, "docs/guides/maintenance.md#roll-back"]
      env: [{name: DEPLOYMENT_FILE, value: /run/sources/DEPLOYMENT_FILE}]
      {{- include "zarathustra.containerSecurity" $ | nindent 6 }}
      resources: {{- toYaml $.Values.serviceDefaults.resources | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: sources, mountPath: /run/sources, readOnly: true}
  volumes:
    - {name: tmp, emptyDir: {}}
    - name: sources
      projected:
        sources:
          - {{ ternary "secret" "configMap" (hasKey $file "secret") }}:
              name: {{ tpl ($file.secret | default $file.configMap) $ }}
              items: [{key: {{ $file.key }}, path: DEPLOYMENT_FILE}]
              optional: true
{{- end }}
{{- end }}
