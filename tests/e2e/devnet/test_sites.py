"""End-to-end tests of three full sites, each with its own evaluator and nginx with TLS. The last test breaks them."""

import asyncio
import base64
import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from pathlib import Path

import aiohttp
import numpy as np
import pandas as pd
import pytest
import pytest_asyncio
from aiohttp.connector import _SSL_CONTEXT_VERIFIED
from rich.console import Console
from safetensors.numpy import load
from sklearn.tree import DecisionTreeRegressor

from devnet.accounts import open_account
from devnet.bootstrap import create_all_topics, publish_gateways
from devnet.competition import Plan
from devnet.demo import TERMS
from devnet.example import load_artefacts
from devnet.network import READY_SECONDS, Devnet, build_specs, run_devnet
from devnet.running.ledger import fetch_events
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from devnet.separate import separate_evaluators
from devnet.sites import Site
from devnet.submitting import submit
from tests.kit.chain.time_travel import skip_to_the_first_turn
from tests.kit.nginx import find_nginx, serve_nginx
from tests.kit.publishing import publish_project
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR
from tests.kit.signing.certificates import make_certificates
from tests.kit.simnet.projects import ARTEFACTS
from tests.kit.table_competitions import create
from zarathustra.chain.calls import fetch_head
from zarathustra.converters import import_model
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.events import OperatorJailed, OperatorSlashed, TaskRejected
from zarathustra.core.outcomes import Outcome
from zarathustra.core.sealing import Seller
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES, hash_key, open_model
from zarathustra.sdk.accounts.gasless import withdraw_to
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, enter_competition, register
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.network.client import open_client, open_reader
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open, wait_for_time
from zarathustra.sdk.publishing.flow import share_labels
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.submissions.retrying import log_notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey

pytestmark = pytest.mark.asyncio(loop_scope="module")

RUN_SECONDS = 900.0
PERIOD_SECONDS = 3_600  # of registration, claims and each turn; longer than any run, so only the test ends a period
# This evaluator's losses depend on NumPy's memory address, so they differ between processes.
NONDETERMINISTIC = PYTHON_EVALUATOR.replace(b"[:, 0]", b"[:, 0] + (id(np) >> 12) % 9973 / 9973")
WALLET = Address(bytes(range(20)))
KAFKA_INDEXES = (".index", ".timeindex")  # gigabytes of sparse files, which hold only offsets


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def devnet(plan: Plan, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Devnet]:
    """The network. It starts after the training in `plan`, because it uses CPU time even while it waits."""
    folder, tls = tmp_path_factory.mktemp("sites"), make_certificates(tmp_path_factory.mktemp("tls"), "127.0.0.1")
    _SSL_CONTEXT_VERIFIED.load_verify_locations(tls.ca_file)  # aiohttp has read SSL_CERT_FILE at its import
    async with (
        run_devnet(
            folder,
            Progress(Console()),
            site_count=3,
            period_s=PERIOD_SECONDS,
            has_relayer=True,
            choose_specs=lambda _: (),
        ) as running,
        AsyncExitStack() as proxies,
    ):
        if find_nginx():  # the payout is worth testing without it too
            urls = [await proxies.enter_async_context(serve_nginx(site.gateway_url, tls=tls)) for site in running.sites]
            await publish_gateways(running.network, list(zip(running.operators, urls, strict=True)))
        specs = [spec for spec in separate_evaluators(build_specs, running) if spec.name not in ("notifier", "portal")]
        trust = {"SSL_CERT_FILE": str(tls.ca_file)}
        await start(running, [replace(spec, environment={**spec.environment, **trust}) for spec in specs])
        yield running


@pytest.fixture(scope="module")
def plan(tmp_path_factory: pytest.TempPathFactory) -> Plan:
    """A competition on a parabola, whose linear baseline a shallow tree beats, and a deep one by more."""
    work, x = tmp_path_factory.mktemp("work"), np.random.default_rng(0).uniform(-1, 1, 3_000)
    table = pd.DataFrame({"x": x, "y": x**2})
    table.head().to_csv(work / "new.csv", index=False)
    project = load_project(create(work, table, prize="2 ETH", kept=["x"]).folder)
    spec, rows = project.artefacts.spec, load(project.artefacts.data)
    trees = {"shallow": DecisionTreeRegressor(max_depth=2), "deep": DecisionTreeRegressor(max_depth=6)}
    models = {
        name: import_model(tree.fit(rows[INPUT], rows[TARGET]), spec.architecture, rows=rows)
        for name, tree in trees.items()
    }
    return Plan(project, models, work / "new.csv")


async def test_nondeterministic_evaluator_makes_attesters_abstain_and_nobody_is_slashed(devnet: Devnet) -> None:
    logs = [devnet.directory / "logs" / f"validator-{number}.log" for number in (1, 2, 3)]
    async with open_account(devnet) as owner, asyncio.timeout(RUN_SECONDS):
        artefacts = replace(load_artefacts(), evaluator=NONDETERMINISTIC)
        await publish_project(owner, artefacts, replace(TERMS, attempt_blocks=50, rounds=16))
        while sum("score_mismatch" in log.read_text() for log in logs) < 2:
            await asyncio.sleep(0.2)
        events = await fetch_events(owner.reader.rpc, devnet.network.deployment)
    lines = [line for log in logs for line in log.read_text().splitlines()]
    assert all("Abstained" in line for line in lines if "score_mismatch" in line)
    assert not any("Evaluation not proven" in line for line in lines)
    assert not any(isinstance(event.fact, TaskRejected | OperatorSlashed | OperatorJailed) for event in events)


async def test_sealed_miss_is_scored_in_the_sandbox_and_no_site_keeps_its_weights_or_key(devnet: Devnet) -> None:
    model = build_random_parameters(ARTEFACTS.architecture, seed=3, scale=3.0)
    async with open_account(devnet) as client, asyncio.timeout(RUN_SECONDS):
        reader, artefacts = client.reader, replace(ARTEFACTS, evaluator=PYTHON_EVALUATOR)
        project_id = await publish_project(client, artefacts, replace(TERMS, attempt_blocks=60, rounds=16))
        await wait_for_project_open(reader, project_id)
        index = await submit(client, project_id, model)
        submission = await wait_for_outcome(reader, project_id, index)

        assert submission.outcome is Outcome.WORSE
        assert await reader.market.fetch_credit(client.address, ZERO_ADDRESS) == TERMS.bond - TERMS.fee
        seller = Seller(reader.deployment.get_market(project_id).address, project_id, client.address)
        key = client.derive_model_key(reader.deployment.chain_id, seller, model)
        offer = await reader.market.fetch_offer(project_id, index)
        assert (offer.key_hash, offer.key) == (hash_key(key), None)
        sealed = await reader.artefacts.fetch(submission.parameters_cid, max_bytes=len(model) + MAX_OVERHEAD_BYTES)
        assert open_model(sealed, key) == model

    weights = [tensor.tobytes() for tensor in load(model).values() if tensor.any()]  # every file has zeros
    with_sealed_file, with_secrets = await asyncio.to_thread(search_files, devnet.directory, [sealed], [*weights, key])
    assert len({path.parts[0] for path in with_sealed_file if path.parts[0].startswith("store-")}) >= 2  # a quorum
    assert with_secrets == []


async def test_free_entrant_is_paid_and_the_winner_predicts_although_every_site_fails(
    plan: Plan, devnet: Devnet, tmp_path: Path
) -> None:
    tickets = TicketFolder(tmp_path)
    async with (
        asyncio.timeout(RUN_SECONDS),
        open_account(devnet) as owner,
        open_account(devnet) as rival,
        open_client(devnet.network, EcdsaSecretKey.generate()) as entrant,  # has no ETH
        asyncio.TaskGroup() as background,  # a failure in it ends the test at once
    ):
        assert owner.writer is entrant.writer is None  # neither has an IPFS node
        deadline = (await fetch_head(devnet.rpc)).timestamp_s + PERIOD_SECONDS
        terms = replace(plan.project.terms, deadline=deadline, seed_delay=2, dispute_blocks=3)
        project_id = await publish_project(owner, plan.project.artefacts, terms, test_set=plan.project.test_set)
        assert await share_labels(owner.reader, plan.project, project_id, log_notice) == devnet.relayer_url
        entry = await enter_competition(entrant, tickets, project_id, plan.models["deep"], EntryOptions(), log_notice)
        assert (entry.relayer, entry.placement and entry.placement.place) == (devnet.relayer_url, 1)
        await register(rival, tickets, project_id, plan.models["shallow"])
        await wait_for_project_open(owner.reader, project_id)

        first, second, third = devnet.sites
        stopped = await kill(devnet, "gateway-3", "performer-3", "validator-3")
        await kill(devnet, "aggregator-3")  # for good, so that the second site must post the winner's verdict
        await second.broker.kill()
        shutil.rmtree(devnet.directory / "kafka-2")
        skipping = background.create_task(skip_to_the_first_turn(owner.reader, project_id, claims=2))
        await wait_for_time(owner.reader, (await owner.reader.holdout.fetch_competition(project_id)).release_from)
        await release_test_set(owner, project_id, plan.project.test_set)
        await second.broker.start()
        assert (await owner.reader.holdout.fetch_competition(project_id)).phase is Phase.CHECKING
        await create_all_topics(second.broker.bootstrap_servers, devnet.network.deployment, second.operators)
        await start(devnet, stopped)
        await release_test_set(owner, project_id, plan.project.test_set, wait=True)

        await destroy(devnet, first)  # so the winner's verdict needs both sites that have recovered
        resuming = (Entrant(one, tickets, project_id).resume(until_final=True) for one in (entrant, rival))
        assert [position.stage for position in await asyncio.gather(*resuming)] == [Stage.WON, Stage.OUTRANKED]
        await skipping
        await withdraw_to(entrant, ZERO_ADDRESS, WALLET)
        assert await owner.reader.market.fetch_balance(WALLET) > terms.guaranteed

        for site in (second, third):
            await collect_garbage(devnet, site)
        async with open_reader(devnet.network) as reader:
            assert len((await fetch_predictor(reader, project_id)).predict(plan.new_rows).values) > 0
            winner = (await reader.market.fetch_stored_project(project_id)).champion_index
            assert not any(check_evidence(await collect_evidence(reader, project_id, winner)).values())


def search_files(folder: Path, *queries: Sequence[bytes]) -> list[list[Path]]:
    """Return, for each query, the files under a folder that contain any of its values in a usual encoding."""
    patterns = [[spelling for value in query for spelling in spell_out(value)] for query in queries]
    found: list[list[Path]] = [[] for _ in queries]
    for path in folder.rglob("*"):
        if path.is_file() and path.suffix not in KAFKA_INDEXES:
            with suppress(FileNotFoundError):  # the services are running
                content = path.read_bytes()
                for spellings, paths in zip(patterns, found, strict=True):
                    if any(spelling in content for spelling in spellings):
                        paths.append(path.relative_to(folder))
    return found


def spell_out(value: bytes) -> list[bytes]:
    """Return a value's last bytes as they are, in hex, as Python prints them, and in base64 at each alignment."""
    tail = value[-24:]
    in_base64 = [base64.b64encode(tail[shift : shift + 21]) for shift in range(3)]
    return [tail, tail.hex().encode(), repr(tail)[2:-1].encode(), *in_base64]


async def start(devnet: Devnet, specs: Sequence[ProcessSpec]) -> None:
    for spec in specs:
        devnet.supervisor.start(spec)
    await devnet.supervisor.wait_until_ready([spec.name for spec in specs], timeout_s=READY_SECONDS)


async def kill(devnet: Devnet, *names: str) -> list[ProcessSpec]:
    """Kill services, and return what `start` needs to bring them back."""
    specs = {process.spec.name: process.spec for process in devnet.supervisor.processes}
    for name in names:
        await devnet.supervisor.remove(name)
    return [specs[name] for name in names]


async def destroy(devnet: Devnet, site: Site) -> None:
    """Kill the first site's broker and services, among them the indexer, and delete their data."""
    names = [process.spec.name for process in devnet.supervisor.processes]
    for name in names:
        if name.endswith(f"-{site.number}") or name == "indexer":
            await devnet.supervisor.remove(name)
    await site.broker.kill()
    for name in ("kafka", "store"):
        shutil.rmtree(devnet.directory / f"{name}-{site.number}")


async def collect_garbage(devnet: Devnet, site: Site) -> None:
    """Delete every block that is not pinned. A store keeps recent ones, so it restarts without that grace period."""
    (spec,) = await kill(devnet, f"store-{site.number}")
    await start(devnet, [replace(spec, environment={**spec.environment, "KEEP_SECONDS": "0"})])
    async with aiohttp.ClientSession(raise_for_status=True) as session:
        await (await session.post(f"{site.store_url}/api/v0/repo/gc")).read()
