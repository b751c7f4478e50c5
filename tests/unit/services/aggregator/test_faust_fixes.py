"""A step of Faust's table recovery that times out restarts the recovery, and only a shutdown ends it."""

import asyncio

import faust
import pytest
from faust.tables.recovery import RebalanceAgain, ServiceStopped

from services.aggregator.faust_fixes import GuardedTables


async def test_timeout_is_not_taken_for_a_shutdown() -> None:
    recovery, never = GuardedTables(faust.App("test")).recovery, asyncio.Event()
    with pytest.raises(RebalanceAgain):
        await recovery._wait(never.wait(), timeout=0)
    assert recovery.signal_recovery_start.is_set()

    recovery._stopped.set()
    with pytest.raises(ServiceStopped):
        await recovery._wait(never.wait(), timeout=0)
