"""Measures the CPU time and memory that sealing costs for a model of 100 MB: `python -m benchmarks.sealing`.

It runs the same steps on a market that seals models, and on the last one that does not. A gateway and its store are
processes of their own. The client's and the operator's code run in this process, whose CPU time and additional peak
memory are measured for each step. Scoring is left out, because it gets the same plain models either way.
"""

import asyncio
import gc
import json
import re
import time
from collections.abc import AsyncIterator, Awaitable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, TypeVar
from unittest.mock import patch

import click

from benchmarks.transfers import run_service
from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from devnet.submitting import enter_untried
from tests.kit.chain.accounts import TERMS
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    ETHER,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    TestMarket,
    Verdict,
    deploy_record,
    deploy_release,
    open_market,
)
from tests.kit.scoring.open_models import build_stump, open_architecture
from tests.kit.uploads import build_large_model
from zarathustra.chain.contract_releases import SEVENTH
from zarathustra.chain.deployments.deploy import add_gateways
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.types import ProjectId, Wei
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.report import unavailable_result
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.sdk.network.client import Client, open_client
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.store.fetch import Fetcher
from zarathustra.telemetry.log import configure_logging
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

T = TypeVar("T")

PROJECT: Final = ProjectId(1)
EVALUATOR: Final = b"SAMPLES = 8\nCALLS = 1\ndef evaluate(model, rng):\n    return model([[1.0]]).mean()\n"
SUBMIT, EVALUATE, DOWNLOAD = STEPS = ("client: submit", "operator: load a task", "client: download a champion")


@dataclass
class Costs:
    """Each step's CPU seconds and additional peak bytes, the last time that it ran."""

    steps: dict[str, tuple[float, int]] = field(default_factory=dict)

    async def measure(self, step: str, work: Awaitable[T]) -> T:
        reset_peak()
        resident, started = read_peak_bytes(), time.process_time()
        result = await work
        self.steps[step] = time.process_time() - started, read_peak_bytes() - resident
        return result

    def describe(self, step: str) -> str:
        seconds, peak = self.steps[step]
        return f"{seconds:5.2f} s {peak / 1e6:4.0f} MB"


@dataclass(frozen=True)
class World:
    """An open project, with its contributor and an operator's store."""

    market: TestMarket
    contributor: Client
    tickets: TicketFolder
    store: Fetcher


@click.command(help=__doc__)
@click.option("--megabytes", default=100, show_default=True)
def main(megabytes: int) -> None:
    configure_logging("benchmark", level="ERROR")
    plain, sealed = (asyncio.run(run(megabytes * 10**6, is_sealed=is_sealed)) for is_sealed in (False, True))
    print(f"{megabytes} MB: CPU time and additional peak memory")
    for step in STEPS:
        print(f"{step:<28} plain {plain.describe(step)}    sealed {sealed.describe(step)}")


async def run(size: int, *, is_sealed: bool) -> Costs:
    """Return the costs of a second win. The first one imports code, and its champion is the tiny baseline."""
    costs, champion = Costs(), build_stump(1)
    async with open_world(champion, max_bytes=size + 10**6, is_sealed=is_sealed) as world:
        for number in range(2):
            model = build_large_model(size, seed=number)
            await win(world, costs, champion, model)
            champion = model
    return costs


async def win(world: World, costs: Costs, champion: bytes, model: bytes) -> None:
    """Submit a model, load its task as an operator does, let it win, and download it."""

    async def compare_models(request: EvaluateRequest) -> EvaluateResult:
        if (request.champion, request.challenger) != (champion, model):
            raise SystemExit("the operator has loaded other models")
        return unavailable_result()

    market, client = world.market, world.contributor
    price = "0.001 ETH" if await market.reader.fetch_is_sealed(PROJECT) else None
    entered = await costs.measure(SUBMIT, enter_untried(client, world.tickets, PROJECT, model, price))

    task = await market.open_task()
    seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))
    sealed = SealedModels(world.store, market.tasks, derive_operator_key(OPERATOR_KEYS[0].ecdsa.reveal()))
    assessor = Assessor(world.store, compare_models, sealed=sealed)
    assessment = await costs.measure(EVALUATE, assessor.assess(task, seed, gives_up_on_challenger=False))
    if assessment.reason != unavailable_result().reason:
        raise SystemExit(f"the operator has refused the model: {assessment.reason}")

    await market.certify(IMPROVED)
    if key := entered.ticket.key:
        await client.market.publish_key(PROJECT, entered.index, key)
    if await costs.measure(DOWNLOAD, fetch_model(client.reader, PROJECT, entered.index)) != model:
        raise SystemExit("the downloaded model differs")


@asynccontextmanager
async def open_world(baseline: bytes, *, max_bytes: int, is_sealed: bool) -> AsyncIterator[World]:
    async with AsyncExitStack() as stack:
        start, folder = stack.enter_async_context, Path(stack.enter_context(TemporaryDirectory()))
        stack.enter_context(patch.dict("os.environ", XDG_CONFIG_HOME=str(folder), XDG_CACHE_HOME=str(folder)))
        chain = await start(Anvil(log_file=folder / "anvil.log"))
        rpc = await start(HttpRpc([chain.url]))
        market = open_market(rpc, await (deploy_record(rpc) if is_sealed else deploy_release(rpc, SEVENTH)))
        market = replace(market, record=await add_gateways(market.owner, rpc, market.record))
        await market.register_operators()
        store = await start(run_service("store", {"DATA_DIR": str(folder / "store")}))
        settings = await publish_gateway(market, folder) | {"ETH_RPC_URLS": chain.url, "IPFS_API_URL": store}
        await start(run_service("gateway", settings))

        network = NetworkFile((chain.url,), "", market.record).network
        limits = {"ops": ["Linear", "Trees"], "max_bytes": max_bytes, "max_work": max_bytes}
        architecture = json.dumps(json.loads(open_architecture(scale=1)) | limits).encode()
        metadata = json.dumps({"format": METADATA_FORMAT, "title": "Sealing"}).encode()
        artefacts = Artefacts(architecture=architecture, evaluator=EVALUATOR, parameters=baseline, metadata=metadata)
        terms = replace(TERMS, max_reward=Wei(ETHER), pool=Wei(10 * ETHER), budget=Wei(2 * ETHER), reveal_blocks=7_200)
        await fund_project(
            await start(open_client(network, ACCOUNTS[OWNER], poll_seconds=0.05)),
            artefacts,
            terms,
            payment=None,
            test_set=b"",
        )
        await market.certify(Verdict())
        contributor = await start(open_client(network, ACCOUNTS[CONTRIBUTOR], poll_seconds=0.05))
        yield World(market, contributor, TicketFolder(folder / "tickets"), await start(Fetcher([rpc_endpoint(store)])))


async def publish_gateway(market: TestMarket, folder: Path) -> dict[str, str]:
    """Publish one gateway for all operators, so that one copy of a model is enough. Return its settings."""
    record, address = folder / "deployment.json", f"127.0.0.1:{find_free_port()}"
    record.write_text(dump_record(market.record))
    operators = [keys.operator_id for keys in OPERATOR_KEYS]
    for operator in operators:
        await GatewaysContract(market.owner, market.deployment).set_url(operator, f"http://{address}")
    names = ",".join(f"0x{operator.hex()}" for operator in operators)
    return {"DEPLOYMENT_FILE": str(record), "PUBLIC_LISTEN": address, "OPERATORS": names, "POLL_SECONDS": "0.2"}


def reset_peak() -> None:
    """Make the process's present size its peak."""
    gc.collect()
    Path("/proc/self/clear_refs").write_text("5")


def read_peak_bytes() -> int:
    return 1024 * int(re.findall(r"VmHWM:\s+(\d+)", Path("/proc/self/status").read_text())[0])


if __name__ == "__main__":
    main()
