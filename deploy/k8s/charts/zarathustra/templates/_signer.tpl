{{- /*
With a signer, an operator's validators have neither the voting key nor a vote log: they ask it, and all replicas vote.
Changes a validator's `spec` and `settings`; dict "root" $ "operator" "main" "spec" … "settings" ….
*/ -}}
{{- define "zarathustra.askSigner" -}}
{{- $name := include "zarathustra.name" (dict "root" .root "name" (printf "signer-%s" .operator)) -}}
{{- $_ := set .settings "SIGNER_URLS" (printf "tcp:%s:9600" $name) -}}
{{- range list "BLS_KEY_FILE" "BLS_KEY_PASSWORD" "VOTE_LOG_FILE" -}}
  {{- $_ := unset $.settings . -}}
{{- end -}}
{{- $_ := set .spec "disk" dict -}}
{{- end }}

{{- /* The voting settings that a workload lacks, which settings.json cannot express. Takes the workload. */ -}}
{{- define "zarathustra.wrongVoting" -}}
{{- $needed := list -}}
{{- if eq .service "signer" -}}
  {{- $needed = list "SIGNER_CERT_FILE" "SIGNER_KEY_FILE" "SIGNER_CA_FILE" -}}
{{- else if and (eq .service "validator") (not .settings.SIGNER_URLS) -}}
  {{- $needed = list "BLS_KEY_FILE" "BLS_KEY_PASSWORD" "VOTE_LOG_FILE" -}}
{{- end -}}
{{- range $needed }}
  {{- if not (index $.settings .) }}
    - {{ $.name }} needs the setting {{ . }}
  {{- end }}
{{- end }}
{{- end }}
