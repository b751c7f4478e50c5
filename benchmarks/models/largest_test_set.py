"""Takes a test set of 256 MiB and the largest model beside it through real services, and reports their peak memory.

    python -m benchmarks.models.largest_test_set

The host uploads the test set to a gateway. An operator scores two entries on it, with the code that performers and
validators share. A relayer scores an encrypted entry, claims with it, and uploads it to the gateway in its turn. The
exit status is 1 unless every service stays within its limit in the chart.
"""

import asyncio
import sys
from concurrent.futures import ProcessPoolExecutor
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import psutil
import yaml
from safetensors.numpy import save

from benchmarks.competitions.relayed import read_peak_kib, start_relayer, wait_for
from benchmarks.transfers import PROJECT, World, run_service, start_gateway
from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import Verdict, deploy_market
from tests.kit.graphs.extremes import node
from tests.kit.paths import ROOT
from tests.kit.relayer import RELEASE_KEY, add_release_key
from tests.kit.scoring.adapters import freeze
from tests.kit.scoring.artefacts import architecture
from tests.kit.scoring.evaluator_service import run_replica, wait_until_ready
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.competition import Phase
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.task import Task
from zarathustra.core.types import Cid, Micro, Seed
from zarathustra.formats.architecture import FLOAT32_LARGE
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.formats.versions import EVALUATOR_9
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.relaying.client import RelayerClient
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.store.writer import Writer
from zarathustra.telemetry.log import configure_logging

ROWS, SHAPE = 128, (32, 65_535)  # of uint8, which fills the test set
WIDTH, TRAINED, FROZEN = 4_096, 12_200, 4_000  # 191 MiB of weights and 63 MiB of base, which fill a request
RANDOM: Final = np.random.default_rng(0)


async def main() -> int:
    configure_logging("benchmark", level="WARNING")
    values = yaml.safe_load((ROOT / "deploy/k8s/charts/zarathustra/values.yaml").read_text())
    limits = {name: read_limit(values, name) for name in ("evaluator", "performer", "gateway", "relayer", "store")}
    async with AsyncExitStack() as stack:
        world = await open_world(stack)
        evaluator = await stack.enter_async_context(run_replica(f"127.0.0.1:{find_free_port()}", LARGE="true"))
        await wait_until_ready(evaluator.address)
        operator_kib = await compete(world, f"tcp:{evaluator.address}")
        print(f"the evaluator without its worker: {read_peak_kib(psutil.Process(evaluator.process.pid)) >> 10:,} MiB")
        peaks = {"performer": operator_kib >> 10, **read_service_peaks()}
    for name, limit in limits.items():
        print(f"{name}: {peaks[name]:,} of {limit:,} MiB")
    return int(any(peaks[name] > limit for name, limit in limits.items()))


async def open_world(stack: AsyncExitStack) -> World:
    enter, folder = stack.enter_async_context, Path(stack.enter_context(TemporaryDirectory()))
    chain = await enter(Anvil(log_file=folder / "anvil.log"))
    market = await deploy_market(await enter(HttpRpc([chain.url])))
    await market.register_operators()
    contest = await publish(add_release_key(add_files(await enter(prepare_contest(market, folder)))))
    store = await enter(run_service("store", {"DATA_DIR": str(folder / "store")}))
    for file in contest.artefacts.list_files():
        await Writer(store, source=MemoryStore()).add(file)
    return World(stack, contest, build_weights(bias=0), {"ETH_RPC_URLS": chain.url, "IPFS_API_URL": store}, None)


async def publish(contest: Contest) -> Contest:
    owner = contest.owner
    owner = replace(
        owner, reader=replace(owner.reader, network=replace(owner.reader.network, engines=(FLOAT32_LARGE,)))
    )
    await fund_project(owner, contest.artefacts, await contest.add_deadline(PRIZE_TERMS), test_set=contest.test_set)
    await contest.market.certify(Verdict())
    return replace(contest, project_id=PROJECT)


async def compete(world: World, evaluator: str) -> int:
    """Run the competition until its winner is revealed, and return the operator's peak memory in KiB."""
    contest, store = world.contest, world.urls["IPFS_API_URL"]
    uploads = ProjectUploads(await start_gateway(world), PROJECT)
    await leave_entry(world, evaluator)
    await contest.warp((await contest.fetch()).release_from)
    await uploads.put_test_set(contest.test_set)
    await contest.release(passes_check=False)

    rivals = [await Writer(store, source=MemoryStore()).add(build_weights(bias)) for bias in (0.25, 0.5)]
    task = await contest.market.open_task()
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        scores, peak_kib = await asyncio.wrap_future(pool.submit(run_operator, store, evaluator, task, rivals))
    await contest.end_check(Verdict(Code.VALID, scores.champion_score, scores.champion_score))

    async def is_claimed() -> bool:
        return (await contest.fetch()).claims > 0

    async def is_revealed() -> bool:
        return (await contest.fetch()).phase is Phase.VERIFICATION

    await wait_for(is_claimed)
    await contest.end_claims()
    await wait_for(is_revealed)
    return peak_kib


async def leave_entry(world: World, evaluator: str) -> None:
    contest, settings = world.contest, {"EVALUATOR_ADDRESS": evaluator, "MAX_BONDS": "ETH=10"}
    ticket = await contest.register(0, world.model)
    url, _pid = await world.stack.enter_async_context(start_relayer(contest, world.urls | settings))
    client = RelayerClient(url, contest.market.deployment, may_be_local=True)
    account = await client.sign_in(ticket.contributor, partial(sign_digest, contest.keys[0]))
    ciphertext = encrypt_entry(RELEASE_KEY.public, world.model, ticket.salt)
    await account.put_encrypted(PROJECT, ticket.commitment, ciphertext, Micro(1))


def run_operator(store: str, evaluator: str, task: Task, challengers: list[Cid]) -> tuple[Scores, int]:
    """Assess all challengers at once. Return the first one's scores, and this process's peak memory in KiB."""

    async def assess() -> list[Scores]:
        async with Fetcher(list_endpoints(store)) as artefacts, EvaluatorClient(evaluator) as client:
            assessor = Assessor(artefacts, client.evaluate, cache=client)
            inputs = [replace(task.input, challenger_cid=cid) for cid in challengers]
            tasks = [replace(task, input=one, input_root=bytes([number]) * 32) for number, one in enumerate(inputs)]
            work = (assessor.assess(one, Seed(bytes(32)), gives_up_on_challenger=False) for one in tasks)
            return [assessment.scores for assessment in await asyncio.gather(*work)]

    results = asyncio.run(assess())
    if any(scores.code is not Code.VALID for scores in results):
        raise RuntimeError(f"the operator could not score an entry: {results}")
    return results[0], read_peak_kib(psutil.Process())


def read_service_peaks() -> dict[str, int]:
    """Return each service's peak memory in MiB, plus that of its workers."""
    peaks = {}
    for process in psutil.Process().children():
        package, _, name = process.cmdline()[-1].partition(".")
        if package == "services":
            peaks[name] = sum(map(read_peak_kib, [process, *process.children(recursive=True)])) >> 10
    return peaks


def read_limit(values: dict[str, Any], service: str) -> int:
    """Return a service's memory limit in the chart, in MiB."""
    resources = values["services"][service].get("resources") or values["serviceDefaults"]["resources"]
    text = resources["limits"]["memory"]
    return int(text[:-2]) * {"Mi": 1, "Gi": 1024}[text[-2:]]


def add_files(contest: Contest) -> Contest:
    training, base = build_rows(BLOCKS), build_layer("frozen", FROZEN)
    evaluator = holdout_evaluator(
        "mae",
        format=EVALUATOR_9,
        gain="plain",
        data={"cid": compute_cid(training), "rows": BLOCKS, "labels": {"y": 1}},
        holdout={"rows": ROWS, "codec": "dag-pb", "bytes": MAX_TEST_SET_BYTES},
    )
    files: dict[str, Any] = {"architecture": build_architecture(save(base)), "evaluator": evaluator, "data": training}
    artefacts = replace(PRIZE_ARTEFACTS, **files, base=save(base), parameters=build_weights(bias=1))
    return replace(contest, artefacts=artefacts, test_set=build_rows(ROWS))


def build_architecture(base: bytes) -> bytes:
    """Return a graph with two large layers, and almost the most live activations."""
    nodes = [
        node("flat", "Flatten", "x"),
        node("some", "Slice", "flat", stop=WIDTH),
        node("trained", "Linear", "some", in_features=WIDTH, out_features=TRAINED),
        node("frozen", "Linear", "some", in_features=WIDTH, out_features=FROZEN),
        node("full", "Concat", *["x"] * 7),
        node("copy", "Tanh", "full"),
        node("line", "Flatten", "copy"),
        *(node(f"{name}_cut", "Slice", name, stop=1) for name in ("trained", "frozen", "line")),
        node("all", "Concat", "trained_cut", "frozen_cut", "line_cut"),
        node("y", "Linear", "all", in_features=3, out_features=1),
    ]
    return freeze(architecture(nodes, inputs=[{"id": "x", "shape": SHAPE}], engine=FLOAT32_LARGE), base, "frozen")


def build_weights(bias: float) -> bytes:
    """Return a model whose error is `bias`. No two blocks of the file are equal."""
    head = {"y.weight": np.zeros((1, 3), np.float32), "y.bias": np.full(1, bias, np.float32)}
    return save(build_layer("trained", TRAINED) | head)


def build_layer(name: str, width: int) -> dict[str, Any]:
    return {f"{name}.weight": RANDOM.random((width, WIDTH), np.float32), f"{name}.bias": np.zeros(width, np.float32)}


def build_rows(count: int) -> bytes:
    return save({"x": RANDOM.integers(256, size=(count, *SHAPE), dtype=np.uint8), "y": np.zeros(count, np.uint8)})


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
