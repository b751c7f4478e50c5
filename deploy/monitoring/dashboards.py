"""The Grafana dashboards: operator overview, Kafka records, evaluation, aggregation, gateway, relayer and market.

`any_service("lag_records")` selects that metric from every service that has it.
"""

from deploy.monitoring.grafana import Dashboard, Panel

# As in the alert ServiceDown, a container or Kubernetes service that has left service discovery counts for a day.
SERVICES_DOWN = (
    'count(up{job="zarathustra"} == 0'
    ' or (last_over_time(up{job="zarathustra", service=""}[1d]) unless up{job="zarathustra"})'
    ' or (group by (namespace, service) (last_over_time(up{job="zarathustra", service!=""}[1d]))'
    ' unless group by (namespace, service) (up{job="zarathustra"})))'
    ' or 0 * count(up{job="zarathustra"})'
)


def any_service(metric: str, labels: str = "") -> str:
    """Build a PromQL selector that matches a metric in every service."""
    return f'{{__name__=~"zarathustra_.+_{metric}"{labels and ", "}{labels}}}'


def or_zero(query: str, service: str) -> str:
    """Build a query that returns 0 while `service` is up and `query` has no series."""
    return f"{query} or on () 0 * max(zarathustra_{service}_ready)"


def hourly(title: str, counter: str, by: str, description: str, *, zero_for: str = "") -> Panel:
    """Build a panel of a counter's growth in the last hour.

    It adds up each minute's growth, because `increase` extrapolates, and misses the first events of every new pod.

    A counter of rare events has no series until the first one. Its panel shows 0 while the service `zero_for` is up, so
    an empty panel always means that metrics are missing.
    """
    current, previous = f"last_over_time({counter}[1m])", f"last_over_time({counter}[1h] offset 1m)"
    growth = f"({current} - {previous} >= 0) or {current}"  # a new or restarted counter grew from 0
    query = f"sum_over_time((sum by ({by}) ({growth}))[1h:1m])"
    if zero_for:
        query = or_zero(query, zero_for)
    legend = " ".join(f"{{{{{label}}}}}" for label in by.split(", "))
    return Panel(f"{title} in the last hour", description, {legend: query})


def p95(histogram: str, by: str) -> str:
    """Build the PromQL query for a histogram's 95th percentile."""
    return f"histogram_quantile(0.95, sum by (le, {by}) (rate({histogram}[$__rate_interval])))"


OPERATOR = Dashboard(
    "operator",
    "Operator",
    {
        "Am I earning?": [
            Panel(
                "Votes that counted",
                "Share of the last 100 settled tasks whose certificate has the operator's vote. Only those pay.",
                {"{{instance}}": "eigen_performance_score"},
                "percent",
            ),
            Panel(
                "Stake",
                "In the token's smallest unit: 32e18 is 32 ETH. A slash lowers it.",
                {"{{instance}}": "eigen_registered_stakes"},
                "sci",
            ),
            Panel(
                "Standing",
                "An operator that earns is in the set (1), is not slashed (0), and has missed no recent task (0).",
                {
                    "{{instance}} in the set ({{status}})": "zarathustra_validator_in_operator_set",
                    "{{instance}} slashed": "eigen_slashing_status",
                    "{{instance}} tasks missed in a row": "zarathustra_validator_missed_tasks",
                },
            ),
        ],
        "If not, why?": [
            Panel(
                "Services that are not ready",
                "Each line at 1 names a service, the dependency that it waits for, and the reason. One more line "
                "counts the services that are down, which the alert ServiceDown names.",
                {
                    "{{instance}} {{dependency}} {{reason}}": or_zero(any_service("waiting_for"), "validator"),
                    "services that are down": SERVICES_DOWN,
                },
            ),
            Panel(
                "Tasks that gas pays for",
                "By account, at the current gas price. Fees do not return to these accounts, so refill them.",
                {"{{role}} {{account}}": f"min by (role, account) ({any_service('affordable_tasks')})"},
            ),
            Panel(
                "Keys of sealed models",
                "An operator reads sealed models only if its key is published (1). A winner's key takes a few blocks.",
                {
                    "key of {{signer}} published": f"max by (signer) ({any_service('operator_key_published')})",
                    "blocks that a winner has waited": "max(zarathustra_performer_keyless_win_blocks)",
                },
            ),
            Panel(
                "Age of the chain's head",
                "More than a minute means that the RPC node is late, stuck or down.",
                {"{{instance}}": any_service("head_age_seconds")},
                "s",
            ),
            Panel(
                "Time since a peer reached us",
                "Peers poll for our votes at least every 25 seconds. It is 0 if the network has no other gateway.",
                {
                    "{{instance}}": or_zero(
                        "zarathustra_gateway_inbound_poll_age_seconds and zarathustra_gateway_mirror == 0"
                        " and ignoring (state) zarathustra_gateway_peers > 0",
                        "validator",
                    )
                },
                "s",
            ),
            Panel(
                "Backlog",
                "Work that waits. Kafka's lag is the last known one while the broker is down.",
                {
                    "open tasks": "sum(zarathustra_performer_followed_tasks)",
                    "evaluations": "sum(zarathustra_evaluator_pending_requests)",
                    "Kafka records": f"sum({any_service('lag_records')})",
                },
            ),
            Panel(
                "Starts",
                "Restarts in the last hour. If a service keeps restarting, its log has the reason.",
                {"{{instance}}": 'changes(process_start_time_seconds{job="zarathustra"}[1h])'},
            ),
        ],
        "Votes and fees": [
            hourly(
                "Votes",
                "zarathustra_validator_votes_total",
                "instance, answer",
                "Signed attestations by answer. Each approved task pays those who voted with the quorum.",
            ),
            hourly(
                "Missed votes",
                "zarathustra_validator_abstentions_total",
                "instance, reason",
                "Proposals on which the validator abstained, by reason. They earn nothing.",
                zero_for="validator",
            ),
            hourly(
                "Missed attempts",
                "zarathustra_performer_failures_total",
                "instance, reason",
                "Attempts of the operator that failed, by reason. Another operator earns their fee.",
                zero_for="performer",
            ),
            Panel(
                "Pending slashes",
                "Slashes of any operator's restaked stake that keepers have not finished. Usually 0.",
                {"pending": "sum(max by (call) (zarathustra_performer_keeper_pending_slashes)) or vector(0)"},
            ),
            Panel(
                "Claimed fees",
                "The operator's total claimed fees, in the token's smallest unit. The token 0x00…00 is ETH.",
                {"{{token}}": "max by (token) (eigen_fees_earned_total)"},
            ),
        ],
        "Resources": [
            Panel(
                "Memory",
                "Resident memory of each service.",
                {
                    "{{instance}}": 'process_resident_memory_bytes{job="zarathustra"}',
                    "{{instance}} workers": "zarathustra_evaluator_worker_memory_bytes",
                },
                "bytes",
            ),
            Panel(
                "CPU",
                "Cores that each service keeps busy.",
                {
                    "{{instance}}": 'rate(process_cpu_seconds_total{job="zarathustra"}[$__rate_interval])',
                    "{{instance}} workers": "deriv(zarathustra_evaluator_worker_cpu_seconds[$__rate_interval])",
                },
            ),
            Panel(
                "RPC latency",
                "The 95th percentile of each RPC node's response time.",
                {"{{host}}": p95(any_service("rpc_request_seconds_bucket"), "host")},
                "s",
            ),
        ],
    },
)

PIPELINE = Dashboard(
    "pipeline",
    "Records",
    {
        "Records": [
            Panel(
                "Records behind",
                "Each service's consumer lag, by topic.",
                {"{{instance}} {{topic}}": f"sum by (instance, topic) ({any_service('lag_records')})"},
            ),
            Panel(
                "Records handled",
                "Records per second.",
                {
                    "{{instance}} {{topic}}": "sum by (instance, topic) "
                    f"(rate({any_service('records_handled_total')}[$__rate_interval]))"
                },
                "ops",
            ),
            Panel(
                "Records in flight",
                "Records that are fetched, but whose output is not yet fully acknowledged.",
                {"{{instance}}": any_service("records_in_flight")},
            ),
        ],
        "Failures": [
            Panel(
                "Waiting for the next attempt",
                "Records that were requeued after a temporary failure.",
                {"{{instance}}": any_service("put_back_records")},
            ),
            hourly(
                "Retries",
                any_service("records_retried_total"),
                "instance, reason",
                "Deliveries that failed, by reason.",
                zero_for="validator",
            ),
            hourly(
                "Dead letters",
                any_service("dead_letters_total"),
                "instance, reason",
                "Abandoned records, by reason. `too_many_failures` is our own fault; most others are the sender's.",
                zero_for="validator",
            ),
        ],
    },
)

EVALUATION = Dashboard(
    "evaluation",
    "Evaluation",
    {
        "Evaluator service": [
            Panel(
                "Evaluation time",
                "The 95th percentile, without time in the queue.",
                {"{{instance}}": p95("zarathustra_evaluator_evaluation_seconds_bucket", "instance")},
                "s",
            ),
            Panel(
                "Requests that run or wait",
                "One request runs at a time. If the queue is full, the client must retry.",
                {"{{instance}}": "zarathustra_evaluator_pending_requests"},
            ),
            Panel(
                "Workers started",
                "A worker restarts when a model crashes it, or when it exceeds the sandbox's limits.",
                {"{{instance}}": "zarathustra_evaluator_worker_starts"},
            ),
        ],
        "Results": [
            hourly(
                "Evaluations",
                "zarathustra_evaluator_evaluations_total",
                "code, reason",
                "By result code. The reason says why a model has no score.",
            ),
            Panel(
                "Time to propose",
                "The 95th percentile of fetching and evaluating. It must stay below the time that an attempt has.",
                {"{{instance}}": p95("zarathustra_performer_evaluation_seconds_bucket", "instance")},
                "s",
            ),
            Panel(
                "Time to check a proposal",
                "The 95th percentile of fetching and evaluating one proposal.",
                {"{{instance}}": p95("zarathustra_validator_evaluation_seconds_bucket", "instance")},
                "s",
            ),
        ],
        "Agreement between operators": [
            hourly(
                "Evaluation proofs",
                "zarathustra_validator_evaluation_proofs_total",
                "operator, result",
                "Other operators' attestations. `wrong` and `missing` point to an attester that does not evaluate.",
            ),
            Panel(
                "Deprioritized projects",
                "Operators could not agree on their results, so they are evaluated after all others.",
                {"{{instance}}": any_service("deprioritized_projects")},
            ),
        ],
    },
)

AGGREGATION = Dashboard(
    "aggregation",
    "Aggregation",
    {
        "Votes to certificates": [
            hourly("Certificates", "zarathustra_aggregator_certificates_total", "instance, verdict", "By verdict."),
            hourly(
                "Attempts without a quorum",
                "zarathustra_aggregator_stalls_total",
                "instance, reason",
                "By reason.",
                zero_for="aggregator",
            ),
            hourly(
                "Faults of operators",
                "zarathustra_aggregator_faults_total",
                "operator, fault",
                "Bad signatures and contradictions, each provable.",
                zero_for="aggregator",
            ),
        ],
        "Lag": [
            Panel(
                "Uncounted votes",
                "Proposals and votes on Kafka that the aggregator has not counted yet. It should return to 0 at once.",
                {"{{instance}} {{topic}}": "sum by (instance, topic) (zarathustra_aggregator_fold_lag_records)"},
            ),
        ],
        "Transactions": [
            hourly(
                "Posts",
                "zarathustra_aggregator_posts_total",
                "instance, ending",
                "By how posting a certificate ended. `not_needed`: another operator was first.",
            ),
            hourly(
                "Gas",
                "zarathustra_aggregator_gas_units_total",
                "instance",
                "Units of gas that posts used; the operator's signing key pays.",
            ),
            Panel(
                "Tasks held",
                "Tasks that the aggregator tracks. Finalized ones are dropped.",
                {"{{instance}}": "zarathustra_aggregator_held_tasks"},
            ),
        ],
    },
)

GATEWAY = Dashboard(
    "gateway",
    "Gateway",
    {
        "Peers": [
            Panel(
                "Connected stake",
                "Share of the stake that is not behind a failing gateway. A verdict needs more than 66 %.",
                {
                    "{{instance}} connected": "zarathustra_gateway_connected_stake_ratio",
                    "{{instance}} without a gateway": "zarathustra_gateway_unlisted_stake_ratio",
                },
                "percentunit",
            ),
            Panel(
                "Peers up",
                "1: the peer's gateway responds, 0: it does not.",
                {"{{url}}": or_zero("min by (url) (zarathustra_gateway_peer_up)", "gateway")},
            ),
            hourly(
                "Failed requests to peers",
                "zarathustra_gateway_peer_failures_total",
                "instance, reason",
                "By reason. `wrong_gateway`: the URL belongs to another network or operator.",
                zero_for="gateway",
            ),
        ],
        "Records": [
            hourly(
                "Proposals and votes",
                "zarathustra_gateway_records_total",
                "source, result",
                "From the operator's own broker and from peers. Duplicates are normal, since peers relay for others.",
                zero_for="gateway",
            ),
            Panel(
                "Delay of peers' records",
                "The 95th percentile, from signing to our broker. It includes the difference between the clocks.",
                {
                    "{{instance}}": or_zero(
                        p95("zarathustra_gateway_record_delay_seconds_bucket", "instance") + " >= 0", "gateway"
                    )
                },
                "s",
            ),
            Panel(
                "Traffic",
                "Bytes per second to and from peers and users.",
                {
                    f"{kind}s {{{{direction}}}}": or_zero(
                        f"sum by (direction) (rate(zarathustra_gateway_{kind}_bytes_total[$__rate_interval]))",
                        "gateway",
                    )
                    for kind in ("record", "file")
                },
                "Bps",
            ),
        ],
        "Files": [
            Panel(
                "Storage budgets",
                "The used share of each budget. When that for competitions is full, the gateway refuses new ones.",
                {"{{instance}} {{tier}}": "zarathustra_gateway_kept_bytes / zarathustra_gateway_budget_bytes"},
                "percentunit",
            ),
            hourly(
                "Files pulled from peers",
                "zarathustra_gateway_file_pulls_total",
                "instance, result",
                "By result. `absent`: over two thirds of the stake said that they do not have the file.",
                zero_for="gateway",
            ),
            Panel(
                "Missing files",
                "Files that the chain names and the store lacks. A leaderboard's labels are missing until the release.",
                {"{{instance}}": "zarathustra_gateway_missing_files"},
            ),
        ],
    },
)

RELAYER = Dashboard(
    "relayer",
    "Relayer",
    {
        "Money": [
            Panel(
                "Gas budget",
                "ETH spent in the last 24 hours. Free registrations stop at half of the budget.",
                {"spent": "zarathustra_relayer_gas_spent_ether", "budget": "zarathustra_relayer_gas_budget_ether"},
            ),
            Panel("Balance", "ETH in the relayer's account.", {"{{instance}}": "zarathustra_relayer_balance_ether"}),
            Panel(
                "Bonds at risk",
                "The share of MAX_BONDS that is lent, by token.",
                {"{{token}}": or_zero("zarathustra_relayer_bonds_at_risk_ratio", "relayer")},
                "percentunit",
            ),
        ],
        "Entrants": [
            Panel(
                "Waiting work",
                "Registrations that are not on chain yet, models that are not scored yet, and late reveals.",
                {
                    "registrations": "zarathustra_relayer_queued_registrations",
                    "models": "zarathustra_relayer_unscored_models",
                    "late reveals": "zarathustra_relayer_overdue_reveals",
                },
            ),
            hourly(
                "Sent transactions",
                "zarathustra_relayer_transactions_total",
                "function",
                "By function.",
                zero_for="relayer",
            ),
            hourly(
                "Refused requests",
                "zarathustra_relayer_refused_requests_total",
                "reason",
                "By reason.",
                zero_for="relayer",
            ),
        ],
    },
)

MARKET = Dashboard(
    "market",
    "Market",
    {
        "Chain events, as counted by the notifier": [
            hourly(
                title,
                f'zarathustra_notifier_notifications_total{{channel="log", type=~"{types}"}}',
                "type",
                description,
                zero_for="notifier" if title in ("Projects", "Operators") else "",
            )
            for title, description, types in (
                ("Projects", "Created, opened, closed.", "Project.+"),
                ("Submissions", "From the commit to the settlement.", "Submission.+"),
                ("Tasks", "Each revealed submission opens one.", "Task.+"),
                ("Improved models", "New champions, and overturned ones.", "ModelImproved|Champion.+"),
                ("Payments", "Rewards, credits and withdrawals.", "Reward.+|Credited|Withdrawn"),
                ("Operators", "Registered, slashed, jailed, exited.", "Operator.+"),
            )
        ],
    },
)

DASHBOARDS = (OPERATOR, PIPELINE, EVALUATION, AGGREGATION, GATEWAY, RELAYER, MARKET)


def list_queries() -> dict[str, str]:
    """Return every panel's PromQL by "dashboard / panel", for instant queries.

    After a paid submission and two scrapes, each of them returns at least one sample that is not NaN.
    """
    return {
        f"{board.title} / {panel.title}": " or ".join(panel.queries.values()).replace("$__rate_interval", "1h")
        for board in DASHBOARDS
        for row in board.rows.values()
        for panel in row
    }
