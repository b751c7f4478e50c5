"""Checks whether a service's keys are in the latest operator set. A non-member still runs, but earns nothing."""

from zarathustra.chain.port import TaskReader
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlsPublicKey, OperatorId
from zarathustra.telemetry.log import Logger


async def log_membership(
    reader: TaskReader, operator_id: OperatorId, log: Logger, *, voting_key: BlsPublicKey | None = None
) -> None:
    """Log at startup whether the operator is in the latest sealed set. Raises Retry if no node responds."""
    version = await reader.fetch_latest_version()
    seat = (await reader.fetch_operator_set(version)).find(operator_id) if version else None
    if seat is None:
        log.warning("Sealed set lacks this signing key", reason=Reason.NOT_ACTIVE.code, version=version)
    elif voting_key not in {None, seat.public_key}:
        log.warning("Sealed set has another voting key", reason=Reason.NOT_ACTIVE.code, version=version)
    else:
        log.info("Sealed set has this operator", version=version, slot=seat.slot)
