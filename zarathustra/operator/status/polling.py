"""The loop that refreshes metrics from the chain, which slows down while the service is idle."""

from collections.abc import Awaitable, Callable
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import cancel_on_stop, pause

PAUSE_S: Final = 60.0
IDLE_PAUSES: Final = 10  # between reads while the service is idle
SLOT_SLOWDOWN: Final = 3  # on Ethereum, where a task takes minutes and each read costs credits


async def poll_status(
    subject: str, read: Callable[[], Awaitable[None]], clock: BlockClock, runtime: Runtime, pause_s: float = PAUSE_S
) -> None:
    """Call `read` until the service stops. An RPC outage leaves the metrics' last values in place."""

    async def poll() -> None:
        while not runtime.stop.is_set():
            try:
                await read()
            except (Retry, Invalid) as error:  # a metric must not stop the service
                runtime.log.warning("Status not read", subject=subject, reason=error.reason.code, error=str(error))
            for _ in range(IDLE_PAUSES):
                await pause(runtime.stop, SLOT_SLOWDOWN * pause_s if clock.has_slots else pause_s)
                if not clock.is_idle:
                    break

    await cancel_on_stop(poll, runtime.stop)
