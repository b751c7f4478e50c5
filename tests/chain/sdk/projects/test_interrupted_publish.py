"""Tests that today's code finishes a `publish` that release 0.11.0 began, although it would refuse to begin it."""

import asyncio
import os
import shutil
import sys
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import PRIZE_ARTEFACTS
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER, TestMarket
from tests.kit.chain.releases import on_fourth_contracts
from tests.kit.paths import ROOT
from tests.kit.project_folder import write_competition
from tests.kit.released_code import extract_release, has_commit, link_kernels
from tests.kit.store.stores import serve_store
from tests.kit.waiting import within
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.project import RewardRule
from zarathustra.formats.versions import STANDARD_FORMATS
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.publishing.flow import publish_folder

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

RELEASE_0_11 = "619627df"
# Runs under that release. It publishes each folder, and stops right after the step that the folder is named for.
INTERRUPT = """
import asyncio, contextlib, pathlib, sys
from unittest.mock import AsyncMock, patch
from zarathustra.chain.contracts import MarketContract
from zarathustra.sdk.accounts.payment_journal import Payment
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.publishing import folders
from zarathustra.signing.keys import EcdsaSecretKey

STEPS = {
    "signed": (Payment, "record"),
    "paid": (MarketContract, "create_project"),
    "opened": (folders, "pay_for_project"),
}
assert pathlib.Path(folders.__file__).is_relative_to(pathlib.Path.cwd())

class Interrupted(BaseException):
    pass

def stop_after(step):
    async def run(*arguments, **options):
        await step(*arguments, **options)
        raise Interrupted
    return run

async def main(network, key, *paths):
    folders.validate_unpaid = AsyncMock(return_value=None)  # it only takes time
    for folder in map(pathlib.Path, paths):
        owner, name = STEPS[folder.name.split("-")[0]]
        with patch.object(owner, name, stop_after(getattr(owner, name))), contextlib.suppress(Interrupted):
            secret = EcdsaSecretKey.from_int(int(key, 16))
            async with open_client(load_network(pathlib.Path(network)), secret, poll_seconds=0.01) as client:
                await folders.publish_folder(client, folder)
                sys.exit("not interrupted")

asyncio.run(main(*sys.argv[1:]))
"""
PRIZE = 'prize = "2 ETH"\nbaseline_loss = 0.5\nmargin = 0.01\nfee = "0.01 ETH"\ndeadline = {}\n'


def write_prize(folder: Path, deadline: int) -> Path:
    """Write a competition with a margin, which 0.11.0 dropped on contracts 0.4.0."""
    write_competition(folder)
    (folder / "evaluator.json").write_bytes(PRIZE_ARTEFACTS.evaluator)
    (folder / "terms.toml").write_text(PRIZE.format(format_date(deadline)[:10]))
    return folder


def write_capped(folder: Path) -> Path:
    """Write a continuous project with a token, whose cap 0.11.0 dropped on contracts 0.4.0."""
    terms = shutil.copytree(ROOT / "examples" / "square", folder) / "terms.toml"
    terms.write_text(terms.read_text().replace('"linear"', '"capped"\nallow_uncapped = true'))
    (folder / "metadata.json").write_text(f'{{"format": "metadata/1", "title": "hf_{"x" * 34}"}}')
    return folder


async def run_release_0_11(folder: Path, *arguments: object) -> None:
    extract_release(RELEASE_0_11, folder)
    link_kernels(folder)
    command = (sys.executable, "-c", INTERRUPT, *map(str, arguments))
    process = await asyncio.create_subprocess_exec(*command, cwd=folder, env={**os.environ, "PYTHONPATH": str(folder)})
    assert await within(process.wait()) == 0


@pytest.mark.skipif(not has_commit(RELEASE_0_11), reason="needs the git history")
@on_fourth_contracts
async def test_publish_that_release_0_11_began_is_finished_and_pays_once(
    anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    deadline = (await fetch_head(market.rpc)).timestamp_s + 2 * 86_400
    folders = [
        write_prize(tmp_path / "paid-prize", deadline),
        write_prize(tmp_path / "opened-prize", deadline),
        write_capped(tmp_path / "paid-capped"),
        write_capped(tmp_path / "signed-capped"),
    ]
    async with serve_store(tmp_path / "store") as url:
        engines = ("exact", "float32")
        file = NetworkFile((anvil.url,), url, market.record, engines=engines, formats=STANDARD_FORMATS, upload_url=url)
        save_network(file, path := tmp_path / "network.json")
        path.write_text(path.read_text().replace("deployment/6", "deployment/5"))  # the newest that 0.11.0 reads
        await run_release_0_11(
            tmp_path / "release", tmp_path / "network.json", ACCOUNTS[OWNER].reveal().hex(), *folders
        )
        assert await market.reader.fetch_project_ids() == [1, 2, 3]

        async with open_client(file.network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
            with pytest.raises(Invalid, match="do not support the cap"):
                await publish_folder(owner, write_capped(tmp_path / "new"))
            assert [await publish_folder(owner, folder) for folder in reversed(folders)] == [4, 3, 2, 1]
            assert [(await owner.reader.holdout.fetch_competition(one)).phase for one in (1, 2)] == 2 * [
                Phase.REGISTRATION
            ]

    projects = [await market.reader.fetch_stored_project(one) for one in await market.reader.fetch_project_ids()]
    assert [project.pool_free for project in projects] == [2 * ETHER, 2 * ETHER, 6 * ETHER, 6 * ETHER]
    assert projects[-1].reward_rule is RewardRule.LINEAR
