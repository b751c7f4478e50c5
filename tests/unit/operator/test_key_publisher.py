"""Tests that a service publishes its operator's key by itself, once, despite outages and reorgs."""

import asyncio

from tests.kit.chain.fake import FakeChain
from tests.kit.metrics import count
from tests.kit.signing.operators import make_keys, seal_operators
from tests.kit.simulated_time import simulate
from zarathustra.core.sealing import SignedKey
from zarathustra.core.types import EcdsaSignature
from zarathustra.operator.key_publisher import KEEPER_SECONDS, RECHECK_SECONDS, RETRIES, keep_published
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.system.tasks import cancel_all

KEYS = make_keys(0)
SIGNED = SignedKey(KEYS.operator_id, b"\x09" * 32, EcdsaSignature(bytes(65)))


def test_key_is_published_after_an_outage_and_again_after_a_reorg() -> None:
    async def play() -> None:
        chain, runtime = FakeChain(seal_operators(KEYS)), Runtime("aggregator")
        chain.is_reachable = False
        job = asyncio.create_task(
            keep_published(SIGNED, chain.fetch_key, chain.publish, runtime, wait_s=KEEPER_SECONDS)
        )
        await asyncio.sleep(1)
        chain.is_reachable = True
        await asyncio.sleep(KEEPER_SECONDS)
        assert chain.operator_keys == {}
        assert count(runtime.metrics, "operator_key_published", signer=KEYS.operator_id.hex()) == 0
        await asyncio.sleep(RETRIES.longest)
        assert count(runtime.metrics, "operator_key_published", signer=KEYS.operator_id.hex()) == 1

        chain.operator_keys.clear()
        await asyncio.sleep(RECHECK_SECONDS + KEEPER_SECONDS)
        assert await chain.fetch_key(KEYS.operator_id) == SIGNED.key
        await cancel_all([job])

    simulate(play())
