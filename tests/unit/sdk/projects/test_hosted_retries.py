"""The limits on retrying the server of hosted rows, in simulated time."""

import asyncio

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sdk.projects.hosted_files import STALL_SECONDS, MinimumSpeed
from zarathustra.sdk.projects.hosted_requests import Throttled, retry
from zarathustra.system.loop_clock import get_time

FAILURE = Retry(Reason.UNAVAILABLE, "cut")


async def run_failing(error, seconds, gained):
    """Return whether a download outlasts 100 tries that each take so long and gain so many bytes, and its duration."""
    tries, start = 0, get_time()

    async def attempt():
        nonlocal tries
        await asyncio.sleep(seconds)
        tries += 1
        if tries <= 100:
            raise error

    try:
        await retry(attempt, STALL_SECONDS, MinimumSpeed(lambda: tries * gained).has_advanced)
    except Retry:
        return False, get_time() - start
    return True, get_time() - start


@pytest.mark.parametrize(
    ("error", "seconds", "gained", "has_finished", "duration"),
    [
        pytest.param(FAILURE, 0, 0, False, 31.5, id="down"),
        pytest.param(FAILURE, 60, 0, False, 120.5, id="silent"),
        pytest.param(FAILURE, 60, 600, False, 120.5, id="dripping"),
        pytest.param(FAILURE, 1, 1, False, 38.5, id="cut after each byte"),
        pytest.param(FAILURE, 1, 2_000, True, 101, id="cut often"),
        pytest.param(FAILURE, 600, 10**5, True, 60_600, id="stalls after progress"),
        pytest.param(Throttled(0), 0, 0, False, 91.5, id="limited without a time"),
        pytest.param(Throttled(400), 0, 1, False, 800, id="limited after each byte"),
        pytest.param(Throttled(3_600), 0, 10**6, False, 0, id="limited for too long"),
        pytest.param(Throttled(900), 0, 10**6, True, 90_000, id="limited after progress"),
    ],
)
def test_retries_continue_only_while_the_transfer_advances(error, seconds, gained, has_finished, duration):
    assert simulate(run_failing(error, seconds, gained)) == (has_finished, pytest.approx(duration))
