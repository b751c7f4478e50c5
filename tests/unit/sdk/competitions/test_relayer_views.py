"""Tests of the order in which relayers get an entry, in simulated time."""

import asyncio
from collections.abc import Sequence

from tests.kit.simulated_time import simulate
from zarathustra.sdk.competitions.entrant.relayer_views import collect_holders


def test_relayer_that_drags_out_an_upload_goes_last_and_can_still_finish() -> None:
    async def supply(name: str, _holders: Sequence[str]) -> str:
        await asyncio.sleep(86_400 if name == "slow" else 900)
        return name

    assert simulate(collect_holders(["slow", "honest"], supply)) == (["honest", "slow"], [])
