"""Tests of verified downloads from gateways that are dead, stall or forge blocks."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from random import Random

import pytest

from services.relayer.scoring import compute_download_seconds
from tests.kit.fake_gateways import FakeGateway, build_gateways, build_pool
from tests.kit.scoring.holdout import large_evaluator
from tests.kit.simulated_time import simulate
from tests.kit.store.fake_ipfs import FakeIpfs, Link, build_fetcher
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.formats.spec import ProjectSpec
from zarathustra.gateways.downloads import GatewayFetcher
from zarathustra.store.downloader import HEDGE_SECONDS, TRIAL_SECONDS
from zarathustra.store.fetch import Fetcher
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.http_client import Response
from zarathustra.telemetry.progress import watch_transfers

SMALL, LARGE = b"a model", Random(1).randbytes(3 << 20)


def download(gateways: Sequence[FakeGateway], content: bytes, *, ipfs: Fetcher | None = None, seed: int = 0) -> float:
    """Check that `content` is downloaded, and return the simulated seconds that it took."""

    async def fetch() -> float:
        started, files = asyncio.get_running_loop().time(), GatewayFetcher(build_pool(gateways, seed=seed), ipfs)
        assert await files.fetch(compute_cid(content), max_bytes=len(LARGE)) == content
        return asyncio.get_running_loop().time() - started

    return simulate(fetch())


@pytest.mark.parametrize(
    ("fault", "delay"), [("dead", 0), ("forging", 0), ("stalling", HEDGE_SECONDS), ("dripping", TRIAL_SECONDS + 1)]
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
    (gateway,) = build_gateways("")
    assert download(build_gateways("stalling"), SMALL, ipfs=build_fetcher(FakeIpfs(SMALL))) == 0
    gateway.hold(SMALL)
    assert download([gateway], SMALL, ipfs=build_fetcher(FakeIpfs())) < 1
    assert download([gateway], SMALL, ipfs=build_fetcher(FakeIpfs(miss=None))) < HEDGE_SECONDS + 1


@pytest.mark.parametrize("bits", [32_000, 128_000, 1_000_000])
def test_slow_link_is_not_crowded_with_requests_to_other_sources(bits: int) -> None:
    link = Link(bits)
    seconds = download([], LARGE, ipfs=build_fetcher(*(FakeIpfs(LARGE, link=link) for _ in range(20))))
    assert seconds < 1.6 * 8 * len(LARGE) / bits


@pytest.mark.parametrize("outage", [None, Response(502, b"<html>"), Response(404, b"<html>"), Response(429, b"")])
def test_download_waits_out_two_outages_and_repeats_no_block(outage: Response | None) -> None:
    node, reports = FakeIpfs(LARGE, outages={3: 200, 8: 200}, outage=outage), []
    with watch_transfers(lambda transfer: reports.append((transfer.done, transfer.total))):
        assert download([], LARGE, ipfs=build_fetcher(node)) > 400
    assert (node.served, reports[-1]) == (len(node.blocks), (len(LARGE), len(LARGE)))


def test_relayer_has_time_for_the_largest_test_set_and_model_at_10_megabits_with_an_outage() -> None:
    bits = 1e7 * len(LARGE) / (2 * MAX_TEST_SET_BYTES)  # the file and the link are scaled down alike
    node = FakeIpfs(LARGE, link=Link(bits), outages={6: 200})
    seconds = download([], LARGE, ipfs=build_fetcher(node))
    assert 2 * 215 < seconds < compute_download_seconds(ProjectSpec(evaluator=large_evaluator()))


def test_throttled_first_request_is_repeated_when_the_source_says() -> None:
    node = FakeIpfs(SMALL, outages={0: 15}, outage=Response(503, b"", {"Retry-After": "16"}))
    assert download([], SMALL, ipfs=build_fetcher(node)) == pytest.approx(16)


def test_restarted_download_fetches_only_missing_and_damaged_blocks(tmp_path: Path) -> None:
    def fetch(node: FakeIpfs, folder: Path = tmp_path) -> bytes:
        fetcher = GatewayFetcher(build_pool([]), build_fetcher(node), folder)
        return simulate(fetcher.fetch(compute_cid(LARGE), max_bytes=len(LARGE)))

    (tmp_path / "abandoned").mkdir()
    os.utime(tmp_path / "abandoned", (0, 0))
    with pytest.raises(Retry) as caught:
        fetch(FakeIpfs(LARGE, outages={9: 1e6}))
    assert caught.value.details["is_absent"] is False
    damaged = next(tmp_path.glob("*/*"))
    damaged.write_bytes(b"half")
    assert fetch(FakeIpfs(LARGE), folder=damaged) == LARGE  # an unusable folder is no obstacle
    node = FakeIpfs(LARGE)
    assert (fetch(node), node.served, [*tmp_path.iterdir()]) == (LARGE, 1 + 1 + 4, [])
