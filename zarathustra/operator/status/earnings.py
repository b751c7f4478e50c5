"""Exports an operator's earned fees and performance score as EigenLayer's standard AVS metrics."""

from collections import deque

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.standing import Standing
from zarathustra.core.types import ZERO_ADDRESS, BlockNumber, OperatorId
from zarathustra.operator.status.votes import LOOKBACK_BLOCKS, SCORED_TASKS, count_missed, fetch_counted_votes
from zarathustra.operator.wiring import OperatorChain
from zarathustra.telemetry.avs_labels import AVS_NAME
from zarathustra.telemetry.metrics import Metrics


class Earnings:
    """Updates the fee and performance metrics incrementally. With `is_lifetime`, fees count from the deployment."""

    def __init__(
        self,
        chain: OperatorChain,
        search: EventSearch,
        operator_id: OperatorId,
        metrics: Metrics,
        *,
        is_lifetime: bool = True,
    ) -> None:
        self._reader = chain.reader
        self._search = search
        self._operator_id = operator_id
        self._claimed = 0
        self._fees_from = chain.deployment.deployed_at if is_lifetime else None
        self._tasks_from: BlockNumber | None = None
        self._has_signed = deque[bool](maxlen=SCORED_TASKS)
        self._fees = metrics.counter(
            "eigen_fees_earned",
            "Fees claimed, in the token's smallest unit; see `LIFETIME_METRICS`",
            ["avs_name", "token"],
        )
        self._score = metrics.gauge(
            "eigen_performance_score",
            "Percent of the last 100 settled tasks that have the operator's vote",
            ["avs_name"],
        ).labels(avs_name=AVS_NAME)
        missed = metrics.gauge("missed_tasks", "Tasks that have settled since the operator's last vote that counted")
        missed.set_function(lambda: count_missed(self._has_signed))
        self._score.set(100)  # a new operator has missed no vote; 0 would be the worst score
        self._fees.labels(avs_name=AVS_NAME, token=format_address(ZERO_ADDRESS))  # export 0 before the first claim

    async def read(self, standing: Standing) -> None:
        """Update the metrics up to `standing.block`. Raises Retry if no node responds; the next call catches up."""
        await self._read_tasks(standing.block)  # tasks first, because many nodes lack the older logs that fees need
        await self._read_fees(standing)

    async def _read_fees(self, standing: Standing) -> None:
        if self._fees_from is None:
            self._claimed, self._fees_from = standing.claimed, BlockNumber(standing.block + 1)
        if standing.claimed == self._claimed:
            return  # nothing new has been claimed in all markets
        for fee in await self._search.find_fees(standing.operator, self._fees_from, standing.block):
            self._fees.labels(avs_name=AVS_NAME, token=format_address(fee.token)).inc(fee.amount)
        self._claimed, self._fees_from = standing.claimed, BlockNumber(standing.block + 1)

    async def _read_tasks(self, last: BlockNumber) -> None:
        first = last - LOOKBACK_BLOCKS if self._tasks_from is None else self._tasks_from
        self._has_signed.extend(await fetch_counted_votes(self._reader, self._search, self._operator_id, first, last))
        if self._has_signed:
            self._score.set(100 * sum(self._has_signed) / len(self._has_signed))
        self._tasks_from = BlockNumber(last + 1)
