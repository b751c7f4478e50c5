{{- /*
Adds a user's variables, volumes and containers to a pod; dict "spec" … "pod" "YAML of the pod's spec". A variable
replaces the chart's own of that name, because server-side apply rejects a duplicate.
*/ -}}
{{- define "zarathustra.addExtras" -}}
{{- $pod := fromYaml .pod -}}
{{- with $pod.Error }}{{ fail . }}{{ end -}}
{{- $main := first $pod.containers -}}
{{- range $extra := .spec.extraEnv -}}
  {{- range $main.env -}}
    {{- if eq .name $extra.name }}{{ $_ := set $main "env" (without $main.env .) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- $targets := dict
  "extraEnv" (list $main "env")
  "extraEnvFrom" (list $main "envFrom")
  "extraVolumeMounts" (list $main "volumeMounts")
  "extraVolumes" (list $pod "volumes")
  "extraContainers" (list $pod "containers")
  "initContainers" (list $pod "initContainers")
-}}
{{- range $value, $target := $targets -}}
  {{- $parent := first $target -}}
  {{- $field := last $target -}}
  {{- with get $.spec $value -}}
    {{- $_ := set $parent $field (concat (get $parent $field | default list) .) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $pod -}}
{{- end }}

{{- /*
JSON of an entry of `services` with its defaults; dict "root" $ "entry" "validator". An evaluator runs untrusted code,
so it inherits nothing that can carry a secret.
*/ -}}
{{- define "zarathustra.spec" -}}
{{- $own := deepCopy (index .root.Values.services .entry | default dict) -}}
{{- $defaults := deepCopy .root.Values.serviceDefaults -}}
{{- if eq (include "zarathustra.program" .entry) "evaluator" -}}
  {{- $defaults = omit $defaults "extraEnv" "extraEnvFrom" "extraVolumeMounts" "extraVolumes" "extraContainers" "initContainers" "serviceAccount" -}}
{{- end -}}
{{- if $own.serviceAccount -}}
  {{- $defaults = omit $defaults "serviceAccount" -}}
  {{- if $own.serviceAccount.create -}}
    {{- $_ := set $own.serviceAccount "name" ($own.serviceAccount.name | default (printf "%s-%s" .root.Release.Name .entry)) -}}
  {{- end -}}
{{- end -}}
{{- mustMergeOverwrite $defaults $own | toJson -}}
{{- end }}

{{- /* The name of a service account, or nothing for the namespace's default; dict "root" $ "account" …. */ -}}
{{- define "zarathustra.accountName" -}}
{{- with .account -}}
{{ .name | default (empty .create | ternary "" (printf "%s-services" $.root.Release.Name)) }}
{{- end -}}
{{- end }}

{{- /* A pod's service account; dict "root" $ "account" …. */ -}}
{{- define "zarathustra.identity" -}}
automountServiceAccountToken: {{ (.account | default dict).automountServiceAccountToken | default false }}
{{- with include "zarathustra.accountName" . }}
serviceAccountName: {{ . | quote }}
{{- end }}
{{- end }}

{{- /* The same for a pod that is not one of `services`. It runs none of the user's containers, so it needs no token. */ -}}
{{- define "zarathustra.commonIdentity" -}}
{{ include "zarathustra.identity" (dict "root" . "account" (pick (.Values.serviceDefaults.serviceAccount | default dict) "create" "name")) }}
{{- end }}

{{- /* Extras that contradict a workload's settings, or would give an evaluator a secret. */ -}}
{{- define "zarathustra.wrongExtras" -}}
{{- $workloads := (include "zarathustra.workloads" . | fromJson).list }}
{{- $trusted := list (include "zarathustra.accountName" (dict "root" . "account" .Values.serviceDefaults.serviceAccount)) }}
{{- range $workloads }}
  {{- if ne .service "evaluator" }}
    {{- $trusted = append $trusted (include "zarathustra.accountName" (dict "root" $ "account" .spec.serviceAccount)) }}
  {{- end }}
{{- end }}
{{- range $workload := $workloads }}
  {{- range .spec.extraEnv }}
    {{- $setting := trimPrefix "ZARATHUSTRA_" .name }}
    {{- if or (hasKey $workload.settings $setting) (hasKey $workload.settings (trimSuffix "_FILE" $setting)) }}
      - {{ $workload.name }} has {{ .name }} in extraEnv, but already gets that setting: change it in settings
    {{- else if hasSuffix "_LANDLOCK" $setting }}
      - {{ $workload.name }} has {{ .name }} in extraEnv, which is for development only
    {{- end }}
  {{- end }}
  {{- if eq .service "evaluator" }}
    {{- $extras := pick .spec "extraEnv" "extraEnvFrom" "extraVolumes" "extraContainers" "initContainers" | toJson }}
    {{- range regexFindAll "\"(secret|secretRef|secretKeyRef|serviceAccountToken|csi)\":" $extras -1 }}
      - {{ $workload.name }} runs untrusted code, and must get no secret: remove {{ trimSuffix ":" . }} from its values
    {{- end }}
    {{- $account := .spec.serviceAccount | default dict }}
    {{- if or $account.automountServiceAccountToken (has $account.name (compact $trusted)) }}
      - {{ .name }} runs untrusted code: its serviceAccount must be its own, without automountServiceAccountToken
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
