"""Test data for each Prometheus alert: one time series that must fire it and one that must not.

Series have one sample per minute, in the notation of `promtool test rules`: `0+1x60` starts at 0 and grows by 1 sixty
times, and `_` is a missing sample.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import yaml

from tests.kit.helm import CHART

Series = Mapping[str, str]

ALERTS_FILE = CHART / "monitoring" / "alerts.yaml"
ALERTS = [rule for group in yaml.safe_load(ALERTS_FILE.read_text())["groups"] for rule in group["rules"]]

UP = 'up{job="zarathustra", instance="a"}'
START = 'process_start_time_seconds{job="zarathustra", instance="a"}'
HEAD = 'zarathustra_validator_head_block{instance="a"}'
OTHER_HEAD = 'zarathustra_performer_head_block{instance="b"}'
OTHER_CHAIN = 'zarathustra_performer_head_block{instance="c", namespace="other"}'
RPC = 'instance="a", method="eth_call", host="node"'
FAILURES = f"zarathustra_validator_rpc_failures_total{{{RPC}}}"
REQUESTS = f"zarathustra_validator_rpc_request_seconds_count{{{RPC}}}"
RPC_SECONDS = f"zarathustra_validator_rpc_request_seconds_bucket{{{RPC}, le="
EVALUATION = 'zarathustra_evaluator_evaluation_seconds_bucket{instance="a", le='
LETTERS = "zarathustra_performer_dead_letters_total"
HANDLED = 'zarathustra_validator_records_handled_total{instance="a", topic="evaluations.v1"}'
VOTES = "zarathustra_validator_votes_total"
PROOFS = 'zarathustra_validator_evaluation_proofs_total{instance="a", operator="01", result='
KEEPER = 'zarathustra_performer_keeper_failures_total{instance="a", reason='
TIP = 'zarathustra_indexer_tip_block{instance="'
JOB = 'job="zarathustra"'
COMPETITIONS, ARCHIVE = (f'{{instance="a", tier="{tier}"}}' for tier in ("competition", "archive"))
SPENT, BUDGET, BALANCE = (
    f'zarathustra_relayer_{name}_ether{{instance="a"}}' for name in ("gas_spent", "gas_budget", "balance")
)


@dataclass(frozen=True)
class History:
    fires: Series
    is_silent: Series


def count(metric: str, labels: str = 'reason="rpc_unreachable"', *, many: str = "0+1x90", few: str = "1x90") -> History:
    """Build a history for one metric. By default, a growing counter fires and a constant counter does not."""
    series = f'{metric}{{instance="a", {labels}}}'
    return History({series: many}, {series: few})


HISTORIES: Mapping[str, History] = {
    "ServiceDown": History({UP: "1x50 0x40"}, {UP: "1x87 0x2"}),
    "ServiceRestarts": History({START: "0+100x90"}, {START: "100x60 200x30"}),
    "ServiceWaits": count("zarathustra_validator_ready", 'job="zarathustra"', many="0 _ " * 45, few="0 1 " * 45),
    "DenylistInvalid": count("zarathustra_notifier_denylist_errors", JOB, many="1x90", few="0x90"),
    "HeadStands": History({HEAD: "0+5x60 300x30"}, {HEAD: "0+5x90"}),
    "NodeBehind": History(
        {HEAD: "0+4x90", OTHER_HEAD: "0+5x90"},
        {HEAD: "0+60x90", OTHER_HEAD: "60+60x90", OTHER_CHAIN: "9000+5x90"},  # scraped a minute apart
    ),
    "NodeFails": History({FAILURES: "0+3x90", REQUESTS: "0+10x90"}, {FAILURES: "0+1x90", REQUESTS: "0+10x90"}),
    "NodeSlow": History(
        {f'{RPC_SECONDS}"2.5"}}': "0x90", f'{RPC_SECONDS}"5"}}': "0+9x90", f'{RPC_SECONDS}"+Inf"}}': "0+9x90"},
        {f'{RPC_SECONDS}"0.1"}}': "0+9x90", f'{RPC_SECONDS}"5"}}': "0+9x90", f'{RPC_SECONDS}"+Inf"}}': "0+9x90"},
    ),
    "IndexerStands": History({f'{TIP}a"}}': "7x90"}, {f'{TIP}a"}}': "0+5x90", f'{TIP}b"}}': "0x90"}),
    "BusErrors": count("zarathustra_validator_bus_errors_total", 'job="zarathustra"', many="0+5x90"),
    "RecordsLag": count("zarathustra_validator_lag_records", 'topic="evaluations.v1"', many="500x90", few="20x90"),
    "RecordsWait": count("zarathustra_validator_put_back_records", 'job="zarathustra"', many="60x90", few="9x90"),
    "RecordsGivenUp": History(
        {f'{LETTERS}{{instance="a", reason="too_many_failures"}}': "0x80 1x10"},
        {f'{LETTERS}{{instance="a", reason="bad_signature"}}': "0x80 1x10"},
    ),
    "ManyDeadLetters": count(LETTERS, 'reason="bad_signature"', many="0+20x90", few="0+1x90"),
    "EvaluatorBusy": count("zarathustra_evaluator_pending_requests", 'job="zarathustra"', many="5x90", few="1x90"),
    "EvaluatorWorkersEnd": count("zarathustra_evaluator_worker_starts", 'job="zarathustra"'),
    "EvaluationsSlow": History(
        {f'{EVALUATION}"120"}}': "0x90", f'{EVALUATION}"300"}}': "0+9x90", f'{EVALUATION}"+Inf"}}': "0+9x90"},
        {f'{EVALUATION}"10"}}': "0+9x90", f'{EVALUATION}"300"}}': "0+9x90", f'{EVALUATION}"+Inf"}}': "0+9x90"},
    ),
    "ValidatorAbstains": count("zarathustra_validator_abstentions_total"),
    "ValidatorSilent": History(
        {HANDLED: "0+1x90"}, {HANDLED: "0+1x90", f'{VOTES}{{instance="a", answer="approve"}}': "0+1x90"}
    ),
    "ValidatorRejects": History(
        {f'{VOTES}{{instance="a", answer="reject"}}': "0+3x90", f'{VOTES}{{instance="a", answer="approve"}}': "0+1x90"},
        {f'{VOTES}{{instance="a", answer="reject"}}': "0+1x90", f'{VOTES}{{instance="a", answer="approve"}}': "0+3x90"},
    ),
    "AttesterProofWrong": History(
        {f'{PROOFS}"wrong"}}': "_x79 1x10", f'{PROOFS}"valid"}}': "0+9x90"},
        {f'{PROOFS}"optional"}}': "0+9x90", f'{PROOFS}"valid"}}': "0+9x90"},
    ),
    "AttesterProofsMissing": History(
        {f'{PROOFS}"missing"}}': "0+1x90", f'{PROOFS}"optional"}}': "0+99x90"},
        {f'{PROOFS}"missing"}}': "9x90", f'{PROOFS}"valid"}}': "0+9x90", f'{PROOFS}"optional"}}': "0+9x90"},
    ),
    "PerformerFails": History(
        {'zarathustra_performer_failures_total{instance="a", reason="unavailable"}': "0+1x90"},
        {'zarathustra_performer_failures_total{instance="a", reason="low_fee"}': "0+9x90"},
    ),
    "KeeperFails": History({f'{KEEPER}"no_funds"}}': "0+1x90"}, {f'{KEEPER}"no_effect"}}': "0+1x90"}),
    "GasExceedsFee": count("zarathustra_performer_fee_warnings_total", JOB),
    "SlashPending": count(
        "zarathustra_performer_keeper_pending_slashes", 'call="slashBacking"', many="1x90", few="0x80 1x10"
    ),
    "VotesNotFolded": count(
        "zarathustra_aggregator_fold_lag_records", 'topic="attestations.v1"', many="0x80 3x10", few="0 9 9 " * 30
    ),
    "PostsFail": History(
        {'zarathustra_aggregator_posts_total{instance="a", ending="no_funds"}': "0x80 1x10"},
        {'zarathustra_aggregator_posts_total{instance="a", ending="posted"}': "0+1x90"},
    ),
    "AttemptsStall": count("zarathustra_aggregator_stalls_total"),
    "OperatorsConflict": count("zarathustra_aggregator_conflicts_total", 'job="zarathustra"'),
    "OperatorFaults": count("zarathustra_aggregator_faults_total", 'operator="0x01", fault="bad_signature"'),
    "StoreDiskFull": count(
        "zarathustra_store_free_bytes", 'job="zarathustra"', many="1000000000x90", few="9000000000x90"
    ),
    "StoreQuotaUsed": History(
        {"zarathustra_store_used_bytes": "99x90", "zarathustra_store_quota_bytes": "100x90"},
        {"zarathustra_store_used_bytes": "90x90", "zarathustra_store_quota_bytes": "100x90"},
    ),
    "ChampionsUnpinned": count("zarathustra_performer_unpinned_tasks_total", 'job="zarathustra"'),
    "PortalDiffers": count("zarathustra_portal_differences", 'job="zarathustra"', many="2x90", few="0x90"),
    "QuorumUnreachable": count("zarathustra_gateway_connected_stake_ratio", JOB, many="0.34x90", few="0.6667x90"),
    "PeerDown": count("zarathustra_gateway_peer_up", 'url="https://peer.example.org"', many="0x90", few="1x50 0x40"),
    "GatewayUnpublished": count("zarathustra_gateway_published", JOB, many="0x90", few="0x40 1x50"),
    "CompetitionBudgetUsed": History(
        {
            f"zarathustra_gateway_kept_bytes{COMPETITIONS}": "95x90",
            f"zarathustra_gateway_budget_bytes{COMPETITIONS}": "100x90",
        },
        {f"zarathustra_gateway_kept_bytes{ARCHIVE}": "100x90", f"zarathustra_gateway_budget_bytes{ARCHIVE}": "100x90"},
    ),
    "GatewayStoreFull": count("zarathustra_gateway_full_store_skips_total", JOB),
    "ProjectUnknown": count("zarathustra_gateway_unknown_projects", JOB, many="1x90", few="0x80 1x10"),
    "VotingKeyInUse": count("zarathustra_validator_key_in_use", JOB, many="0x85 1x5", few="0x90"),
    "RelayerBudgetUsed": History({SPENT: "0.05x90", BUDGET: "0.1x90"}, {SPENT: "0.04x90", BUDGET: "0.1x90"}),
    "RelayerBalanceLow": History({BALANCE: "0.05x90", BUDGET: "0.1x90"}, {BALANCE: "2x90", BUDGET: "0.1x90"}),
    "RelayerRevealLate": count("zarathustra_relayer_overdue_reveals", JOB, many="0x80 1x10", few="0x87 1x3"),
    "RelayerLostBond": count("zarathustra_relayer_bonds_lost_total", JOB, many="0x80 1x10"),
}


def build_pod(service: str, instance: str) -> str:
    """Return the name of a pod's `up` series, with the labels that the Prometheus Operator adds."""
    return f'up{{job="zarathustra", namespace="z", service="{service}", instance="{instance}"}}'


def begin(metric: str, labels: str) -> Series:
    """Return a counter series that only appears with its first events, as labelled counters do."""
    return {f'{metric}{{instance="a", {labels}}}': "_x78 20x10"}


GONE: Sequence[tuple[Series, bool]] = (
    ({UP: "1x50 _x40", 'up{job="zarathustra", instance="b"}': "1x90"}, True),
    ({build_pod("validator", "10.0.0.1"): "1x50 _x40", build_pod("performer", "10.0.0.2"): "1x90"}, True),
    ({build_pod("validator", "10.0.0.1"): "1x50 _x40", build_pod("validator", "10.0.0.2"): "_x49 1x40"}, False),
)
"""Series of targets that disappear without a final sample, and whether `ServiceDown` must fire for each."""

FIRST_EVENTS: Mapping[str, Series] = {
    "RecordsGivenUp": begin(LETTERS, 'topic="evaluations.v1", reason="too_many_failures"'),
    "ValidatorAbstains": begin("zarathustra_validator_abstentions_total", 'reason="rpc_unreachable"'),
    "PerformerFails": begin("zarathustra_performer_failures_total", 'reason="rpc_unreachable"'),
    "KeeperFails": begin("zarathustra_performer_keeper_failures_total", 'reason="no_funds"'),
    "PostsFail": begin("zarathustra_aggregator_posts_total", 'ending="no_funds"'),
    "AttemptsStall": begin("zarathustra_aggregator_stalls_total", 'reason="no_quorum"'),
    "OperatorsConflict": begin("zarathustra_aggregator_conflicts_total", 'job="zarathustra"'),
    "OperatorFaults": begin("zarathustra_aggregator_faults_total", 'operator="0x01", fault="bad_signature"'),
}
"""Alerts that must fire although their series did not exist before."""
