"""Warns an operator when the gas of a task costs more than the task's fee."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.gas_costs import GasQuote, format_gas_price
from zarathustra.core.project import market_of
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.runtime.stopping import finishes_before, watch
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

MAX_PROJECTS: Final = 16  # per check; an attacker's flood of cheap tasks must not use up our RPC quota

FetchQuote = Callable[[ProjectId, Address], Awaitable[GasQuote | None]]


class FeeWatch:
    """Compares the fees of recent tasks with the gas price. It delays no task, and sends no request while idle."""

    def __init__(self, fetch_quote: FetchQuote, metrics: Metrics) -> None:
        self._fetch_quote = fetch_quote
        self._unchecked: dict[ProjectId, tuple[Address, Wei]] = {}
        self._log = get_logger(component="fee-watch")
        self._warnings = metrics.counter("fee_warnings", "Checks in which a task's gas cost more than its fee")

    def note_task(self, project_id: ProjectId, token: Address, fee: Wei) -> None:
        """Include a project's fee in the next check."""
        if len(self._unchecked) < MAX_PROJECTS:
            self._unchecked[project_id] = token, fee

    async def run(self, stop: asyncio.Event, *, every_seconds: float) -> None:
        """Check at an interval until `stop` is set."""
        async with watch(stop) as stopping:
            while await finishes_before(stopping, asyncio.sleep(every_seconds)):
                await finishes_before(stopping, self.check())

    async def check(self) -> None:
        """Warn about each noted fee that is too low. If the RPC node fails, the next check continues."""
        quotes: dict[tuple[int, Address], GasQuote | None] = {}
        for project_id, (token, fee) in list(self._unchecked.items()):
            key = market_of(project_id), token
            try:
                if key not in quotes:
                    quotes[key] = await self._fetch_quote(project_id, token)
            except Invalid as error:  # asking again would fail too, and keep the other projects unchecked
                self._log.info("Fee not checked", project_id=project_id, reason=error.reason.code)
                quotes[key] = None
            except Retry as error:
                self._log.info("Fee check postponed", project_id=project_id, reason=error.reason.code)
                return
            del self._unchecked[project_id]
            if (gas := quotes[key]) is not None and fee < gas.cost:
                self._warnings.inc()
                self._log.warning(
                    "Gas costs more than the fee",
                    project_id=project_id,
                    gas_price=format_gas_price(gas.price),
                    covered_up_to=format_gas_price(gas.compute_break_even(fee)),
                )
