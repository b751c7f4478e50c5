"""Tests that `devnet up --directory` resumes its network after Ctrl-C."""

import asyncio
import signal
from pathlib import Path

import aiohttp
import pytest

from devnet.contributor import collect_reward, publish_example, submit_model
from devnet.up import PASSWORD
from tests.kit.demo import START_SECONDS, DemoProcess, start_demo, wait_until_gone
from tests.kit.released_code import extract_release_0_8
from tests.kit.waiting import until
from zarathustra.core.project import ProjectStatus, market_of
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.signing.keystore import load_ecdsa_keystore

PROJECT = ProjectId(1)


@pytest.mark.slow
async def test_resumed_network_pays_a_submission_from_before_ctrl_c(tmp_path: Path) -> None:
    async with start_demo("up", tmp_path) as unfinished:
        await until((tmp_path / "administrator").exists)
        await interrupt(unfinished)

    async with start_demo("up", tmp_path) as first:
        hints = await read_hints(first)
        network = load_network(tmp_path / "network.json")
        key = load_ecdsa_keystore(tmp_path / "development-contributor.json", PASSWORD)
        async with open_client(network, key) as client:
            index = await submit_model(client, PROJECT)
        await interrupt(first)

    async with start_demo("up", tmp_path) as second:
        assert await read_hints(second) == hints
        async with open_client(network, key) as client, asyncio.timeout(START_SECONDS):
            before = await client.reader.market.fetch_balance(client.address)
            await collect_reward(client, PROJECT, index)
            assert await client.reader.market.fetch_balance(client.address) > before
            later = await publish_example(client, network)
            assert (await wait_for_project_open(client.reader, later)).status is ProjectStatus.OPEN

        async def is_on_portal() -> bool:
            async with aiohttp.request("GET", f"{hints[2].strip().rpartition('/')[0]}/{later}") as response:
                return response.ok

        await until(is_on_portal)
        family = second.get_family()
    await wait_until_gone(family)

    async with start_demo("up", tmp_path) as killed:
        await killed.read_until("was killed", timeout_s=START_SECONDS)
        assert await killed.read_to_end(timeout_s=START_SECONDS) == 2


@pytest.mark.slow
async def test_network_of_0_8_0_gets_the_new_market_and_keeps_its_project(tmp_path: Path) -> None:
    code = extract_release_0_8(tmp_path / "release")
    folder = tmp_path / "network"
    async with start_demo("up", folder, environment={"PYTHONPATH": str(code), "PYTHONSAFEPATH": "1"}) as old:
        await read_hints(old)
        await interrupt(old)
    saved_by_a_user = load_network(folder / "network.json")

    async with start_demo("up", folder, "--add-market") as new, asyncio.timeout(START_SECONDS):
        await read_hints(new)
        key = load_ecdsa_keystore(folder / "development-contributor.json", PASSWORD)
        async with open_client(saved_by_a_user, key) as client:
            await collect_reward(client, PROJECT, await submit_model(client, PROJECT))
        async with open_client(network := load_network(folder / "network.json"), key) as client:
            later = await publish_example(client, network)
            assert market_of(later) == 1
            assert "evaluator/8" in network.formats
            await wait_for_project_open(client.reader, later)
            await collect_reward(client, later, await submit_model(client, later))
            assert await client.reader.market.fetch_min_fee(network.tokens["USDC"])
        await interrupt(new)


async def read_hints(demo: DemoProcess) -> list[str]:
    await demo.read_until("The network runs", timeout_s=START_SECONDS)
    start = len(demo.lines) - 1
    await demo.read_until("logs: ", timeout_s=START_SECONDS)
    return demo.lines[start:]


async def interrupt(demo: DemoProcess) -> None:
    demo.process.send_signal(signal.SIGINT)
    assert await demo.read_to_end(timeout_s=START_SECONDS) == 130, demo.lines
