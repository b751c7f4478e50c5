"""Exports an operator's stake and slashing status as EigenLayer's standard AVS metrics."""

from contextlib import suppress
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.standing import Standing, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import OperatorId
from zarathustra.operator.status.earnings import Earnings
from zarathustra.operator.status.polling import PAUSE_S, poll_status
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.telemetry.avs_labels import AVS_NAME, QUORUM_NAME, QUORUM_NUMBER

SLASH_BLOCKS: Final = 50_400  # a week of 12 s blocks


async def watch_stake(
    chain: OperatorChain,
    operator_id: OperatorId,
    runtime: Runtime,
    *,
    is_lifetime: bool = True,
    pause_s: float = PAUSE_S,
) -> None:
    """Update the stake and earnings metrics until the service stops. An RPC outage leaves the last values in place."""
    stakes = runtime.metrics.gauge(
        "eigen_registered_stakes",
        "The operator's stake, in the smallest unit of its token",
        ["avs_name", "quorum_number", "quorum_name"],
    )
    slashed = runtime.metrics.gauge(
        "eigen_slashing_status", "1 if the operator was slashed, else 0; see `LIFETIME_METRICS`", ["avs"]
    )
    member = runtime.metrics.gauge(
        "in_operator_set", "1 if the operator is active, and the latest set has its signing key", ["status"]
    )
    search, was_slashed = EventSearch(chain.rpc, chain.deployment), False
    known: int | None = None
    earnings = Earnings(chain, search, operator_id, runtime.metrics, is_lifetime=is_lifetime)

    async def read() -> None:
        nonlocal known, was_slashed
        standing = await fetch_standing(chain.rpc, chain.deployment, operator_id)
        stake = standing.record.stake
        stakes.labels(avs_name=AVS_NAME, quorum_number=QUORUM_NUMBER, quorum_name=QUORUM_NAME).set(stake)
        try:
            if stake != known:  # a slash changes the stake, so search the events only then
                since = 0 if is_lifetime and known is None else standing.block - SLASH_BLOCKS
                was_slashed |= await search.is_slashed(standing.operator, since)
                slashed.labels(avs=AVS_NAME).set(was_slashed)
            known = stake
        finally:  # a node may lack the old logs of one search, which must not hide the other metrics
            with suppress(Retry, Invalid):
                await read_membership(standing)
            await earnings.read(standing)

    async def read_membership(standing: Standing) -> None:
        version, status = standing.set_version, standing.record.status
        seat = (await chain.reader.fetch_operator_set(version)).find(operator_id) if version else None
        member.clear()
        member.labels(status=status.name).set(seat is not None and status is OperatorStatus.ACTIVE)

    await poll_status("stake", read, chain.clock, runtime, pause_s)
