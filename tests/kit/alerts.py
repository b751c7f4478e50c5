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
RPC = 'instance="a", method="eth_call", host="node"'
FAILURES = f"zarathustra_validator_rpc_failures_total{{{RPC}}}"
REQUESTS = f"zarathustra_validator_rpc_request_seconds_count{{{RPC}}}"
RPC_SECONDS = f"zarathustra_validator_rpc_request_seconds_bucket{{{RPC}, le="
LETTERS = "zarathustra_performer_dead_letters_total"
PROOFS = 'zarathustra_validator_evaluation_proofs_total{instance="a", operator="01", result='
KEEPER = 'zarathustra_performer_keeper_failures_total{instance="a", reason='
TIP = 'zarathustra_indexer_tip_block{instance="'
JOB = 'job="zarathustra"'
MISSED, SCORE = (
    'zarathustra_validator_missed_tasks{instance="a"}',
    'eigen_performance_score{instance="a", avs_name="z"}',
)
AGE = 'zarathustra_validator_head_age_seconds{instance="a"}'
FOLD = 'zarathustra_aggregator_fold_lag_records{instance="a", partition='
OPEN, POSTED = "zarathustra_performer_followed_tasks", 'zarathustra_aggregator_posts_total{ending="not_needed"}'
PUBLISHED, PEERS = "zarathustra_gateway_published", 'zarathustra_gateway_peers{state="connected"}'
POLL_AGE = "zarathustra_gateway_inbound_poll_age_seconds"
UNPOLLED = {POLL_AGE: "0+60x90", PUBLISHED: "1x90", PEERS: "2x90"}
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


def wait(dependency: str, reason: str, *services: str) -> Series:
    """Return the series of services that are not ready; by default a validator and a performer."""
    series = {}
    for name in services or ("validator", "performer"):
        series[f'zarathustra_{name}_ready{{instance="{name}"}}'] = "0x90"
        labels = f'instance="{name}", dependency="{dependency}", reason="{reason}"'
        series[f"zarathustra_{name}_waiting_for{{{labels}}}"] = "1x90"
    return series


NO_KAFKA, NO_RPC = wait("bus", "bus_unreachable"), wait("chain", "rpc_unreachable")
LATE = {AGE: "1200x90", **wait("catch-up", "rpc_error", "indexer")}

# A key is an alert's name, optionally followed by the name of the case.
HISTORIES: Mapping[str, History] = {
    "VotesNotCounted in a row": History({MISSED: "3x90", SCORE: "97x90"}, {MISSED: "2x90", SCORE: "98x90"}),
    "VotesNotCounted mostly": History({MISSED: "2x90", SCORE: "30x90"}, {MISSED: "0x90", SCORE: "30x90"}),
    "ChainStopped by the disk": History(wait("blocks", "store_full", "chain"), wait("start", "starting", "chain")),
    "ChainStopped by the clock": History(wait("blocks", "bad_setting", "chain"), wait("start", "bad_setting")),
    "ChainTimeJumped": count("zarathustra_chain_time_gap_seconds", JOB, many="4x80 7200x10", few="4x80 120x10"),
    "ChainTimeJumped and the clock is back": count("zarathustra_chain_time_lead_seconds", JOB, many="7200-45x90"),
    "Slashed": count("eigen_slashing_status", JOB, many="0x80 1x10", few="0x90"),
    "NotInOperatorSet": count("zarathustra_validator_in_operator_set", 'status="JAILED"', many="0x90"),
    "UnknownMarket": count("zarathustra_aggregator_unknown_market", 'market="1"', many="_x80 1x10", few="1x20"),
    "OperatorKeyMissing": count(
        "zarathustra_aggregator_operator_key_published", 'signer="01"', many="0x90", few="_x80 0x10"
    ),
    "WinnerKeyMissing": count("zarathustra_performer_keyless_win_blocks", JOB, many="0+5x90", few="0 5 " * 45),
    "GasAboveCap": count("zarathustra_performer_gas_above_cap", 'role="keeper"', many="1x90", few="0x80 1x10"),
    "OutOfGas": count("zarathustra_aggregator_affordable_tasks", 'role="signing"', many="2x90", few="3x90"),
    "GasLow": count("zarathustra_performer_affordable_tasks", 'role="keeper"', many="9x90", few="10x90"),
    "TasksStall": History({OPEN: "1x90", POSTED: "4x90"}, {OPEN: "1x90", POSTED: "0+1x90"}),
    "TasksStall after a start": History({OPEN: "1x90"}, {OPEN: "_x70 1x20"}),
    "Backlog votes": History({f'{FOLD}"0"}}': "3x90", f'{FOLD}"1"}}': "3x90"}, {f'{FOLD}"0"}}': "0 9 9 " * 30}),
    "KafkaDown": History(NO_KAFKA, NO_RPC),
    "KafkaDown at the start": History(wait("start", "bus_unreachable"), wait("start", "starting")),
    "EvaluatorDown": History(wait("evaluator", "evaluator_unreachable"), NO_KAFKA),
    "BaseMissing": History(
        {"zarathustra_evaluator_missing_bases": "1x90"}, {"zarathustra_evaluator_missing_bases": "0x70 1x20"}
    ),
    "StoreDown": History(wait("store", "unavailable"), NO_KAFKA),
    "RpcDown": History(NO_RPC, wait("chain", "stale_head")),
    "RpcDown late": History(NO_RPC, LATE),
    "RpcLate": History(LATE, {AGE: "36x90"}),
    "RpcLate stopped": History(wait("chain", "stale_head"), {AGE: "0+60x90", **NO_RPC}),
    "DiskFull refuses": History(wait("space", "store_full", "store"), wait("space", "starting", "store")),
    "GatewayUnreachable": History(UNPOLLED, UNPOLLED | {POLL_AGE: "25x90"}),
    "GatewayUnreachable without peers": History(UNPOLLED, UNPOLLED | {PEERS: "0x90"}),
    "GatewayUnreachable mirror": History(UNPOLLED, UNPOLLED | {PUBLISHED: "0x90"}),
    "GatewayUnpublished mirror": History(
        {PUBLISHED: "0x90"}, {PUBLISHED: "0x90", "zarathustra_gateway_mirror": "1x90"}
    ),
    "ServiceWaits": History(wait("signer", "signer_unreachable", "validator"), NO_KAFKA),
    "NetworkCannotPay": count("zarathustra_portal_failing_checks", 'check="gas"', many="1x90", few="0x90"),
    "ServiceDown": History({UP: "1x50 0x40"}, {UP: "1x87 0x2"}),
    "ServiceRestarts": History({START: "0+100x90"}, {START: "100x60 200x30"}),
    "DenylistInvalid": count("zarathustra_notifier_denylist_errors", JOB, many="1x90", few="0x90"),
    "RpcDegraded failing": History(
        {FAILURES: "0+3x90", REQUESTS: "0+10x90"}, {FAILURES: "0+1x90", REQUESTS: "0+10x90"}
    ),
    "RpcDegraded slow": History(
        {f'{RPC_SECONDS}"2.5"}}': "0x90", f'{RPC_SECONDS}"5"}}': "0+9x90", f'{RPC_SECONDS}"+Inf"}}': "0+9x90"},
        {f'{RPC_SECONDS}"0.1"}}': "0+9x90", f'{RPC_SECONDS}"5"}}': "0+9x90", f'{RPC_SECONDS}"+Inf"}}': "0+9x90"},
    ),
    "IndexerStands": History({f'{TIP}a"}}': "7x90"}, {f'{TIP}a"}}': "0+5x90", f'{TIP}b"}}': "0x90"}),
    "KafkaDown errors": count("zarathustra_validator_bus_errors_total", 'job="zarathustra"', many="0+5x90"),
    "KafkaDown but not after a short outage": count(
        "zarathustra_validator_bus_errors_total", JOB, many="0x80 40+40x10", few="0x82 40 80 120x5"
    ),
    "Backlog kafka": count("zarathustra_validator_lag_records", 'topic="evaluations.v1"', many="500x90", few="20x90"),
    "Backlog retries": count("zarathustra_validator_put_back_records", 'job="zarathustra"', many="60x90", few="9x90"),
    "RecordsGivenUp": History(
        {f'{LETTERS}{{instance="a", reason="too_many_failures"}}': "0x80 1x10"},
        {f'{LETTERS}{{instance="a", reason="bad_signature"}}': "0x80 1x10"},
    ),
    "Backlog evaluations": count(
        "zarathustra_evaluator_pending_requests", 'job="zarathustra"', many="5x90", few="1x90"
    ),
    "ServiceRestarts workers": count("zarathustra_evaluator_worker_starts", 'job="zarathustra"'),
    "DutyFails vote": count("zarathustra_validator_abstentions_total"),
    "OperatorFaults wrong proofs": History(
        {f'{PROOFS}"wrong"}}': "_x79 1x10", f'{PROOFS}"valid"}}': "0+9x90"},
        {f'{PROOFS}"optional"}}': "0+9x90", f'{PROOFS}"valid"}}': "0+9x90"},
    ),
    "OperatorFaults missing proofs": History(
        {f'{PROOFS}"missing"}}': "0+1x90", f'{PROOFS}"optional"}}': "0+99x90"},
        {f'{PROOFS}"missing"}}': "9x90", f'{PROOFS}"valid"}}': "0+9x90", f'{PROOFS}"optional"}}': "0+9x90"},
    ),
    "DutyFails propose": History(
        {'zarathustra_performer_failures_total{instance="a", reason="unavailable"}': "0+1x90"},
        {'zarathustra_performer_failures_total{instance="a", reason="low_fee"}': "0+9x90"},
    ),
    "DutyFails maintain": History(
        {f'{KEEPER}"no_funds"}}': "0+1x90"},
        {f'{KEEPER}"no_effect"}}': "0+1x90", f'{KEEPER}"gas_price"}}': "0+1x90"},
    ),
    "GasExceedsFee": count("zarathustra_performer_fee_warnings_total", JOB),
    "SlashPending": count(
        "zarathustra_performer_keeper_pending_slashes", 'call="slashBacking"', many="1x90", few="0x80 1x10"
    ),
    "DutyFails post": History(
        {'zarathustra_aggregator_posts_total{instance="a", ending="no_funds"}': "0x80 1x10"},
        {
            'zarathustra_aggregator_posts_total{instance="a", ending="posted"}': "0+1x90",
            'zarathustra_aggregator_posts_total{instance="a", ending="gas_price"}': "0x80 1x10",
        },
    ),
    "TasksStall attempts": count("zarathustra_aggregator_stalls_total"),
    "OperatorsConflict": count("zarathustra_aggregator_conflicts_total", 'job="zarathustra"'),
    "OperatorFaults": count("zarathustra_aggregator_faults_total", 'operator="0x01", fault="bad_signature"'),
    "DiskFull disk": count(
        "zarathustra_store_free_bytes", 'job="zarathustra"', many="1000000000x90", few="9000000000x90"
    ),
    "DiskFull quota": History(
        {"zarathustra_store_used_bytes": "99x90", "zarathustra_store_quota_bytes": "100x90"},
        {"zarathustra_store_used_bytes": "90x90", "zarathustra_store_quota_bytes": "100x90"},
    ),
    "StorageLow champions": count("zarathustra_performer_unpinned_tasks_total", 'job="zarathustra"'),
    "PortalDiffers": count("zarathustra_portal_differences", 'job="zarathustra"', many="2x90", few="0x90"),
    "QuorumUnreachable": count("zarathustra_gateway_connected_stake_ratio", JOB, many="0.34x90", few="0.6667x90"),
    "PeerDown": count("zarathustra_gateway_peer_up", 'url="https://peer.example.org"', many="0x90", few="1x50 0x40"),
    "GatewayUnpublished": count("zarathustra_gateway_published", JOB, many="0x90", few="0x40 1x50"),
    "StorageLow competitions": History(
        {
            f"zarathustra_gateway_kept_bytes{COMPETITIONS}": "95x90",
            f"zarathustra_gateway_budget_bytes{COMPETITIONS}": "100x90",
        },
        {f"zarathustra_gateway_kept_bytes{ARCHIVE}": "100x90", f"zarathustra_gateway_budget_bytes{ARCHIVE}": "100x90"},
    ),
    "StorageLow replicas": count("zarathustra_gateway_full_store_skips_total", JOB),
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
    "DutyFails vote": begin("zarathustra_validator_abstentions_total", 'reason="rpc_unreachable"'),
    "DutyFails propose": begin("zarathustra_performer_failures_total", 'reason="rpc_unreachable"'),
    "DutyFails maintain": begin("zarathustra_performer_keeper_failures_total", 'reason="no_funds"'),
    "DutyFails post": begin("zarathustra_aggregator_posts_total", 'ending="no_funds"'),
    "TasksStall attempts": begin("zarathustra_aggregator_stalls_total", 'reason="no_quorum"'),
    "OperatorsConflict": begin("zarathustra_aggregator_conflicts_total", 'job="zarathustra"'),
    "OperatorFaults": begin("zarathustra_aggregator_faults_total", 'operator="0x01", fault="bad_signature"'),
}
"""Alerts that must fire although their series did not exist before."""
