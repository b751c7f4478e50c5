{{- /*
Makes `fullnameOverride` the release's name, in names, labels and the templates in values, so that one release can have
this chart twice. Every template calls it first. It replaces `.Release`, whose content a parent chart shares.
*/ -}}
{{- define "zarathustra.applyFullname" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name -}}
{{- $_ := set . "Release" (merge (dict "Name" $name) .Release (dict "HelmName" .Release.Name)) -}}
{{- end }}

{{- /* The name of one part of the release; dict "root" $ "name" "validator-main". */ -}}
{{- define "zarathustra.name" -}}
{{ printf "%s-%s" .root.Release.Name .name }}
{{- end }}

{{- /* A part's selector labels. */ -}}
{{- define "zarathustra.selector" -}}
app.kubernetes.io/name: zarathustra
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .name }}
{{- end }}

{{- /* A pod's labels, with a service's `podLabels` as "own". They omit the chart's version, which would restart it. */ -}}
{{- define "zarathustra.podLabels" -}}
{{- $custom := .own | default .root.Values.serviceDefaults.podLabels | default dict -}}
{{- merge (include "zarathustra.selector" . | fromYaml) $custom | toYaml -}}
{{- end }}

{{- define "zarathustra.labels" -}}
{{ include "zarathustra.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
helm.sh/chart: {{ .root.Chart.Name }}-{{ .root.Chart.Version }}
{{- end }}

{{- /* One of our images; dict "root" $ "image" "runtime", and "operator" "main" if it runs for one. */ -}}
{{- define "zarathustra.image" -}}
{{- $image := index .root.Values.images .image -}}
{{- if not (or $image.repository $image.tag $image.digest) -}}
  {{- $image = .root.Values.images.runtime -}}
{{- end -}}
{{- $repository := $image.repository | default "zarathustra-evaluator" -}}
{{- $own := (get .root.Values.operators (.operator | default "") | default dict).tag -}}
{{- $repository = include "zarathustra.inRegistry" (list .root $repository) -}}
{{- if and $image.digest (not $own) -}}
{{ $repository }}@{{ $image.digest }}
{{- else -}}
{{ $repository }}:{{ coalesce $own $image.tag .root.Chart.AppVersion }}
{{- end -}}
{{- end }}

{{- /* An image in `global.imageRegistry`, which replaces the registry that it names; list $ "ghcr.io/a/b:1". */ -}}
{{- define "zarathustra.inRegistry" -}}
{{- $registry := ((first .).Values.global | default dict).imageRegistry | default "" | trimSuffix "/" -}}
{{- $image := last . -}}
{{- if and $registry (not (hasPrefix (print $registry "/") $image)) -}}
  {{- $image = printf "%s/%s" $registry (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "") -}}
{{- end -}}
{{- $image -}}
{{- end }}

{{- /* The pod and container security contexts that the restricted Pod Security Standard requires. */ -}}
{{- define "zarathustra.podSecurity" -}}
securityContext:
  runAsNonRoot: true
  {{- /* `helm upgrade --reuse-values` has the values of the release before: 0.1.0 knew neither `user` nor `listen`. */}}
  {{- with ternary .Values.user 10001 (hasKey .Values "listen") }}
  runAsUser: {{ int64 . }}
  runAsGroup: {{ int64 . }}
  fsGroup: {{ int64 . }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch # otherwise each start visits every file, and makes private ones group-readable
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "zarathustra.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* The common fields of a pod that is not one of `services`, and so is placed by `serviceDefaults`. */ -}}
{{- define "zarathustra.podCommon" -}}
{{ include "zarathustra.podFields" (dict "root" . "spec" .Values.serviceDefaults) }}
{{- end }}

{{- /* Fields of all pods; dict "root" $ "spec" …. Service links are off: their variables would look like settings. */ -}}
{{- define "zarathustra.podFields" -}}
enableServiceLinks: false
{{ include "zarathustra.podSecurity" .root }}
{{- with .spec.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .spec.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .spec.affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .spec.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- $pullSecrets := list }}
{{- range list .root.Values (.root.Values.global | default dict) }}
  {{- range .imagePullSecrets }}
    {{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
  {{- end }}
{{- end }}
{{- with uniq $pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /*
Adds a request for /tmp; dict "resources" … "size" "1Gi". A user's request or limit wins: Kubernetes would reject a pod
whose request exceeds its limit.
*/ -}}
{{- define "zarathustra.requestTemporaryStorage" -}}
{{- if not (hasKey (.resources.limits | default dict) "ephemeral-storage") -}}
  {{- $_ := merge .resources (dict "requests" (dict "ephemeral-storage" .size)) -}}
{{- end -}}
{{- end }}

{{- /*
A disk of a StatefulSet; dict "root" $ "disk" {size, storageClassName}. The API server would add `apiVersion` and
`kind` itself, and Argo CD with server-side apply would then find the StatefulSet out of sync forever.
*/ -}}
{{- define "zarathustra.disk" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: disk}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .disk.storageClassName | default .root.Values.storageClassName }}
    storageClassName: {{ . }}
    {{- end }}
    resources: {requests: {storage: {{ .disk.size }}}}
{{- end }}

{{- /* The volume that replaces such a disk if it has an `existingClaim`. Takes the disk. */ -}}
{{- define "zarathustra.existingDisk" -}}
{{- with .existingClaim -}}
- {name: disk, persistentVolumeClaim: {claimName: {{ . | quote }}}}
{{- end -}}
{{- end }}

{{- /*
How a StatefulSet treats its pods; dict "root" $ "name" …. By default it waits for a broken pod, also when its template is
good again: `helm rollback` would not repair a bad upgrade. Nobody can change the field of an existing one, so it keeps
what it has; docs/older-releases.md says how to recreate it.
*/ -}}
{{- define "zarathustra.podManagement" -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .root.Release.Namespace (include "zarathustra.name" .) -}}
{{- $existing | dig "spec" "podManagementPolicy" "Parallel" -}}
{{- end }}

{{- /* JSON of the values of the release's Kafka broker, or {} if it has none. Reused values may lack `kafka`. */ -}}
{{- define "zarathustra.broker" -}}
{{- $own := .Values.kafka | default dict -}}
{{- if .Values.testnet.enabled -}}
  {{- mustMergeOverwrite (deepCopy $own) (deepCopy .Values.testnet.kafka) | toJson -}}
{{- else -}}
  {{- $own.enabled | default false | ternary $own dict | toJson -}}
{{- end -}}
{{- end }}
