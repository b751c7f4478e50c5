{{- /* Fails with one message that lists every missing or contradictory value, one per line. */ -}}
{{- define "zarathustra.check" -}}
{{- $wrong := printf "%s\n%s\n%s" (include "zarathustra.wrongNames" .) (include "zarathustra.wrongWorkloads" .) (include "zarathustra.wrongSite" .) -}}
{{- $wrong = printf "%s\n%s\n%s" $wrong (include "zarathustra.wrongExtras" .) (include "zarathustra.wrongTestnet" .) -}}
{{- $wrong = regexReplaceAll "\\s*\n\\s*" $wrong "\n" | trim -}}
{{- if $wrong -}}
{{- fail (printf "these values are wrong:\n%s\n" $wrong) -}}
{{- end -}}
{{- end }}

{{- /* Services and settings that do not exist. */ -}}
{{- define "zarathustra.wrongNames" -}}
{{- $known := .Files.Get "settings.json" | fromJson }}
{{- $all := dict }}
{{- range $known }}{{ $_ := merge $all . }}{{ end }}
{{- range $service, $own := .Values.services }}
  {{- $program := include "zarathustra.program" $service }}
  {{- if not (hasKey $known $program) }}
    - services.{{ $service }}: there is no such service
  {{- else }}
    {{- range $setting, $_ := ($own | default dict).settings }}
      {{- if not (hasKey (index $known $program) $setting) }}
        - services.{{ $service }}.settings: {{ $service }} has no setting {{ $setting }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $setting, $_ := .Values.settings }}
  {{- if not (hasKey $all $setting) }}
    - settings: no service has a setting {{ $setting }}; other variables go into serviceDefaults.extraEnv
  {{- end }}
{{- end }}
{{- range $operator, $own := .Values.operators }}
  {{- $taken := dict }}
  {{- range (include "zarathustra.workloads" $ | fromJson).list }}
    {{- if eq .operator $operator }}{{ $_ := merge $taken .settings }}{{ end }}
  {{- end }}
  {{- range $setting, $_ := $own.settings }}
    {{- if not (hasKey $taken $setting) }}
      - operators.{{ $operator }}.settings: no service of an operator has a setting {{ $setting }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* Workloads that could not work. */ -}}
{{- define "zarathustra.wrongWorkloads" -}}
{{- $known := .Files.Get "settings.json" | fromJson }}
{{- $workloads := (include "zarathustra.workloads" . | fromJson).list }}
{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
  - enabled is false, which only a parent chart can obey: add `condition: {{ .Chart.Name }}.enabled` to its dependency
{{- end }}
{{- $claims := list (include "zarathustra.broker" . | fromJson).existingClaim }}
{{- if not $workloads }}
  - no service would run: name an operator in operators, or enable a service that needs none
{{- end }}
{{- range $workloads }}
  {{- $workload := . }}
  {{- range $setting, $declared := index $known .service }}
    {{- if and $declared.required (not (index $workload.settings $setting)) }}
      - {{ $workload.name }} needs the setting {{ $setting }}
    {{- end }}
  {{- end }}
  {{- include "zarathustra.wrongVoting" . }}
  {{- $runsMore := or (gt (int .spec.replicas) 1) (not (empty .spec.autoscaling)) }}
  {{- if and .spec.disk (not .spec.disk.perReplica) $runsMore }}
    - {{ .name }} has one disk and runs once: replicas must be 1, without autoscaling
  {{- end }}
  {{- if and .spec.disk (not (or .spec.disk.size .spec.disk.existingClaim)) }}
    - {{ .name }} has a disk without a size or an existingClaim; storageClassName sets the class of all disks
  {{- end }}
  {{- with .spec.disk.existingClaim }}
    {{- if or $runsMore (has . $claims) }}
      - {{ $workload.name }} would share the claim {{ . }}: an existingClaim needs one replica, operator and service
    {{- end }}
    {{- $claims = append $claims . }}
    {{- include "zarathustra.wrongClaim" (dict "root" $ "workload" $workload) }}
  {{- end }}
  {{- if and .settings.KAFKA_INSTANCE_ID $runsMore }}
    - {{ .name }} has replicas, which would take the partitions from each other: remove KAFKA_INSTANCE_ID
  {{- end }}
  {{- if and (eq (.spec.autoscaling.by | default "") "queue") (ne .service "evaluator") }}
    - {{ .name }} has no queue of rounds: only the evaluator scales by queue
  {{- end }}
  {{- if gt (len (include "zarathustra.name" (dict "root" $ "name" .name))) 52 }}
    - {{ .name }}: with the release's name it has more than 52 letters
  {{- end }}
{{- end }}
{{- range $service, $_ := .Values.services }}
  {{- $spec := include "zarathustra.spec" (dict "root" $ "entry" $service) | fromJson }}
  {{- if and $spec.enabled $spec.perOperator (not $.Values.operators) }}
    - {{ $service }} runs for operators, and there is none: name one in operators
  {{- end }}
{{- end }}
{{- end }}

{{- /*
Kubernetes lets an upgrade replace an `existingClaim`. The service would then start without its data, such as the votes
that protect a validator from slashing; dict "root" $ "workload" ….
*/ -}}
{{- define "zarathustra.wrongClaim" -}}
{{- $spec := .workload.spec }}
{{- $name := include "zarathustra.name" (dict "root" .root "name" .workload.name) }}
{{- $running := lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name }}
{{- range $running | dig "spec" "template" "spec" "volumes" list }}
  {{- $claim := dig "persistentVolumeClaim" "claimName" "" . }}
  {{- if and (eq .name "disk") (ne $claim $spec.disk.existingClaim) (not $spec.maintenance) }}
    - {{ $.workload.name }} would leave its data on the claim {{ $claim }}: set its maintenance to true until you have moved the data (docs/guides/maintenance.md#replace-a-claim)
  {{- end }}
{{- end }}
{{- end }}
