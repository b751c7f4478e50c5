"""Settings of the consumer loop: in-flight limits, delays, and the tolerated share of invalid records."""

from dataclasses import dataclass

from zarathustra.bus.dead_letters import MAX_KEPT_BYTES
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


@dataclass(frozen=True)
class ConsumerLoopSettings:
    """Limits and timeouts of the consumer loop. The defaults suit a service whose handlers wait for blocks."""

    group: str
    max_in_flight: int = 256  # fresh records in flight, most of them waiting; bounds memory and repeated work
    max_put_back: int = 1_024  # requeued records in flight; counted separately, so they delay no others
    max_record_bytes: int = 262_144  # the broker does not limit the size of a decompressed batch
    max_attempts: int = 12  # with the delays below, this outlasts an outage of 9 to 19 minutes
    first_delay_ms: int = 1_000
    max_delay_ms: int = 300_000
    fetch_timeout_s: float = 0.1  # also about how long a finished record waits for its commit
    idle_timeout_s: float = 5.0  # the fetch timeout when there is nothing to commit; a record or a stop ends the wait
    revoke_grace_s: float = 5.0  # delays the rebalance; unfinished records are repeated by the next owner
    drain_grace_s: float = 20.0  # `lifecycle.DRAIN_SECONDS`, if shorter, ends the drain first
    invalid_window: int = 100
    invalid_minimum: int = 20  # minimum sample size for `invalid_percent`
    invalid_percent: int = 50

    def __post_init__(self) -> None:
        if self.max_record_bytes > MAX_KEPT_BYTES:
            raise Invalid(Reason.BAD_SETTING, "a requeued record would be truncated", limit=MAX_KEPT_BYTES)
