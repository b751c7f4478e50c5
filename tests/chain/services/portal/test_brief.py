"""Tests that a newcomer can earn a reward using only a project's brief, with real contracts, portal and stores."""

import asyncio
import os
import re
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import TERMS
from tests.kit.chain.anvil import until_mined
from tests.kit.chain.market import ACCOUNTS, IMPROVED, OWNER, TestMarket, Verdict
from tests.kit.drop_box import serve_drop_box
from tests.kit.paths import ROOT
from tests.kit.portal.live import open_live_site
from tests.kit.portal.site import Site
from tests.kit.publishing import publish_project
from tests.kit.store.stores import serve_store
from tests.kit.waiting import within
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INSTALL, ACCOUNT, TRAIN, TRY, ENTER, WITHDRAW = range(6)  # the brief's command blocks, in order
ETHER = 10**18


@dataclass(frozen=True)
class Newcomer:
    """A shell in an empty folder, with the package installed but not configured."""

    folder: Path

    async def run(self, commands: str) -> str:
        """Run commands exactly as the page shows them, and return their output."""
        (self.folder / "bin").mkdir(exist_ok=True)
        command = self.folder / "bin" / "zarathustra"
        command.write_text(f'#!/bin/sh\nexec {sys.executable} -m zarathustra.cli "$@"\n')
        command.chmod(0o755)
        (self.folder / "bin" / "python").write_text(f'#!/bin/sh\nexec {sys.executable} "$@"\n')
        (self.folder / "bin" / "python").chmod(0o755)
        places = {"HOME": str(self.folder), "PYTHONPATH": str(ROOT)}
        path = f"{self.folder}/bin:{os.environ['PATH']}"
        process = await asyncio.create_subprocess_exec(
            "bash", "-e", "-c", commands, cwd=self.folder, env={**places, "PATH": path}, stdout=-1, stderr=-2
        )
        out, _ = await within(process.communicate())
        assert process.returncode == 0, out.decode()
        return out.decode()


@asynccontextmanager
async def open_network(market: TestMarket, anvil: Anvil, folder: Path) -> AsyncIterator[Site]:
    """Publish a project whose contributors have no IPFS node, and serve its portal."""
    rpc, record = market.rpc, market.record
    async with serve_store(folder / "store") as store_url:
        network = NetworkFile((anvil.url,), store_url, record, engines=PROCESSOR_ENGINES).network
        async with open_client(network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
            artefacts = owner.reader.artefacts
            assert owner.writer is not None
            public = {"public_rpc_urls": (anvil.url,), "public_gateway_urls": (store_url,)}
            async with (
                serve_drop_box(rpc, record.deployment, artefacts, owner.writer) as (drop_box, _runtime),
                open_live_site(folder, rpc, record.deployment, artefacts, record=record, **public) as site,
            ):
                await publish_project(owner, load_artefacts(drop_box=drop_box), TERMS)
                await market.certify(Verdict())
                await site.wait_for("/v1/projects/1", '"about":{')
                await site.wait_for("/projects/1/brief.md", "Beat")
                yield site


@pytest.mark.slow
async def test_following_the_brief_exactly_earns_the_reward(market: TestMarket, anvil: Anvil, tmp_path: Path) -> None:
    (tmp_path / "home").mkdir()
    newcomer = Newcomer(tmp_path / "home")
    async with open_network(market, anvil, tmp_path) as site:
        page = (await site.ask("/projects/1/brief.md"))[2].decode()
        steps = re.findall(r"^```sh\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
        (address,) = re.findall(r"0x[0-9a-fA-F]{40}", await newcomer.run(steps[ACCOUNT]))[-1:]
        await market.rpc.call("anvil_setBalance", address, hex(ETHER))
        shorten = "sed -i 's/^SECONDS = .*/SECONDS = 5/' project-1/*.py"
        await newcomer.run(steps[TRAIN].replace("\npython", f"\n{shorten}\npython"))
        assert "IMPROVED" in await newcomer.run(steps[TRY])

        entering = asyncio.create_task(newcomer.run(steps[ENTER]))

        async def is_revealed() -> bool:
            return entering.done() or bool(await market.tasks.fetch_open_tasks())

        await until_mined(market.rpc, is_revealed)
        await market.certify(IMPROVED)
        assert "IMPROVED" in await entering
        await newcomer.run(steps[WITHDRAW])
        assert int(await market.rpc.call("eth_getBalance", address, "latest"), 16) > TERMS.max_reward
        assert b"Beat" in (await site.ask("/projects/1/brief.md"))[2]
