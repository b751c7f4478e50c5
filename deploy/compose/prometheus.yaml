# The services of all profiles: a name that does not resolve has no target.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
  external_labels: {runbooks: "${RUNBOOKS_URL}"} # for the alerts' links
rule_files: [alerts.yaml]
alerting: # `alert-sender` is our Alertmanager, and `alertmanager` is one that you may add
  alertmanagers: [{dns_sd_configs: [{names: [alert-sender, alertmanager], type: A, port: 9093}]}]
scrape_configs:
  - job_name: zarathustra
    dns_sd_configs:
      - type: A
        port: 9100
        names:
          - indexer
          - notifier
          - portal
          - demo-relayer
          - gateway-1
          - gateway-2
          - gateway-3
          - store-2
          - store-3
          - demo-evaluator
          - performer-1
          - performer-2
          - performer-3
          - validator-1
          - validator-2
          - validator-3
          - aggregator-1
          - aggregator-2
          - aggregator-3
          - evaluator
          - performer
          - validator
          - aggregator
          - store
          - gateway
          - mirror
          - relayer
          - relayer-evaluator
          - private-chain # an alias, because the demo's `chain` has no metrics
    relabel_configs: [{source_labels: [__meta_dns_name], target_label: instance}]
