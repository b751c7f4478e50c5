{{- /*
From values to workloads:

  serviceDefaults ◀ services.<name> ─┬─ (perOperator) ─▶ one workload for each operator
                                     └─────────────────▶ one workload
  settings ◀ services.<name>.settings ◀ operators.<name>.settings ─▶ the workload's settings

`settings.json` is generated from the services' declarations: it says what each service knows and needs.
*/ -}}

{{- /* JSON {"list": [{name, service, operator, spec, settings}, …]}, in the order of their names. */ -}}
{{- define "zarathustra.workloads" -}}
{{- $root := . -}}
{{- $known := .Files.Get "settings.json" | fromJson -}}
{{- $host := .Values.listen | default "0.0.0.0" -}}
{{- $running := include "zarathustra.operators" . | fromJson -}}
{{- $list := list -}}
{{- range $entry, $_ := .Values.services -}}
  {{- $service := include "zarathustra.program" $entry -}}
  {{- $spec := include "zarathustra.spec" (dict "root" $root "entry" $entry) | fromJson -}}
  {{- if eq $entry "relayer-evaluator" -}}
    {{- $_ := set $spec "enabled" ($root.Values.services.relayer | default dict).enabled -}}
  {{- end -}}
  {{- if has $service (list "gateway" "dropbox") -}}
    {{- /* 4 GiB of unfinished uploads, and the container's logs */ -}}
    {{- include "zarathustra.requestTemporaryStorage" (dict "resources" ($spec.resources | default dict) "size" "5Gi") -}}
  {{- end -}}
  {{- if and $root.Values.testnet.enabled (eq $service "performer") -}}
    {{- $_ := mustMergeOverwrite $spec (dict "settings" (include "zarathustra.enabledFormats" $root | fromJson)) -}}
  {{- end -}}
  {{- if and $root.Values.settings.BASES (eq $service "evaluator") -}}
    {{- include "zarathustra.mountBases" (dict "root" $root "spec" $spec) -}}
  {{- end -}}
  {{- if $spec.enabled -}}
    {{- $operators := ternary $running (dict "" dict) $spec.perOperator -}}
    {{- range $operator, $keys := $operators -}}
      {{- $name := ternary (printf "%s-%s" $entry $operator) $entry (ne $operator "") -}}
      {{- $builtIn := dict "HTTP_LISTEN" (printf "%s:9100" $host) "NODE_API_LISTEN" (printf "%s:9110" $host) -}}
      {{- $_ := set $builtIn "SIGNER_LISTEN" (printf "tcp:%s:9600" $host) -}}
      {{- $_ := set $builtIn "PUBLIC_LISTEN" (printf "%s:9108" $host) -}}
      {{- $_ := set $builtIn "EVALUATOR_ADDRESS" (printf "tcp:%s-relayer-evaluator:9100" $root.Release.Name) -}}
      {{- if and (eq $service "evaluator") (or (gt (int $spec.replicas) 1) $spec.autoscaling) -}}
        {{- $_ := set $builtIn "PEERS" (printf "%s-peers:9100" (include "zarathustra.name" (dict "root" $root "name" $name))) -}}
      {{- end -}}
      {{- if and $root.Values.testnet.enabled (has "float32-large" ($root.Values.engines | default list)) -}}
        {{- $_ := set $builtIn "LARGE" "true" -}}
      {{- end -}}
      {{- if $spec.disk.setting -}}
        {{- $place := clean (printf "/var/lib/zarathustra/%s" ($spec.disk.file | default "")) -}}
        {{- $_ := set $builtIn $spec.disk.setting $place -}}
      {{- end -}}
      {{- if $operator -}}
        {{- range $setting, $key := $root.Values.operatorFiles -}}
          {{- if $key -}}
            {{- $_ := set $builtIn $setting (dict "secret" $keys.existingSecret "key" $key) -}}
          {{- end -}}
        {{- end -}}
      {{- end -}}
      {{- $settings := dict -}}
      {{- range list $builtIn $root.Values.settings $spec.settings ($keys.settings | default dict) -}}
        {{- range $setting, $value := . -}}
          {{- if hasKey (index $known $service | default dict) $setting -}}
            {{- /* A number or a switch becomes text. `toString` would write 34359738368 as 3.4359738368e+10. */ -}}
            {{- $isText := or (kindIs "string" $value) (kindIs "map" $value) (kindIs "invalid" $value) -}}
            {{- $_ := set $settings $setting (ternary $value (toJson $value) $isText) -}}
          {{- end -}}
        {{- end -}}
      {{- end -}}
      {{- if and (eq $service "validator") ($root.Values.services.signer | default dict).enabled -}}
        {{- include "zarathustra.askSigner" (dict "root" $root "operator" $operator "spec" $spec "settings" $settings) -}}
      {{- end -}}
      {{- if and $root.Values.testnet.enabled (eq $service "portal") -}}
        {{- include "zarathustra.publishNetworkFile" (dict "root" $root "settings" $settings) -}}
      {{- end -}}
      {{- if and $root.Values.testnet.enabled $root.Values.testnet.addMarket -}}
        {{- include "zarathustra.awaitMarket" (dict "root" $root "settings" $settings) -}}
      {{- end -}}
      {{- $workload := dict "name" $name "service" $service "operator" $operator "spec" $spec "settings" $settings -}}
      {{- /* Only the replica that holds the lease works, so an autoscaler would add pods without lowering the load. */ -}}
      {{- $hasLease := or (eq $service "indexer") (and (eq $service "validator") (not $settings.SIGNER_URLS)) -}}
      {{- if and $hasLease $spec.autoscaling -}}
        {{- $_ := set $workload "spec" (set (deepCopy $spec) "autoscaling" dict) -}}
        {{- $_ := set $workload "ignoresAutoscaling" true -}}
      {{- end -}}
      {{- $list = append $list $workload -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- dict "list" $list | toJson -}}
{{- end }}

{{- /* The service that an entry of `services` runs. The relayer has an evaluator of its own. */ -}}
{{- define "zarathustra.program" -}}
{{ eq . "relayer-evaluator" | ternary "evaluator" . }}
{{- end }}

{{- /* A setting's file path in its pod. Renewable credentials and the denylist are reread, and track their source. */ -}}
{{- define "zarathustra.file" -}}
/run/{{ ternary "sources" "zarathustra" (regexMatch "^(KAFKA_SASL_TOKEN|KAFKA_SSL_[A-Z]+|SIGNER_[A-Z]+|DENYLIST)_FILE$" .) }}/{{ . }}
{{- end }}

{{- /* The settings of a workload as environment; dict "root" $ "workload" …. Files appear only as paths. */ -}}
{{- define "zarathustra.environment" -}}
{{- $known := index (.root.Files.Get "settings.json" | fromJson) .workload.service -}}
{{- $root := .root -}}
{{- range $setting, $value := .workload.settings }}
{{- if kindIs "map" $value }}
- name: {{ $setting }}{{ if eq (index $known $setting).type "secret" }}_FILE{{ end }}
  {{- if has (index $known $setting).type (list "secret" "path") }}
  value: {{ include "zarathustra.file" $setting }}
  {{- else }}
  valueFrom:
    {{- if $value.secret }}
    secretKeyRef: {name: {{ tpl $value.secret $root }}, key: {{ $value.key }}}
    {{- else }}
    configMapKeyRef: {name: {{ tpl $value.configMap $root }}, key: {{ $value.key }}}
    {{- end }}
  {{- end }}
{{- else }}
- name: {{ $setting }}
  value: {{ tpl $value $root | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The sources of a workload's files, for a projected volume; empty when it has none. */ -}}
{{- define "zarathustra.sources" -}}
{{- $known := index (.root.Files.Get "settings.json" | fromJson) .workload.service -}}
{{- $root := .root -}}
{{- range $setting, $value := .workload.settings }}
{{- if and (kindIs "map" $value) (has (index $known $setting).type (list "secret" "path")) }}
- {{ ternary "secret" "configMap" (hasKey $value "secret") }}:
    name: {{ tpl ($value.secret | default $value.configMap) $root }}
    items: [{key: {{ $value.key }}, path: {{ $setting }}}]
{{- end }}
{{- end }}
{{- end }}
