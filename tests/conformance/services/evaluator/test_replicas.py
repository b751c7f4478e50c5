"""Tests that two evaluator processes share a long evaluation, and that it survives the death of either."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from devnet.parts.ports import find_free_port
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, square_request
from tests.kit.scoring.evaluator_service import Replica, run_replica, wait_until_ready
from tests.kit.waiting import until
from zarathustra.core.errors import Retry
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

QUICK = square_request(evaluator=PYTHON_EVALUATOR)
SLOW = replace(QUICK, evaluator=PYTHON_EVALUATOR.replace(b"    x =", b"    sum(range(6_000_000))\n    x ="))  # 3 s


async def ask(replica: Replica, request: EvaluateRequest) -> EvaluateResult:
    async with EvaluatorClient(f"tcp:{replica.address}") as client:
        return await client.evaluate(request)


@pytest.mark.parametrize("killed", [pytest.param("helper", marks=pytest.mark.slow), "owner"])
async def test_second_replica_gives_the_same_result_if_one_is_killed_mid_evaluation(killed: str) -> None:
    addresses = [f"127.0.0.1:{find_free_port()}" for _ in range(2)]
    async with AsyncExitStack() as stack:
        both = [await stack.enter_async_context(run_replica(one, PEERS=",".join(addresses))) for one in addresses]

        async def fetch(metric: str) -> list[float]:
            return [await replica.fetch_metric(metric) for replica in both]

        async def have_met() -> bool:
            return await fetch("peers") == [1, 1]

        async def has_spread() -> bool:
            return await fetch("borrowed_rounds_total") != borrowed

        await asyncio.gather(*map(wait_until_ready, addresses))
        await until(have_met)
        expected, again = [await ask(replica, QUICK) for replica in both]
        # Identical requests are routed to the same replica.
        assert (again, sum(await fetch("evaluations_total"))) == (expected, 1)

        borrowed = await fetch("borrowed_rounds_total")
        asking = {replica: asyncio.create_task(ask(replica, SLOW)) for replica in both}
        await until(has_spread)
        helper, owner = both if (await fetch("borrowed_rounds_total"))[1] > borrowed[1] else both[::-1]
        dead, alive = (helper, owner) if killed == "helper" else (owner, helper)
        dead.process.kill()
        assert await asking[alive] == expected
        with pytest.raises(Retry, match=r"^evaluator_unreachable:"):
            await asking[dead]
