{{- /*
The backlog of a service, as JSON: its `metric` in monitoring/prometheus-adapter.yaml, and the `series` that add up to
it. A site's performers find their tasks on chain, so their Kafka lag is always 0.
*/ -}}
{{- define "zarathustra.backlog" -}}
{{- $gauge := get (dict "performer" "zarathustra_performer_followed_tasks" "evaluator" "zarathustra_evaluator_queued_rounds") . -}}
{{- if $gauge -}}
  {{- dict "metric" $gauge "series" $gauge | toJson -}}
{{- else -}}
  {{- dict "metric" "zarathustra_unfinished_records" "series" "zarathustra_.+_(lag_records|records_in_flight)" | toJson -}}
{{- end -}}
{{- end }}
