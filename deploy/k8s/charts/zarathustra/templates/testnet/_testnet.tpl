{{- /*
The default FORMATS. It is not a value, because `helm upgrade --reuse-values` would keep the previous list. It has the
standard formats too, for operators whose `tag` is still that of the previous release.
*/ -}}
{{- define "zarathustra.testnetFormats" -}}
evaluator/2,evaluator/3,evaluator/4,evaluator/5,evaluator/6,evaluator/7,evaluator/8,evaluator/9,evaluator/10,evaluator/11,evaluator/12,float32,architecture/2,architecture/3,architecture/4,architecture/5,architecture/6,evaluator/13,evaluator/14
{{- end }}

{{- /* JSON {FORMATS}: the setting that the test network's performers share. */ -}}
{{- define "zarathustra.enabledFormats" -}}
{{- $own := (.Values.services.performer | default dict).settings | default dict -}}
{{- $enabled := dict "FORMATS" (include "zarathustra.testnetFormats" .) -}}
{{- range list .Values.settings .Values.serviceDefaults.settings $own -}}
  {{- if hasKey . "FORMATS" }}{{ $_ := set $enabled "FORMATS" .FORMATS }}{{ end -}}
{{- end -}}
{{- toJson $enabled -}}
{{- end }}

{{- /* The founding Job's arguments that decide what the network file says. */ -}}
{{- define "zarathustra.announced" -}}
- --ipfs-url=http://{{ .Release.Name }}-store:9100
{{- if (.Values.services.relayer | default dict).enabled }}
- --relayer-url=http://{{ .Release.Name }}-relayer:9100
{{- end }}
{{- if (.Values.services.gateway | default dict).enabled }}
- --gateway-url=http://{{ .Release.Name }}-gateway:9108
- --upload-url=http://{{ .Release.Name }}-gateway:9108
{{- else if .Values.services.dropbox.enabled }}
- --upload-url=http://{{ .Release.Name }}-dropbox:9100
{{- end }}
{{- with .Values.engines }}
- --engines={{ join "," . }}
{{- end }}
{{- with .Values.settings.BASES }}
- --bases={{ tpl . $ }}
{{- end }}
{{- $formats := (include "zarathustra.enabledFormats" . | fromJson).FORMATS }}
{{- if kindIs "string" $formats }}
- --formats={{ tpl $formats . }}
{{- end }}
{{- end }}

{{- /*
The ConfigMap with the network files, without the release's name. The name changes with the content, so that a new pod
waits for the founding Job during an upgrade. Under a fixed name, it would start with the previous files.
*/ -}}
{{- define "zarathustra.networkConfig" -}}
{{ include "zarathustra.networkConfigStem" . }}{{ with .Values.testnet.addMarket }}-{{ . }}{{ end }}
{{- end }}

{{- define "zarathustra.networkConfigStem" -}}
network-{{ include "zarathustra.announced" . | sha256sum | trunc 8 }}
{{- end }}

{{- /* Makes a service restart, and wait until the founding Job has added the market; dict "root" $ "settings" …. */ -}}
{{- define "zarathustra.awaitMarket" -}}
{{- if .settings.DEPLOYMENT_FILE -}}
  {{- $name := printf "%s-%s" .root.Release.Name (include "zarathustra.networkConfig" .root) -}}
  {{- $_ := set .settings "DEPLOYMENT_FILE" (dict "configMap" $name "key" "deployment.json") -}}
{{- end -}}
{{- end }}

{{- /* Makes a portal publish the network file, unless it has its own endpoints; dict "root" $ "settings" …. */ -}}
{{- define "zarathustra.publishNetworkFile" -}}
{{- if not (or .settings.NETWORK_FILE .settings.PUBLIC_RPC_URLS) -}}
  {{- $name := printf "%s-%s" .root.Release.Name (include "zarathustra.networkConfig" .root) -}}
  {{- $_ := set .settings "NETWORK_FILE" (dict "configMap" $name "key" "public-network.json") -}}
  {{- if not (.root.Values.services.relayer | default dict).enabled -}}
    {{- $_ := unset .settings "RELAYER_URLS" -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- /*
JSON of the operators whose services run. In a test network, the three entries of values-testnet.yaml are shortened or
continued to `testnet.operators`. No Secret gets a second entry, because two validators with one key would be slashed.
*/ -}}
{{- define "zarathustra.operators" -}}
{{- $operators := deepCopy .Values.operators -}}
{{- if .Values.testnet.enabled -}}
  {{- $listed := 3 -}}
  {{- $count := int .Values.testnet.operators -}}
  {{- $names := dict -}}
  {{- range $name, $own := $operators }}{{ $_ := set $names (tpl $own.existingSecret $) $name }}{{ end -}}
  {{- range $index := until (max $count $listed | int) -}}
    {{- $number := add1 $index -}}
    {{- $secret := printf "%s-operator-%d" $.Release.Name $number -}}
    {{- $hasEntry := or (hasKey $names $secret) (hasKey $operators (toString $number)) -}}
    {{- if gt $number $count -}}
      {{- $_ := unset $operators (get $names $secret) -}}
    {{- else if and (gt $number $listed) (not $hasEntry) -}}
      {{- $_ := set $operators (toString $number) (dict "existingSecret" $secret) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toJson $operators -}}
{{- end }}

{{- /* Unknown engines, and operators that would leave a test network without a quorum or a pod without its Secret. */ -}}
{{- define "zarathustra.wrongTestnet" -}}
{{- if .Values.testnet.enabled }}
  {{- $engines := list "cpu" "cuda" "exact" "exact-large" "float32" "float32-large" }}
  {{- range .Values.engines }}
    {{- if not (has . $engines) }}
      - engines: {{ . }} is not one of {{ join ", " $engines }}
    {{- end }}
  {{- end }}
  {{- $count := int .Values.testnet.operators }}
  {{- $running := dict }}
  {{- range $name, $own := include "zarathustra.operators" . | fromJson }}
    {{- $secret := tpl $own.existingSecret $ }}
    {{- $number := trimPrefix (printf "%s-operator-" $.Release.Name) $secret | atoi }}
    {{- if and $number (le $number $count) }}
      {{- $_ := set $running $secret true }}
    {{- else if and $number (not (lookup "v1" "Secret" $.Release.Namespace $secret)) }}
      - operators.{{ $name }}: nothing writes the Secret {{ $secret }}, because testnet.operators is {{ $count }}
    {{- end }}
  {{- end }}
  {{- /* A release without any operator only founds the network, for other releases to run. */}}
  {{- if and .Values.operators (lt (mul 3 (len $running)) (mul 2 $count)) }}
    - operators: a quorum needs two thirds of the {{ $count }} testnet.operators, but only {{ len $running }} would run
  {{- end }}
  {{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-sites" .Release.Name) | dig "data" "site-1" "" }}
    {{- $founders := splitList "," . | len }}
    {{- if ne $founders $count }}
      - testnet.operators must stay {{ $founders }}, as the network was founded (docs/guides/test-networks.md#start-over)
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
