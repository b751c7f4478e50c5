# Alerts for Prometheus: the chart turns them into a PrometheusRule, and compose mounts this file.
# critical: wake someone. warning: look today. docs/guides/runbooks.md has a section for each.
# `runbook_url` links to it, if the chart has `runbooksUrl`, or Prometheus has that page's URL as the label `runbooks`.
#
# Every `by` and `on` keeps `namespace`, and one of `site`, `service` and `instance`, so that no site hides another.
#
# `increase` extrapolates, and misses a labelled counter's first events, because its series appears only then. So these
# events are counted as on the dashboards: `sum_over_time` adds up each minute's growth, and a new or restarted counter
# grew from 0. After a Prometheus outage of an hour this also counts earlier events, which nobody has seen yet.
# `label_replace(x, "name", "value", "", "")` adds the label that tells an alert's causes apart.
groups:
  - name: zarathustra-earnings
    rules:
      - alert: VotesNotCounted
        expr: >-
          zarathustra_validator_missed_tasks >= 3
          or on (namespace, instance) (eigen_performance_score < 50
          unless on (namespace, instance) zarathustra_validator_missed_tasks < 2)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "tasks settle without the votes of {{ $labels.instance }}, so it earns nothing"
          runbook: docs/guides/runbooks.md#votesnotcounted
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#votesnotcounted{{ end }}"
      - alert: Slashed
        # The status stays 1, so this fires for a day after it appears, or after the stake falls again. Pods are grouped
        # by their service, so that a new pod does not report an old slash.
        expr: >-
          max by (namespace, service) (eigen_slashing_status) == 1
          unless (max by (namespace, service) (max_over_time(eigen_slashing_status[1d] offset 1d)) == 1
          unless max by (namespace, service) (eigen_registered_stakes)
          < max by (namespace, service) (max_over_time(eigen_registered_stakes[1d])))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the operator of {{ or $labels.service `this site` }} was slashed"
          runbook: docs/guides/runbooks.md#slashed
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#slashed{{ end }}"
      - alert: NotInOperatorSet
        expr: zarathustra_validator_in_operator_set == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no new tasks; its operator is {{ $labels.status }}"
          runbook: docs/guides/runbooks.md#notinoperatorset
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#notinoperatorset{{ end }}"
      - alert: UnknownMarket
        expr: max by (namespace, site, market) ({__name__=~"zarathustra_.+_unknown_market"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the deployment file lacks market {{ $labels.market }}, whose tasks this site cannot serve"
          runbook: docs/guides/runbooks.md#unknownmarket
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#unknownmarket{{ end }}"
      - alert: OperatorKeyMissing
        expr: max by (namespace, site, signer) ({__name__=~"zarathustra_.+_operator_key_published"}) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "the operator {{ $labels.signer }} cannot read sealed models, because its key is not published"
          runbook: docs/guides/runbooks.md#operatorkeymissing
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#operatorkeymissing{{ end }}"
      - alert: WinnerKeyMissing
        expr: max by (namespace, site) (zarathustra_performer_keyless_win_blocks) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "a winner has waited {{ $value }} blocks for its key, and loses its reward without it"
          runbook: docs/guides/runbooks.md#winnerkeymissing
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#winnerkeymissing{{ end }}"
      - alert: OutOfGas
        expr: min by (namespace, site, role, account) ({__name__=~"zarathustra_.+_affordable_tasks"}) < 3
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the {{ $labels.role }} account {{ $labels.account }} has gas for {{ $value }} tasks"
          runbook: docs/guides/runbooks.md#outofgas
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#outofgas{{ end }}"
      - alert: GasLow
        expr: min by (namespace, site, role, account) ({__name__=~"zarathustra_.+_affordable_tasks"}) >= 3 < 10
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.role }} account {{ $labels.account }} has gas for {{ $value }} tasks"
          runbook: docs/guides/runbooks.md#gaslow
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#gaslow{{ end }}"
      - alert: GasAboveCap
        expr: max by (namespace, site, role) ({__name__=~"zarathustra_.+_gas_above_cap"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.role }} account sends nothing, because gas costs more than MAX_GAS_GWEI"
          runbook: docs/guides/runbooks.md#gasabovecap
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#gasabovecap{{ end }}"
      - alert: GasExceedsFee
        expr: increase(zarathustra_performer_fee_warnings_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves a task whose gas costs more than its fee"
          runbook: docs/guides/runbooks.md#gasexceedsfee
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#gasexceedsfee{{ end }}"
      - alert: DutyFails
        # GasAboveCap reports the reason `gas_price`, once it has lasted.
        expr: >-
          label_replace(sum by (namespace, instance, reason) (sum_over_time(sum without () (
          last_over_time(zarathustra_validator_abstentions_total[1m])
          - last_over_time(zarathustra_validator_abstentions_total[1h] offset 1m) >= 0
          or last_over_time(zarathustra_validator_abstentions_total[1m])
          )[1h:1m])) > 2,
          "duty", "vote", "", "")
          or label_replace(sum by (namespace, instance, reason)
          (sum_over_time(sum without () (
          last_over_time(zarathustra_performer_failures_total{reason!="low_fee"}[1m])
          - last_over_time(zarathustra_performer_failures_total{reason!="low_fee"}[1h] offset 1m) >= 0
          or last_over_time(zarathustra_performer_failures_total{reason!="low_fee"}[1m])
          )[1h:1m])) > 2,
          "duty", "propose", "", "")
          or label_replace(sum by (namespace, instance, reason)
          (sum_over_time(sum without () (
          last_over_time(zarathustra_performer_keeper_failures_total{reason!~"gas_cap|gas_price|no_effect"}[1m])
          - last_over_time(
          zarathustra_performer_keeper_failures_total{reason!~"gas_cap|gas_price|no_effect"}[1h] offset 1m) >= 0
          or last_over_time(zarathustra_performer_keeper_failures_total{reason!~"gas_cap|gas_price|no_effect"}[1m])
          )[1h:1m])) > 5,
          "duty", "maintain", "", "")
          or label_replace(sum by (namespace, instance, reason) (label_replace(
          sum_over_time(sum without () (
          last_over_time(zarathustra_aggregator_posts_total{ending!~"posted|not_needed|gas_price"}[1m])
          - last_over_time(zarathustra_aggregator_posts_total{ending!~"posted|not_needed|gas_price"}[1h] offset 1m) >= 0
          or last_over_time(zarathustra_aggregator_posts_total{ending!~"posted|not_needed|gas_price"}[1m])
          )[30m:1m]),
          "reason", "$1", "ending", "(.+)")) > 0, "duty", "post", "", "")
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to {{ $labels.duty }}: {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#dutyfails
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#dutyfails{{ end }}"
      - alert: TasksStall
        expr: >-
          sum by (namespace, instance, reason) (sum_over_time(sum without () (
          last_over_time(zarathustra_aggregator_stalls_total[1m])
          - last_over_time(zarathustra_aggregator_stalls_total[1h] offset 1m) >= 0
          or last_over_time(zarathustra_aggregator_stalls_total[1m])
          )[1h:1m])) > 2
          or (max by (namespace, site) (min_over_time(zarathustra_performer_followed_tasks[1h])
          and zarathustra_performer_followed_tasks offset 1h) > 0
          unless sum by (namespace, site) (sum_over_time(sum without () (
          last_over_time(zarathustra_aggregator_posts_total{ending=~"posted|not_needed"}[1m])
          - last_over_time(zarathustra_aggregator_posts_total{ending=~"posted|not_needed"}[1h] offset 1m) >= 0
          or last_over_time(zarathustra_aggregator_posts_total{ending=~"posted|not_needed"}[1m])
          )[1h:1m])) > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "tasks get no verdict: {{ or $labels.reason `none has settled for an hour` }}"
          runbook: docs/guides/runbooks.md#tasksstall
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#tasksstall{{ end }}"
      - alert: Backlog
        expr: >-
          label_replace(sum by (namespace, instance) ({__name__=~"zarathustra_[a-z]+_lag_records"}) > 100,
          "queue", "kafka", "", "")
          or label_replace({__name__=~"zarathustra_.+_put_back_records"} > 50, "queue", "retries", "", "")
          or label_replace(zarathustra_evaluator_pending_requests >= 4, "queue", "evaluations", "", "")
          or label_replace(sum by (namespace, instance)
          (min_over_time(zarathustra_aggregator_fold_lag_records[2m])) > 0, "queue", "votes", "", "")
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} items wait in the {{ $labels.queue }} queue of {{ $labels.instance }}"
          runbook: docs/guides/runbooks.md#backlog
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#backlog{{ end }}"
      - alert: VotingKeyInUse
        expr: zarathustra_validator_key_in_use > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} stopped voting, because another process votes with its key"
          runbook: docs/guides/runbooks.md#votingkeyinuse
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#votingkeyinuse{{ end }}"
      - alert: OperatorsConflict
        expr: >-
          (sum_over_time(sum without () (
          last_over_time(zarathustra_aggregator_conflicts_total[1m])
          - last_over_time(zarathustra_aggregator_conflicts_total[1h] offset 1m) >= 0
          or last_over_time(zarathustra_aggregator_conflicts_total[1m])
          )[1h:1m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "an operator voted twice; if it is yours, stop its second validator"
          runbook: docs/guides/runbooks.md#operatorsconflict
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#operatorsconflict{{ end }}"

  - name: zarathustra-dependencies
    rules:
      - alert: KafkaDown
        # Errors must also be recent, or those of a broker's restart would stay in the window until the alert fires.
        expr: >-
          count by (namespace, site) ({__name__=~"zarathustra_.+_waiting_for", reason="bus_unreachable"})
          or count by (namespace, site) (increase({__name__=~"zarathustra_.+_bus_errors_total"}[5m]) > 5
          and increase({__name__=~"zarathustra_.+_bus_errors_total"}[2m]) > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "services cannot reach Kafka"
          runbook: docs/guides/runbooks.md#kafkadown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#kafkadown{{ end }}"
      - alert: EvaluatorDown
        expr: count by (namespace, site) ({__name__=~"zarathustra_.+_waiting_for", dependency="evaluator"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "services cannot use the evaluator"
          runbook: docs/guides/runbooks.md#evaluatordown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#evaluatordown{{ end }}"
      - alert: BaseMissing
        expr: zarathustra_evaluator_missing_bases > 0
        for: 30m # a new base is still being downloaded
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} base models, and abstains on their projects"
          runbook: docs/guides/runbooks.md#basemissing
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#basemissing{{ end }}"
      - alert: StoreDown
        expr: count by (namespace, site) ({__name__=~"zarathustra_.+_waiting_for", dependency="store"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "services cannot reach the store"
          runbook: docs/guides/runbooks.md#storedown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#storedown{{ end }}"
      - alert: RpcDown
        # The indexer's `catch-up` also fails on a node that is only late.
        expr: >-
          count by (namespace, site) ({__name__=~"zarathustra_.+_waiting_for",
          dependency!="catch-up", reason=~"rpc_.+|rate_limited"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "no RPC node responds"
          runbook: docs/guides/runbooks.md#rpcdown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#rpcdown{{ end }}"
      - alert: RpcLate
        expr: >-
          (max by (namespace, site) ({__name__=~"zarathustra_.+_head_age_seconds"}) > 60
          or count by (namespace, site) ({__name__=~"zarathustra_.+_waiting_for", reason="stale_head"}))
          unless count by (namespace, site) ({__name__=~"zarathustra_.+_waiting_for",
          dependency!="catch-up", reason=~"rpc_.+|rate_limited"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the RPC node is behind the chain, or the chain has stopped"
          runbook: docs/guides/runbooks.md#rpclate
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#rpclate{{ end }}"
      - alert: RpcDegraded
        expr: >-
          (label_replace(sum by (namespace, site, host) (rate({__name__=~"zarathustra_.+_rpc_failures_total"}[5m]))
          / sum by (namespace, site, host) (rate({__name__=~"zarathustra_.+_rpc_request_seconds_count"}[5m])) > 0.2,
          "problem", "failing", "", "")
          or label_replace(histogram_quantile(0.95, sum by (namespace, site, host, le)
          (rate({__name__=~"zarathustra_.+_rpc_request_seconds_bucket"}[5m]))) > 2,
          "problem", "slow", "", ""))
          unless on (namespace, site) {__name__=~"zarathustra_.+_waiting_for",
          dependency!="catch-up", reason=~"rpc_.+|rate_limited"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the RPC node {{ $labels.host }} is {{ $labels.problem }}"
          runbook: docs/guides/runbooks.md#rpcdegraded
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#rpcdegraded{{ end }}"
      - alert: DiskFull
        expr: >-
          label_replace(zarathustra_store_used_bytes > 0.95 * zarathustra_store_quota_bytes,
          "limit", "quota", "", "")
          or on (namespace, instance) label_replace(zarathustra_store_free_bytes < 2 * 1024 ^ 3
          or on (namespace, instance) zarathustra_store_waiting_for{reason="store_full"},
          "limit", "disk", "", "")
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the {{ $labels.limit }} of {{ $labels.instance }} is full, or nearly so"
          runbook: docs/guides/runbooks.md#diskfull
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#diskfull{{ end }}"
      - alert: StorageLow
        expr: >-
          label_replace(increase(zarathustra_performer_unpinned_tasks_total[1h]) > 0,
          "files", "champions", "", "")
          or label_replace(zarathustra_gateway_kept_bytes{tier="competition"} > 0.9 * zarathustra_gateway_budget_bytes,
          "files", "competitions", "", "")
          or label_replace(increase(zarathustra_gateway_full_store_skips_total[1h]) > 0,
          "files", "replicas", "", "")
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is short of space for {{ $labels.files }}"
          runbook: docs/guides/runbooks.md#storagelow
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#storagelow{{ end }}"
      - alert: ProjectUnknown
        expr: zarathustra_gateway_unknown_projects > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the RPC node of {{ $labels.instance }} lacks the logs of an unfinished project"
          runbook: docs/guides/runbooks.md#projectunknown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#projectunknown{{ end }}"

  - name: zarathustra-peers
    rules:
      - alert: GatewayUnreachable
        # A running peer polls at least every 25 seconds. Without one, silence is normal.
        expr: >-
          zarathustra_gateway_inbound_poll_age_seconds > 60
          and zarathustra_gateway_published == 1
          and ignoring (state) zarathustra_gateway_peers{state="connected"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "no peer reaches {{ $labels.instance }}, so nobody gets its votes"
          runbook: docs/guides/runbooks.md#gatewayunreachable
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#gatewayunreachable{{ end }}"
      - alert: GatewayUnpublished
        expr: zarathustra_gateway_published == 0 unless zarathustra_gateway_mirror == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "no operator of {{ $labels.instance }} has published its URL"
          runbook: docs/guides/runbooks.md#gatewayunpublished
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#gatewayunpublished{{ end }}"
      - alert: QuorumUnreachable
        expr: zarathustra_gateway_connected_stake_ratio <= 0.66
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches only {{ $value | humanizePercentage }} of the stake"
          runbook: docs/guides/runbooks.md#quorumunreachable
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#quorumunreachable{{ end }}"
      - alert: PeerDown
        expr: zarathustra_gateway_peer_up == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the gateway {{ $labels.url }} has not responded for an hour"
          runbook: docs/guides/runbooks.md#peerdown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#peerdown{{ end }}"
      - alert: OperatorFaults
        # A validator that restarts with its evaluator can repeat a few votes without their proofs.
        expr: >-
          sum by (namespace, instance, operator, fault) (sum_over_time(sum without () (
          last_over_time(zarathustra_aggregator_faults_total[1m])
          - last_over_time(zarathustra_aggregator_faults_total[1h] offset 1m) >= 0
          or last_over_time(zarathustra_aggregator_faults_total[1m])
          )[1h:1m])) > 10
          or label_replace(sum by (namespace, instance, operator)
          (sum_over_time(sum without () (
          last_over_time(zarathustra_validator_evaluation_proofs_total{result="wrong"}[1m])
          - last_over_time(zarathustra_validator_evaluation_proofs_total{result="wrong"}[6h] offset 1m) >= 0
          or last_over_time(zarathustra_validator_evaluation_proofs_total{result="wrong"}[1m])
          )[6h:1m])) > 0,
          "fault", "wrong_proofs", "", "")
          or label_replace(sum by (namespace, instance, operator)
          (sum_over_time(sum without () (
          last_over_time(zarathustra_validator_evaluation_proofs_total{result="missing"}[1m])
          - last_over_time(zarathustra_validator_evaluation_proofs_total{result="missing"}[6h] offset 1m) >= 0
          or last_over_time(zarathustra_validator_evaluation_proofs_total{result="missing"}[1m])
          )[6h:1m]))
          > 2 + 0.1 * sum by (namespace, instance, operator)
          (sum_over_time(sum without () (
          last_over_time(zarathustra_validator_evaluation_proofs_total{result!="optional"}[1m])
          - last_over_time(zarathustra_validator_evaluation_proofs_total{result!="optional"}[6h] offset 1m) >= 0
          or last_over_time(zarathustra_validator_evaluation_proofs_total{result!="optional"}[1m])
          )[6h:1m])),
          "fault", "missing_proofs", "", "")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the operator {{ $labels.operator }} misbehaves: {{ $labels.fault }}"
          runbook: docs/guides/runbooks.md#operatorfaults
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#operatorfaults{{ end }}"
      - alert: SlashPending
        expr: zarathustra_performer_keeper_pending_slashes > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "a slash of restaked stake has been waiting for {{ $labels.call }} for half an hour"
          runbook: docs/guides/runbooks.md#slashpending
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#slashpending{{ end }}"

  - name: zarathustra-services
    rules:
      - alert: ServiceDown
        # A removed container or pod leaves service discovery and has no `up`, so a target seen within a day counts as
        # down. For a Kubernetes service any pod will do, because pods come and go.
        expr: >-
          up{job="zarathustra"} == 0
          or (last_over_time(up{job="zarathustra", service=""}[1d]) unless up{job="zarathustra"})
          or (group by (namespace, service) (last_over_time(up{job="zarathustra", service!=""}[1d]))
          unless group by (namespace, service) (up{job="zarathustra"}))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.instance $labels.service }} is down"
          runbook: docs/guides/runbooks.md#servicedown
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#servicedown{{ end }}"
      - alert: ServiceRestarts
        expr: >-
          changes(process_start_time_seconds{job="zarathustra"}[30m]) > 3
          or delta(zarathustra_evaluator_worker_starts[30m]) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} or its workers started {{ $value }} times in half an hour"
          runbook: docs/guides/runbooks.md#servicerestarts
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#servicerestarts{{ end }}"
      - alert: ServiceWaits
        # Every cause that has no alert of its own.
        expr: >-
          {__name__=~"zarathustra_.+_waiting_for", dependency!~"evaluator|store",
          reason!~"bus_unreachable|rpc_.+|rate_limited|stale_head|store_full|key_in_use"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not ready: {{ $labels.dependency }} {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#servicewaits
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#servicewaits{{ end }}"
      - alert: RecordsGivenUp
        expr: >-
          (({__name__=~"zarathustra_.+_dead_letters_total", reason="too_many_failures"}
          unless {__name__=~"zarathustra_.+_dead_letters_total", reason="too_many_failures"} offset 15m)
          or increase({__name__=~"zarathustra_.+_dead_letters_total", reason="too_many_failures"}[15m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} gave up records of {{ $labels.topic }} after all retries"
          runbook: docs/guides/runbooks.md#recordsgivenup
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#recordsgivenup{{ end }}"
      - alert: DenylistInvalid
        expr: '{__name__=~"zarathustra_.+_denylist_errors"} > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot apply its whole denylist"
          runbook: docs/guides/runbooks.md#denylistinvalid
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#denylistinvalid{{ end }}"

  - name: zarathustra-website
    rules:
      - alert: NetworkCannotPay
        expr: max by (namespace, site, check) (zarathustra_portal_failing_checks) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "the network cannot pay a winner: the check {{ $labels.check }} fails"
          runbook: docs/guides/runbooks.md#networkcannotpay
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#networkcannotpay{{ end }}"
      - alert: IndexerStands
        expr: max by (namespace, service) (changes(zarathustra_indexer_tip_block[10m])) == 0 # one replica indexes
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the indexer has stopped processing blocks"
          runbook: docs/guides/runbooks.md#indexerstands
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#indexerstands{{ end }}"
      - alert: PortalDiffers
        expr: zarathustra_portal_differences > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} shows {{ $value }} values that differ from the contracts"
          runbook: docs/guides/runbooks.md#portaldiffers
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#portaldiffers{{ end }}"
      - alert: RelayerBudgetUsed
        expr: zarathustra_relayer_gas_spent_ether >= 0.45 * zarathustra_relayer_gas_budget_ether
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} spent {{ $value }} ETH in a day, and is about to refuse free entries"
          runbook: docs/guides/runbooks.md#relayerbudgetused
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#relayerbudgetused{{ end }}"
      - alert: RelayerBalanceLow
        expr: zarathustra_relayer_balance_ether < zarathustra_relayer_gas_budget_ether
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} ETH, less than one day of gas"
          runbook: docs/guides/runbooks.md#relayerbalancelow
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#relayerbalancelow{{ end }}"
      - alert: RelayerRevealLate
        expr: zarathustra_relayer_overdue_reveals > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not revealed a claimed model whose turn has come"
          runbook: docs/guides/runbooks.md#relayerreveallate
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#relayerreveallate{{ end }}"
      - alert: RelayerLostBond
        expr: increase(zarathustra_relayer_bonds_lost_total[1h]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lost a bond"
          runbook: docs/guides/runbooks.md#relayerlostbond
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#relayerlostbond{{ end }}"
  - name: zarathustra-private-chain
    rules:
      - alert: ChainStopped
        expr: >-
          label_replace(zarathustra_chain_waiting_for{reason="store_full"}, "cause", "a full disk", "", "")
          or label_replace(zarathustra_chain_waiting_for{reason="bad_setting"}, "cause", "a clock jump", "", "")
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the chain adds no blocks because of {{ $labels.cause }}"
          runbook: docs/guides/runbooks.md#chainstopped
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#chainstopped{{ end }}"
      - alert: ChainTimeJumped
        expr: zarathustra_chain_time_gap_seconds > 600 or zarathustra_chain_time_lead_seconds > 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "an outage or a wrong clock has moved the chain's time by {{ $value | humanizeDuration }}"
          runbook: docs/guides/runbooks.md#chaintimejumped
          runbook_url: "{{ with $externalLabels.runbooks }}{{ . }}#chaintimejumped{{ end }}"
