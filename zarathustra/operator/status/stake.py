"""Exports an operator's stake and slashing status as EigenLayer's standard AVS metrics."""

from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.standing import fetch_standing
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import OperatorId
from zarathustra.operator.status.earnings import Earnings
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.telemetry.avs_labels import AVS_NAME, QUORUM_NAME, QUORUM_NUMBER

PAUSE_S: Final = 60.0
IDLE_PAUSES: Final = 10  # between reads while the service is idle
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
    search, known, was_slashed = EventSearch(chain.rpc, chain.deployment), None, False
    earnings = Earnings(chain, search, operator_id, runtime.metrics, is_lifetime=is_lifetime)
    while not runtime.stop.is_set():
        try:
            standing = await fetch_standing(chain.rpc, chain.deployment, operator_id)
            stake = standing.record.stake
            stakes.labels(avs_name=AVS_NAME, quorum_number=QUORUM_NUMBER, quorum_name=QUORUM_NAME).set(stake)
            await earnings.read(standing)
            if stake != known:  # a slash changes the stake, so search the events only then
                since = 0 if is_lifetime and known is None else standing.block - SLASH_BLOCKS
                was_slashed |= await search.is_slashed(standing.operator, since)
                slashed.labels(avs=AVS_NAME).set(was_slashed)
            known = stake
        except (Retry, Invalid) as error:  # retried at the next poll; a metric must not stop the service
            runtime.log.warning("Stake not read", reason=error.reason.code, error=str(error))
        for _ in range(IDLE_PAUSES):
            await pause(runtime.stop, pause_s)
            if not chain.clock.is_idle:
                break
