"""A year of empty blocks makes no command and no start more expensive on a private network. `-s` shows the counts."""

import asyncio
import shlex
import sys
from contextlib import AsyncExitStack, asynccontextmanager, chdir, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from services.gateway.files.catalog import ChainCatalog
from services.performer.competitions import CompetitionWatcher
from tests.kit.chain.competition import Contest, prepare_contest
from tests.kit.chain.event_chain import FakeSink
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    DEV_KEYS,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    Verdict,
    build_parameters,
    make_sender,
    open_market,
)
from tests.kit.chain.quiet_chain import YEAR_BLOCKS, QuietChain, open_quiet_chain
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.gateway_files import FakePeers, MemoryBlocks
from tests.kit.prediction_files import make_solution, write_data
from tests.kit.relayer import RunningRelayer, run_relayer
from tests.kit.store.stores import serve_store
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.events.follow import ChainFollower
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.nodes.gathering import BatchingRpc
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.main import cli
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.administration.private_network import PRESET
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, load_network, save_network
from zarathustra.sdk.projects.terms import set_terms
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

KEYS = {"host": ACCOUNTS[OWNER], "contributor": ACCOUNTS[CONTRIBUTOR], "admin": ACCOUNTS[OWNER]}
OPERATOR = OPERATOR_KEYS[0].operator_id
SIGNAL, NOISE = np.random.default_rng(0).normal(size=(2, 2_500))


@dataclass
class Lab:
    """A network with a class, which is project 1, and a continuous project. The test plays the operators."""

    chain: QuietChain
    contest: Contest
    relayer: RunningRelayer
    counts: dict[str, int] = field(default_factory=dict)

    @contextmanager
    def counting(self, name):
        self.chain.calls.clear()
        yield
        self.counts[name] = self.chain.calls.total()

    async def type(self, user, *commands):
        """Run commands, each with an empty cache, and return the last one's output."""
        home = self.contest.folder / user
        environ = {"ZARATHUSTRA_NETWORK": "network.json", "XDG_CONFIG_HOME": str(home)}
        if user in KEYS:
            environ |= {"ZARATHUSTRA_KEY_FILE": f"{user}.json", "ZARATHUSTRA_KEY_PASSWORD_FILE": "password"}
        for command in commands:
            environ |= {"XDG_CACHE_HOME": str(home / f"cache-{len(self.counts)}")}
            with self.counting(f"{user}: {command.partition(' --join')[0]}"):
                invoke = asyncio.to_thread(CliRunner().invoke, cli, shlex.split(command), env=environ)
                running = asyncio.ensure_future(invoke)
                while not (await asyncio.wait([running], timeout=1))[0]:
                    await self.relayer.work()
            result = running.result()
            assert result.exit_code == 0, (command, result.output, result.exception)
        return result.output


@asynccontextmanager
async def open_lab(folder):
    async with AsyncExitStack() as stack:
        folder.mkdir()
        stack.enter_context(chdir(folder))
        enter = stack.enter_async_context
        chain = await enter(open_quiet_chain(folder))
        admin = make_sender(chain.rpc, DEV_KEYS[OWNER])
        parameters = build_parameters(admin.address, **{name: PRESET[name] for name in PRESET if name.endswith("_s")})
        record = await deploy(admin, chain.rpc, parameters, chain_id=DEFAULT_CHAIN_ID)
        await (market := open_market(chain.rpc, record)).register_operators()
        store = await enter(serve_store(folder / "store"))
        file = NetworkFile((chain.url,), store, record, engines=PROCESSOR_ENGINES, formats=OPT_IN_FORMATS)
        client = await enter(open_client(file.network, ACCOUNTS[OWNER]))
        client.writer.fetch = client.reader.artefacts.fetch
        contest = await enter(prepare_contest(replace(market, artefacts=client.writer), folder))
        await validate_deployment(internal := await enter(HttpRpc([chain.internal_url])), record)
        relayer = await enter(run_relayer(contest, rpc=internal))
        file = replace(file, relayers=(relayer.url,), upload_url=contest.upload_url, is_private=True)
        save_network(file, folder / "network.json")
        (folder / "password").write_text("a password")
        for user, key in KEYS.items():
            save_ecdsa_keystore(folder / f"{user}.json", key, "a password", cost=KeystoreCost.DEVELOPMENT)
        yield Lab(chain, replace(contest, project_id=1), relayer)


async def open_projects(lab):
    folder, market = lab.contest.folder, lab.contest.market
    write_data(folder)
    for name, values in {"solution": SIGNAL + NOISE, "first": SIGNAL / 2, "second": SIGNAL}.items():
        make_solution(len(values), y=values).to_csv(f"{name}.csv", index=False)
    (folder / "roster.csv").write_text("name\nAda\nBob\n")
    init = "project init class --predictions --data files --solution solution.csv --invited --deadline 400d"
    await lab.type("host", init, "project publish class --yes --keep-test-set", "project init square")
    await market.certify(Verdict())
    terms = folder / "square" / "terms.toml"
    terms.write_bytes(set_terms(terms.read_bytes(), open_blocks=2 * YEAR_BLOCKS - 100_000))
    await lab.type("host", "project publish square --yes")
    await market.certify(Verdict())
    for seed in (1, 2):
        model = build_random_parameters(terms.with_name("architecture.json").read_bytes(), seed=seed)
        (folder / f"{seed}.safetensors").write_bytes(model)
    await lab.type("contributor", "submission submit 2 1.safetensors --force")
    await certify_and_publish(market, load_network(Path("network.json")), IMPROVED)
    await lab.type("host", "project announce 1 Welcome", "project invite 1 --names roster.csv --output links.csv")
    await lab.type("ada", f"submission submit 1 first.csv --join {pd.read_csv('links.csv').code[0]}")


async def start_services(lab):
    """Make the reads of each service's first start. Services learn from the chain itself that it is private."""
    async with HttpRpc([lab.chain.url]) as nodes:
        with lab.counting("every service"):
            await validate_deployment(nodes, lab.contest.market.record)
        market = open_market(BatchingRpc(nodes), lab.contest.market.record)
        rpc, deployment, head = market.rpc, market.deployment, await market.tasks.fetch_block_number()
        with lab.counting("indexer"):
            assert await ChainFollower(ChainScanner(rpc, deployment), sink := FakeSink(), confirmations=0).catch_up()
        with lab.counting("gateway"):
            assert await (catalog := ChainCatalog(rpc, deployment, MemoryBlocks(), FakePeers())).refresh()
        assert {event.project_id for event in sink.list_live()} > catalog.projects.keys() == {1, 2}
        with lab.counting("performer"):
            await market.tasks.fetch_open_tasks()
            await market.reader.fetch_withheld_rewards()
            watcher = CompetitionWatcher(rpc, deployment, market.task_sender().holdout)
            await watcher.discover(await market.reader.fetch_unfinished_ids(), head)
            await watcher.poll(head)
        with lab.counting("validator"):
            await EventSearch(rpc, deployment).is_slashed(OPERATOR)
            await EventSearch(rpc, deployment).find_fees(OPERATOR, deployment.deployed_at, head)


async def finish_class(lab):
    await lab.type("host", "project announce 1 Hurry", "project invite 1 --names roster.csv --output again.csv")
    await lab.type("bob", "project list", "project show 1")
    assert "Welcome" in await lab.type("bob", "project pull 1 entry", "project updates 1")
    await lab.type("bob", f"submission submit 1 first.csv --join {pd.read_csv('links.csv').code[1]}")
    await lab.type("bob", "submission list --project 1")
    await lab.type("ada", "submission dry-run 1 second.csv", "submission submit 1 second.csv", "submission list")
    await lab.type("ada", "submission resume", "account show", "project leaderboard 1")
    await lab.relayer.work()
    await lab.contest.warp((await lab.contest.fetch()).release_from)
    await lab.type("host", "project release-test-set 1")
    project = load_project(Path("class"))
    [scores] = await score_test_set(project.artefacts, project.test_set)
    await lab.contest.end_check(Verdict(scores.code, scores.champion_score, scores.challenger_score))
    for _ in range(2):
        await lab.chain.rpc.call("anvil_mine", "0x4")
        await lab.relayer.work()
    await lab.type("host", "project grades 1 --names roster.csv --output grades.csv")
    assert list(pd.read_csv("grades.csv").place) == [1, 2]


async def finish_continuous_project(lab):
    await lab.type("contributor", "project show 2", "project pull 2 pulled", "submission quote 2")
    await lab.type("contributor", "submission submit 2 2.safetensors --force")
    await certify_and_publish(lab.contest.market, load_network(Path("network.json")), IMPROVED)
    await lab.type("contributor", "submission show 2 1", "submission watch 2 2", "submission resume")
    assert (await lab.type("contributor", "submission list")).count("IMPROVED") == 2
    await lab.type("contributor", "account show", "account withdraw", "account history")
    await lab.type("host", "project top-up 2 --pool '1 ETH'", "project close 2", "project withdraw 2")
    await lab.type("host", "project init next", "project publish next --yes")
    project = await lab.contest.market.reader.fetch_stored_project(3)
    assert round((project.open_until - project.created_at) * 4 / 86_400) == 14


async def count_calls(folder, empty_blocks):
    async with open_lab(folder) as lab:
        await open_projects(lab)
        earlier = set(lab.counts)
        if empty_blocks:
            await lab.chain.skip(empty_blocks)
        await start_services(lab)
        await finish_class(lab)
        await finish_continuous_project(lab)
        await lab.type("admin", "admin check", "admin roles", "admin params show")
        await lab.type("admin", f"operator status 0x{OPERATOR.hex()}", f"admin eject 0x{OPERATOR.hex()}")
        return {name: count for name, count in lab.counts.items() if name not in earlier}


@pytest.mark.slow
async def test_year_of_empty_blocks_at_most_doubles_the_calls_of_any_command_or_start(tmp_path: Path) -> None:
    new, old = await count_calls(tmp_path / "new", 0), await count_calls(tmp_path / "old", YEAR_BLOCKS)
    sys.stdout.writelines(f"{new[name]:5} {old[name]:5}  {name}\n" for name in new)
    assert [name for name in new if old[name] > 2 * new[name]] == []
