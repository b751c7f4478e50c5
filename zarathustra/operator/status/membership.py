"""Whether the newest sealed set has a service's keys. Without a seat it runs all the same, and earns nothing."""

from zarathustra.chain.port import TaskReader
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlsPublicKey, OperatorId
from zarathustra.telemetry.log import Logger


async def log_membership(
    reader: TaskReader, operator_id: OperatorId, log: Logger, *, voting_key: BlsPublicKey | None = None
) -> None:
    """Log it, for a service that starts. A new operator's services may run before it has a seat. Raises Retry."""
    version = await reader.fetch_latest_version()
    seat = (await reader.fetch_operator_set(version)).find(operator_id) if version else None
    if seat is None:
        log.warning("Sealed set lacks this signing key", reason=Reason.NOT_ACTIVE.code, version=version)
    elif voting_key not in {None, seat.public_key}:
        log.warning("Sealed set has another voting key", reason=Reason.NOT_ACTIVE.code, version=version)
    else:
        log.info("Sealed set has this operator", version=version, slot=seat.slot)
