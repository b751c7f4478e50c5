"""Tests of verified downloads from gateways that are dead, stall or forge blocks."""

import asyncio
from collections.abc import Sequence
from random import Random
from typing import Any

import pytest

from tests.kit.fake_gateways import FakeGateway, build_gateways, build_pool
from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Invalid, Retry
from zarathustra.gateways.downloads import HEDGE_SECONDS, TRANSFER_SECONDS
from zarathustra.sdk.network.files import HEAD_START_SECONDS, NetworkFiles
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

SMALL, LARGE = b"a model", Random(1).randbytes(3 << 20)


class SearchingNode:
    """An IPFS node that searches for every file without end, as Kubo does for a missing one."""

    async def fetch(self, _cid: str, **_limits: int) -> None:
        await asyncio.sleep(1e6)


def download(gateways: Sequence[FakeGateway], content: bytes, *, ipfs: Any = None, seed: int = 0) -> float:
    """Check that `content` is downloaded, and return the simulated seconds that it took."""

    async def fetch() -> float:
        started, files = asyncio.get_running_loop().time(), NetworkFiles(ipfs, build_pool(gateways, seed=seed))
        assert await files.fetch(compute_cid(content), max_bytes=len(LARGE)) == content
        return asyncio.get_running_loop().time() - started

    return simulate(fetch())


@pytest.mark.parametrize(
    ("fault", "delay"), [("dead", 0), ("forging", 0), ("stalling", HEDGE_SECONDS), ("dripping", TRANSFER_SECONDS + 1)]
)
def test_faulty_gateway_delays_a_file_of_many_blocks_only_once(fault: str, delay: float) -> None:
    gateways = [FakeGateway(1, stake=10**9, fault=fault), FakeGateway(2)]
    for gateway in gateways:
        gateway.hold(LARGE)
    assert download(gateways, LARGE) < delay + 1


def test_only_holder_is_found_among_128_gateways_with_one_dead_and_twelve_stalling() -> None:
    gateways = build_gateways("dead", *["stalling"] * 12, *[""] * 115)
    gateways[-1].hold(SMALL)
    assert max(download(gateways, SMALL, seed=seed) for seed in range(5)) < 4


def test_missing_file_is_reported_with_the_gateways_answers() -> None:
    with pytest.raises(Retry, match=r"^unavailable: no gateway serves the file") as caught:
        download(build_gateways("", "", "dead"), SMALL)
    assert caught.value.details["answers"] == "2 not_found, 1 unreachable"
    with pytest.raises(Retry, match="no operator has published a gateway"):
        download([], SMALL)


def test_oversized_file_is_invalid() -> None:
    (gateway,) = build_gateways("")
    gateway.hold(LARGE + b"!")
    with pytest.raises(Invalid, match=r"^oversize"):
        download([gateway], LARGE + b"!")


def test_own_node_and_gateways_stand_in_for_each_other() -> None:
    node, (gateway,) = MemoryStore(), build_gateways("")
    simulate(node.add(SMALL))
    assert download(build_gateways("stalling"), SMALL, ipfs=node) == 0
    gateway.hold(SMALL)
    assert download([gateway], SMALL, ipfs=MemoryStore()) < 1
    assert download([gateway], SMALL, ipfs=SearchingNode()) < HEAD_START_SECONDS + 1
