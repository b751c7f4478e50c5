{{- /*
A Job; dict "root" $ "name" "topics" "spec" "YAML". A Job cannot be changed, so its name ends in a hash of its spec.
Helm's revision alone would not do: it is always 1 under `helm template`, with which Argo CD renders charts.
*/ -}}
{{- define "zarathustra.job" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "zarathustra.name" . }}-{{ print .root.Release.Revision .spec | sha256sum | trunc 8 }}
  labels: {{- include "zarathustra.labels" . | nindent 4 }}
spec: {{- .spec | trim | nindent 2 }}
{{- end }}
