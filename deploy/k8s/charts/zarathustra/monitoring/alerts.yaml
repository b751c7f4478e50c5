# Alerts for Prometheus: the chart turns them into a PrometheusRule, and compose mounts this file.
# critical: wake someone. warning: look today. docs/guides/runbooks.md has a section for each.
#
# `increase` alone misses a labelled counter's first event, because its series appears only then. So each
# counter is read as `(x unless x offset 1h) or increase(x[1h])`: a series that is new since then grew from 0. After
# a Prometheus outage of an hour this also counts earlier events, which nobody has seen yet.
groups:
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
      - alert: ServiceRestarts
        expr: changes(process_start_time_seconds{job="zarathustra"}[30m]) > 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} started {{ $value }} times in half an hour"
          runbook: docs/guides/runbooks.md#servicerestarts
      - alert: ServiceWaits
        # A service that is still starting has none of the metrics below.
        expr: max_over_time({__name__=~"zarathustra_.+_ready"}[5m]) == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          runbook: docs/guides/runbooks.md#servicewaits
      - alert: DenylistInvalid
        expr: '{__name__=~"zarathustra_.+_denylist_errors"} > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot apply its whole denylist"
          runbook: docs/guides/runbooks.md#denylistinvalid

  - name: zarathustra-chain
    rules:
      - alert: HeadStands
        expr: changes({__name__=~"zarathustra_(performer|validator|aggregator)_head_block"}[5m]) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees no new block"
          runbook: docs/guides/runbooks.md#headstands
      - alert: NodeBehind
        # Services are scraped at different times, and some chains have a block each second.
        expr: >-
          max by (namespace) ({__name__=~"zarathustra_(performer|validator|aggregator)_head_block"} offset 1m)
          - on (namespace) group_right ()
          {__name__=~"zarathustra_(performer|validator|aggregator)_head_block"} > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the RPC node of {{ $labels.instance }} is {{ $value }} blocks behind the others"
          runbook: docs/guides/runbooks.md#nodebehind
      - alert: NodeFails
        expr: >-
          sum by (instance, host) (rate({__name__=~"zarathustra_.+_rpc_failures_total"}[5m]))
          / sum by (instance, host) (rate({__name__=~"zarathustra_.+_rpc_request_seconds_count"}[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the RPC node {{ $labels.host }} fails {{ $value | humanizePercentage }} of the requests"
          runbook: docs/guides/runbooks.md#nodefails
      - alert: NodeSlow
        expr: >-
          histogram_quantile(0.95, sum by (instance, host, le)
          (rate({__name__=~"zarathustra_.+_rpc_request_seconds_bucket"}[5m]))) > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the RPC node {{ $labels.host }} needs {{ $value | humanizeDuration }} to respond"
          runbook: docs/guides/runbooks.md#nodeslow
      - alert: IndexerStands
        expr: max by (namespace, service) (changes(zarathustra_indexer_tip_block[10m])) == 0 # one replica indexes
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the indexer has stopped processing blocks"
          runbook: docs/guides/runbooks.md#indexerstands

  - name: zarathustra-pipeline
    rules:
      - alert: BusErrors
        expr: increase({__name__=~"zarathustra_.+_bus_errors_total"}[10m]) > 10
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach Kafka"
          runbook: docs/guides/runbooks.md#buserrors
      - alert: RecordsLag
        expr: sum by (instance, topic) ({__name__=~"zarathustra_.+_lag_records"}) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} records of {{ $labels.topic }} behind"
          runbook: docs/guides/runbooks.md#recordslag
      - alert: RecordsWait
        expr: '{__name__=~"zarathustra_.+_put_back_records"} > 50'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} records wait for their next delivery to {{ $labels.instance }}"
          runbook: docs/guides/runbooks.md#recordswait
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
      - alert: ManyDeadLetters
        expr: >-
          sum by (instance, reason) (({__name__=~"zarathustra_.+_dead_letters_total"}
          unless {__name__=~"zarathustra_.+_dead_letters_total"} offset 15m)
          or increase({__name__=~"zarathustra_.+_dead_letters_total"}[15m])) > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects many records: {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#manydeadletters

  - name: zarathustra-evaluation
    rules:
      - alert: EvaluatorBusy
        expr: zarathustra_evaluator_pending_requests >= 4
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} evaluations run or wait at {{ $labels.instance }}"
          runbook: docs/guides/runbooks.md#evaluatorbusy
      - alert: EvaluatorWorkersEnd
        expr: delta(zarathustra_evaluator_worker_starts[30m]) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} started {{ $value }} workers in half an hour"
          runbook: docs/guides/runbooks.md#evaluatorworkersend
      - alert: EvaluationsSlow
        expr: >-
          histogram_quantile(0.95, sum by (instance, le)
          (rate(zarathustra_evaluator_evaluation_seconds_bucket[15m]))) > 120
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "an evaluation at {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          runbook: docs/guides/runbooks.md#evaluationsslow
      - alert: ValidatorAbstains
        expr: >-
          sum by (instance, reason) ((zarathustra_validator_abstentions_total
          unless zarathustra_validator_abstentions_total offset 1h)
          or increase(zarathustra_validator_abstentions_total[1h])) > 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} abstains and earns nothing: {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#validatorabstains
      - alert: ValidatorSilent
        expr: >-
          sum by (instance) ((zarathustra_validator_records_handled_total{topic="evaluations.v1"}
          unless zarathustra_validator_records_handled_total{topic="evaluations.v1"} offset 1h)
          or increase(zarathustra_validator_records_handled_total{topic="evaluations.v1"}[1h])) > 2
          unless sum by (instance) ((zarathustra_validator_votes_total
          unless zarathustra_validator_votes_total offset 1h)
          or increase(zarathustra_validator_votes_total[1h])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} gets proposals and votes on none"
          runbook: docs/guides/runbooks.md#validatorsilent
      - alert: ValidatorRejects
        expr: >-
          sum by (instance) ((zarathustra_validator_votes_total{answer="reject"}
          unless zarathustra_validator_votes_total{answer="reject"} offset 6h)
          or increase(zarathustra_validator_votes_total{answer="reject"}[6h]))
          / sum by (instance) ((zarathustra_validator_votes_total
          unless zarathustra_validator_votes_total offset 6h)
          or increase(zarathustra_validator_votes_total[6h])) > 0.5
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value | humanizePercentage }} of the proposals"
          runbook: docs/guides/runbooks.md#validatorrejects
      - alert: AttesterProofWrong
        expr: >-
          sum by (instance, operator) ((zarathustra_validator_evaluation_proofs_total{result="wrong"}
          unless zarathustra_validator_evaluation_proofs_total offset 6h)
          or increase(zarathustra_validator_evaluation_proofs_total{result="wrong"}[6h])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the operator {{ $labels.operator }} attests with proofs that do not fit our evaluation"
          runbook: docs/guides/runbooks.md#attesterproofwrong
      - alert: AttesterProofsMissing
        # A validator that restarts with its evaluator can repeat a few votes without their proofs.
        expr: >-
          sum by (instance, operator) ((zarathustra_validator_evaluation_proofs_total{result="missing"}
          unless zarathustra_validator_evaluation_proofs_total offset 6h)
          or increase(zarathustra_validator_evaluation_proofs_total{result="missing"}[6h]))
          > 2 + 0.1 * sum by (instance, operator) ((zarathustra_validator_evaluation_proofs_total{result!="optional"}
          unless zarathustra_validator_evaluation_proofs_total offset 6h)
          or increase(zarathustra_validator_evaluation_proofs_total{result!="optional"}[6h]))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the operator {{ $labels.operator }} approves without proof that it evaluated"
          runbook: docs/guides/runbooks.md#attesterproofsmissing
      - alert: PerformerFails
        expr: >-
          sum by (instance, reason) ((zarathustra_performer_failures_total{reason!="low_fee"}
          unless zarathustra_performer_failures_total offset 1h)
          or increase(zarathustra_performer_failures_total{reason!="low_fee"}[1h])) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} misses its attempts: {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#performerfails
      - alert: KeeperFails
        expr: >-
          sum by (instance, reason) ((zarathustra_performer_keeper_failures_total{reason!~"gas_cap|no_effect"}
          unless zarathustra_performer_keeper_failures_total offset 1h)
          or increase(zarathustra_performer_keeper_failures_total{reason!~"gas_cap|no_effect"}[1h])) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the keeper of {{ $labels.instance }} cannot send: {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#keeperfails
      - alert: GasExceedsFee
        expr: increase(zarathustra_performer_fee_warnings_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves a task whose gas costs more than its fee"
          runbook: docs/guides/runbooks.md#gasexceedsfee
      - alert: SlashPending
        expr: zarathustra_performer_keeper_pending_slashes > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "a slash of restaked stake has been waiting for {{ $labels.call }} for half an hour"
          runbook: docs/guides/runbooks.md#slashpending

  - name: zarathustra-aggregation
    rules:
      - alert: VotesNotFolded
        # One task's few votes stay far below the threshold of RecordsLag.
        expr: min_over_time(zarathustra_aggregator_fold_lag_records[2m]) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not processed {{ $value }} records of {{ $labels.topic }}"
          runbook: docs/guides/runbooks.md#votesnotfolded
      - alert: PostsFail
        expr: >-
          sum by (instance, ending)
          ((zarathustra_aggregator_posts_total{ending!~"posted|not_needed"}
          unless zarathustra_aggregator_posts_total{ending!~"posted|not_needed"} offset 30m)
          or increase(zarathustra_aggregator_posts_total{ending!~"posted|not_needed"}[30m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot post certificates: {{ $labels.ending }}"
          runbook: docs/guides/runbooks.md#postsfail
      - alert: AttemptsStall
        expr: >-
          sum by (instance, reason) ((zarathustra_aggregator_stalls_total
          unless zarathustra_aggregator_stalls_total offset 1h)
          or increase(zarathustra_aggregator_stalls_total[1h])) > 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "attempts reach no quorum: {{ $labels.reason }}"
          runbook: docs/guides/runbooks.md#attemptsstall
      - alert: OperatorsConflict
        expr: >-
          ((zarathustra_aggregator_conflicts_total unless zarathustra_aggregator_conflicts_total offset 1h)
          or increase(zarathustra_aggregator_conflicts_total[1h])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "an operator voted twice; if it is yours, stop its second validator"
          runbook: docs/guides/runbooks.md#operatorsconflict
      - alert: OperatorFaults
        expr: >-
          sum by (instance, operator, fault) ((zarathustra_aggregator_faults_total
          unless zarathustra_aggregator_faults_total offset 1h)
          or increase(zarathustra_aggregator_faults_total[1h])) > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the operator {{ $labels.operator }} sends {{ $labels.fault }}"
          runbook: docs/guides/runbooks.md#operatorfaults

  - name: zarathustra-store
    rules:
      - alert: StoreDiskFull
        expr: zarathustra_store_free_bytes < 2 * 1024 ^ 3
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left"
          runbook: docs/guides/runbooks.md#storediskfull
      - alert: StoreQuotaUsed
        expr: zarathustra_store_used_bytes > 0.95 * zarathustra_store_quota_bytes
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanize1024 }}B, nearly all that its quota allows"
          runbook: docs/guides/runbooks.md#storequotaused
      - alert: ChampionsUnpinned
        expr: increase(zarathustra_performer_unpinned_tasks_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot pin champions, because pins have filled the IPFS quota"
          runbook: docs/guides/runbooks.md#championsunpinned

  - name: zarathustra-portal
    rules:
      - alert: PortalDiffers
        expr: zarathustra_portal_differences > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} shows {{ $value }} values that differ from the contracts"
          runbook: docs/guides/runbooks.md#portaldiffers

  - name: zarathustra-gateway
    rules:
      - alert: QuorumUnreachable
        expr: zarathustra_gateway_connected_stake_ratio <= 0.66
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches only {{ $value | humanizePercentage }} of the stake"
          runbook: docs/guides/runbooks.md#quorumunreachable
      - alert: PeerDown
        expr: zarathustra_gateway_peer_up == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the gateway {{ $labels.url }} has not responded for an hour"
          runbook: docs/guides/runbooks.md#peerdown
      - alert: GatewayUnpublished
        expr: zarathustra_gateway_published == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "no operator of {{ $labels.instance }} has published its URL"
          runbook: docs/guides/runbooks.md#gatewayunpublished
      - alert: CompetitionBudgetUsed
        expr: zarathustra_gateway_kept_bytes{tier="competition"} > 0.9 * zarathustra_gateway_budget_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "competitions take {{ $value | humanize1024 }}B at {{ $labels.instance }}, nearly their whole budget"
          runbook: docs/guides/runbooks.md#competitionbudgetused
      - alert: GatewayStoreFull
        expr: increase(zarathustra_gateway_full_store_skips_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} skips files, because its store is smaller than its budgets"
          runbook: docs/guides/runbooks.md#gatewaystorefull
      - alert: ProjectUnknown
        expr: zarathustra_gateway_unknown_projects > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the RPC node of {{ $labels.instance }} lacks the logs of an unfinished project"
          runbook: docs/guides/runbooks.md#projectunknown
      - alert: VotingKeyInUse
        expr: zarathustra_validator_key_in_use > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} stopped voting, because another process votes with its key"
          runbook: docs/guides/runbooks.md#votingkeyinuse

  - name: zarathustra-relayer
    rules:
      - alert: RelayerBudgetUsed
        expr: zarathustra_relayer_gas_spent_ether >= 0.45 * zarathustra_relayer_gas_budget_ether
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} spent {{ $value }} ETH in a day, and is about to refuse free entries"
          runbook: docs/guides/runbooks.md#relayerbudgetused
      - alert: RelayerBalanceLow
        expr: zarathustra_relayer_balance_ether < zarathustra_relayer_gas_budget_ether
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} ETH, less than one day of gas"
          runbook: docs/guides/runbooks.md#relayerbalancelow
      - alert: RelayerRevealLate
        expr: zarathustra_relayer_overdue_reveals > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not revealed a claimed model whose turn has come"
          runbook: docs/guides/runbooks.md#relayerreveallate
      - alert: RelayerLostBond
        expr: increase(zarathustra_relayer_bonds_lost_total[1h]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lost a bond"
          runbook: docs/guides/runbooks.md#relayerlostbond
