#!/bin/sh
# Starts Alertmanager so that it sends all alerts to ALERT_WEBHOOK_URL, or to nobody if that is empty.
#
# Alertmanager does not read variables, so this script writes its configuration. Arguments are passed on to it. The
# image has only BusyBox's shell.
set -euf

url=${ALERT_WEBHOOK_URL:-}

main() {
    validate_url
    umask 077
    folder=$(mktemp -d)
    trap 'rm -r "$folder"' EXIT
    print_configuration > "$folder/alertmanager.yaml"

    mkfifo "$folder/log"
    redact_log < "$folder/log" >&2 &
    alertmanager --config.file="$folder/alertmanager.yaml" --cluster.listen-address= "$@" > "$folder/log" 2>&1 &
    alertmanager=$!
    trap 'kill "$alertmanager"' TERM INT
    status=0
    wait "$alertmanager" || status=$?
    wait # after a signal, Alertmanager still saves its silences
    exit "$status"
}

validate_url() {
    case $url in
        *[[:space:][:cntrl:]\'\"\\{}\<\>]*) refuse "has a space, a quote, a backslash or a bracket" ;;
        "" | http://[!/]* | https://[!/]*) ;;
        *) refuse "must start with https:// or http:// and a host name" ;;
    esac
}

refuse() {
    echo "ALERT_WEBHOOK_URL $1. Copy the webhook's URL again, and run your usual \`up\` command." >&2
    exit 2
}

print_configuration() {
    cat << END
route:
  receiver: operator
  group_by: [alertname]
  group_wait: 30s # services that fail together share a message
  group_interval: 1m # the longest delay of a recovery's message
  repeat_interval: 4h
receivers:
  - name: operator
END
    print_receiver
}

# Slack and Discord reject Alertmanager's own JSON. Their paths identify them, because each has several host names.
print_receiver() {
    title='{{ if eq .Status "firing" }}Firing{{ else }}Resolved{{ end }}: {{ .GroupLabels.alertname }}'
    # The link comes first, because a long message is cut off. A summary can quote a peer's URL, in which Slack would
    # take <!channel> for a mention.
    text='{{ with or .CommonAnnotations.runbook_url .CommonAnnotations.runbook }}Runbook: {{ . }}{{ end }}'
    text=$text'{{ range .Alerts }}{{ "\n" }}{{ if eq .Status "resolved" }}resolved{{ else }}{{ .Labels.severity }}'
    text=$text'{{ end }}: {{ reReplaceAll "[<>]" "" .Annotations.summary }}{{ end }}'
    # Discord refuses a message whose title links to a host without a dot, as Alertmanager's default link does.
    link='{{ with .CommonAnnotations.runbook_url }}{{ if match "^https?://[^/]+[.]" . }}{{ . }}{{ end }}{{ end }}'

    case $url in
        "")
            echo "ALERT_WEBHOOK_URL is not set, so alerts are sent to nobody." >&2
            ;;
        */services/T*/B*/* | */slack | */slack\?*)
            echo "Alerts are sent in Slack's format." >&2
            echo "    slack_configs:"
            printf "      - {send_resolved: true, api_url: '%s', title: '%s', text: '%s'," "$url" "$title" "$text"
            printf " fallback: '%s', title_link: '%s'}\n" "$title" "$link"
            ;;
        */api/webhooks/[0-9]*/* | */api/v[0-9]*/webhooks/[0-9]*/*)
            echo "Alerts are sent in Discord's format." >&2
            echo "    discord_configs:"
            printf "      - {send_resolved: true, webhook_url: '%s'," "$url"
            printf " title: '%s', message: '%s'}\n" "$title" "$text"
            ;;
        *)
            echo "Alerts are sent as Alertmanager's JSON." >&2
            printf "    webhook_configs: [{send_resolved: true, url: '%s'}]\n" "$url"
            ;;
    esac
}

# Alertmanager logs a receiver's error page, which may quote the path, and some of its versions log the whole URL.
redact_log() {
    secrets=$url
    for part in $(printf %s "$url" | tr '/?&=@:#' ' '); do
        [ ${#part} -lt 8 ] || secrets="$secrets $part" # shorter parts, such as `api`, also occur in ordinary lines
    done
    while IFS= read -r line; do
        for secret in $secrets; do
            redacted=
            while [ "${line#*"$secret"}" != "$line" ]; do
                redacted="$redacted${line%%"$secret"*}<secret>"
                line=${line#*"$secret"}
            done
            line=$redacted$line
        done
        printf '%s\n' "$line"
    done
}

main "$@"
