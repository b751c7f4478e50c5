"""Tests for a sandboxed process that fails to start. `sandbox/scoring` covers the rest of its life cycle."""

import asyncio

import psutil
import pytest

from tests.kit.scoring import fake_worker
from tests.kit.waiting import let_others_run, until
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.process import start_sandboxed


async def test_exit_before_the_handshake_is_reported_as_sandbox_unavailable() -> None:
    with pytest.raises(Retry) as caught:
        await start_sandboxed("zarathustra.no_such_module", {})
    assert caught.value.reason is Reason.SANDBOX_UNAVAILABLE


async def test_start_cancelled_before_the_handshake_leaves_no_process() -> None:
    before = psutil.Process().children()  # tqdm, in an earlier test, leaves multiprocessing's resource tracker
    starting = asyncio.create_task(start_sandboxed(*fake_worker.PROGRAM))
    await until(lambda: psutil.Process().children() != before)
    await let_others_run()
    starting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await starting
    assert psutil.Process().children() == before
