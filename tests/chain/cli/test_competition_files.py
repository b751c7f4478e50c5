"""Tests of `project check`, `publish`, `pull` and `submission dry-run` for a competition, on the real contracts."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest_asyncio
from click.testing import CliRunner, Result

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import BAD, BEST, prepare_contest
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER, TestMarket
from tests.kit.command_line import PASSWORD, start_command
from tests.kit.project_folder import write_competition
from tests.kit.scoring.holdout import TEST_SET
from tests.kit.store.stores import serve_store
from tests.kit.waiting import until, within
from zarathustra.chain.calls import fetch_head
from zarathustra.cli.contributor.dry_run import describe_trial
from zarathustra.cli.main import cli
from zarathustra.core.competition import Phase
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.test_set_copies import LocalTestSetStore, compute_seal
from zarathustra.sdk.evaluation.dry_runs import ScoredOn, try_model
from zarathustra.sdk.network.client import open_reader
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, save_network
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@dataclass(frozen=True)
class Owner:
    """An owner's home folder, with the project `squares` in it."""

    market: TestMarket
    network: NetworkFile
    home: Path

    async def run(self, *arguments: str, network: NetworkFile | None = None) -> Result:
        (self.home / "used.json").unlink(missing_ok=True)
        save_network(network or self.network, self.home / "used.json")
        files = {"NETWORK": "used.json", "KEY_FILE": "owner.json", "KEY_PASSWORD_FILE": "password"}
        environ = {f"ZARATHUSTRA_{name}": str(self.home / file) for name, file in files.items()}
        command = ["project", *arguments, str(self.home / "squares")]
        return await asyncio.to_thread(
            CliRunner().invoke, cli, command, env={**environ, "XDG_CONFIG_HOME": str(self.home)}
        )

    async def fetch_paid(self) -> int:
        async with open_reader(self.network.network) as reader:
            return await reader.market.fetch_balance(reader.deployment.model_submission)


@pytest_asyncio.fixture
async def owner(anvil: Anvil, market: TestMarket, tmp_path: Path) -> AsyncIterator[Owner]:
    deadline = format_date((await fetch_head(market.rpc)).timestamp_s + 2 * 86_400)[:10]
    write_competition(tmp_path / "squares", terms=f"deadline = {deadline}")
    (tmp_path / "password").write_text(PASSWORD)
    save_ecdsa_keystore(tmp_path / "owner.json", ACCOUNTS[OWNER], PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record, engines=PROCESSOR_ENGINES)
        network = replace(network, upload_url=url)
        save_network(network, tmp_path / "network.json")
        yield Owner(market, network, tmp_path)


async def test_killed_publish_pays_once_and_seals_the_test_set_without_uploading_it(owner: Owner) -> None:
    async def is_broadcast() -> bool:
        return int((await owner.market.rpc.call("txpool_status"))["pending"], 16) > 0

    await owner.market.rpc.call("evm_setAutomine", False)
    process = await start_command(owner.home, "owner", "project", "publish", "squares", "--yes")
    await until(is_broadcast)
    process.kill()
    await within(process.communicate())
    await owner.market.rpc.call("evm_setAutomine", True)

    result = await owner.run("publish", "--yes")
    assert "zarathustra project release-test-set 1" in result.stdout, result.exception
    assert await owner.fetch_paid() == 3 * ETHER
    async with open_reader(owner.network.network) as reader:
        competition = await reader.holdout.fetch_competition(ProjectId(1))
    assert (competition.phase, competition.seal) == (Phase.REGISTRATION, compute_seal(TEST_SET))
    assert format_date(competition.deadline) in result.stdout
    assert LocalTestSetStore(owner.home / "zarathustra" / "test-sets").find(competition.seal) == TEST_SET
    stored = b"".join(path.read_bytes() for path in (owner.home / "store").rglob("*") if path.is_file())
    assert (owner.home / "squares" / "data.safetensors").read_bytes()[-200:] in stored
    assert TEST_SET[-200:] not in stored


async def test_check_and_publish_reject_an_unsupported_competition_before_paying(owner: Owner) -> None:
    async def expect(message: str, network: NetworkFile) -> None:
        for command in (["check"], ["publish", "--yes"]):
            assert message in str((await owner.run(*command, network=network)).exception)

    assert json.loads((await owner.run("check", "--json")).stdout)["not_checked"] is None
    await expect("upload_url", replace(owner.network, upload_url=""))
    await owner.market.rpc.call("evm_mine", (await fetch_head(owner.market.rpc)).timestamp_s + 3 * 86_400)
    await expect("has already passed", owner.network)
    assert await owner.fetch_paid() == 0


async def test_check_reports_an_unreachable_node_and_runs_the_other_checks(owner: Owner) -> None:
    no_node = replace(owner.network, rpc_urls=(owner.network.ipfs_api_url,))  # a server that does not speak JSON-RPC
    document = json.loads((await owner.run("check", "--json", network=no_node)).stdout)
    assert "the RPC node did not answer" in document["not_checked"]
    assert document["baseline"]["test_score"] < 0
    architecture = owner.home / "squares" / "architecture.json"
    architecture.write_text(architecture.read_text().replace('"exact"', '"exact-large"'))
    assert "needs the engine exact-large" in str((await owner.run("check", network=no_node)).exception)


async def test_dry_run_and_brief_report_only_what_is_known_in_each_phase(market: TestMarket, tmp_path: Path) -> None:
    async def pull_brief(name: str) -> str:
        await pull_project(contest.reader, project_id, tmp_path / name)
        return (tmp_path / name / "brief.md").read_text()

    async with prepare_contest(market, tmp_path) as prepared:
        contest = await prepared.publish()
        project_id = ProjectId(contest.project_id)
        early, brief = await try_model(contest.reader, project_id, BEST), await pull_brief("early")
        assert (early.outcome, early.promotion_chance, early.reward) == (Outcome.NONE, None, None)
        assert "training rows" in describe_trial(early)["scored on"]
        assert f"Register by {format_date((await contest.fetch()).deadline)}" in brief
        assert "on training rows, not on the test set" in brief
        assert "within 10 minutes of the opening of claims" in brief

        await contest.register(0, BEST)
        await contest.release()
        good, bad = [await try_model(contest.reader, project_id, model) for model in (BEST, BAD)]
        assert (good.outcome, good.scored_on, bad.outcome, bad.reward) == (
            Outcome.IMPROVED,
            ScoredOn.TEST_SET,
            Outcome.WORSE,
            0,
        )
        assert "registration closed" in await pull_brief("late")

        await contest.resume(0)
        await contest.end_claims()
        await contest.resume(0)
        assert (await contest.verify()).gain_lower_bound == good.gain_lower_bound
        project = await contest.reader.market.fetch_stored_project(project_id)
        assert project.rewards_paid == good.reward
        assert await try_model(contest.reader, project_id, BEST) == good  # still against the baseline
        assert f"| winner | {describe_trial(good)['your model']} on the test set |" in await pull_brief("won")
