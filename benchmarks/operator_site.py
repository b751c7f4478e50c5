"""Measures an operator's site: RPC calls, provider credits, CPU time, memory, and the time from reveal to verdict.

    python -m benchmarks.operator_site small large idle --operators 3   # 30 minutes, of which `idle` takes 12
    python -m benchmarks.operator_site competition                      # 20 minutes

The services run as real processes with their default polling, on twelve-second blocks, behind a provider whose nodes
lag. Tasks come one at a time. The large one is an adapter of SmolLM2, which transformers scores too. A single
operator proposes and posts every task. Several share one evaluator service, whose CPU time counts in full for a site.
"""

import argparse
import asyncio
import os
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import numpy as np
import psutil
from rich.console import Console
from safetensors.numpy import load_file, save_file

from devnet import example
from devnet.accounts import open_account
from devnet.bases import offer_bases
from devnet.competition import Plan, leave_entry, prepare, wait_for_prize
from devnet.diamonds import LIGHTGBM
from devnet.network import READY_SECONDS, Devnet, build_specs, run_devnet
from devnet.parts.provider import Provider, compute_credits, serve_provider
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from devnet.submitting import submit
from tools import models
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.outcomes import SCORED
from zarathustra.core.types import ProjectId
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.operator.chain_state.head import AWAKE_SLOT_SECONDS, QUIET_BLOCKS
from zarathustra.runtime.settings import PREFIX
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.network.client import Client, open_reader
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open, wait_for_time
from zarathustra.sdk.projects.folder import INITIAL, load_artefacts
from zarathustra.sdk.publishing.folders import fit_to_network, load_project
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions.progress import fetch_events
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.system.tasks import cancel_all
from zarathustra.telemetry.log import configure_logging

BLOCK_SECONDS: Final = 12
PERIOD_SECONDS: Final = 240  # for registrations, for claims, and for a turn
IDLE_SECONDS: Final = QUIET_BLOCKS * BLOCK_SECONDS  # one cycle of the periodic reads, except those for metrics
DAY: Final = 86_400
MIB: Final = 1 << 20
SITE: Final = ("performer", "validator", "aggregator", "gateway")  # an operator's services that read the chain
TUNED: Final = (
    *("POLL_SECONDS", "POLL_INTERVAL_MS", "SWEEP_SECONDS", "RETRY_DELAY_MS"),
    *("KEEPER_SWEEP_BLOCKS", "TAKEOVER_BLOCKS", "COLLECT_BLOCKS"),
)
EMIT_LOG: Final = "0x5f5fa0"  # PUSH0 PUSH0 LOG0


@dataclass(frozen=True)
class Bench:
    """The measured network, and the account that owns its projects and submits to them."""

    devnet: Devnet
    provider: Provider
    account: Client


async def measure(directory: Path, phases: Sequence[str], operators: int, tasks: int, large_project: Path) -> None:
    (work := directory / "work").mkdir()
    plan = await prepare(work) if "competition" in phases else None
    folders = {name: folder for name, folder in (("large", large_project), ("small", example.FOLDER)) if name in phases}
    bases = [base.name for folder in folders.values() if (base := load_artefacts(folder).spec.pinned_base)]
    async with open_bench(directory, operators, bases, has_relayer=plan is not None) as bench:
        async with report_phase("baselines", bench):
            projects = await publish_projects(bench.account, folders)
        if "large" in phases:
            await settle_lone_task(bench, "large task", projects["large"], large_project, seed=0)
        if "small" in phases:
            for number in range(1, tasks + 1):
                await settle_lone_task(bench, f"small task {number}", projects["small"], example.FOLDER, seed=number)
        if plan is not None:
            async with report_phase("competition", bench):
                await hold_competition(bench.devnet, plan, TicketFolder(work / "tickets"))
        if "idle" in phases:
            async with report_phase("until idle", bench):
                await asyncio.sleep(AWAKE_SLOT_SECONDS + 3 * BLOCK_SECONDS)
            async with report_phase("idle", bench):
                await asyncio.sleep(IDLE_SECONDS)
    if "large" in phases:
        print(f"\ntransformers scores two large models in {measure_torch(large_project):.1f} CPU seconds")


@asynccontextmanager
async def open_bench(
    directory: Path, operators: int, bases: Sequence[str], *, has_relayer: bool
) -> AsyncIterator[Bench]:
    """Start a site for each operator, as `operator init` sets it up: without an indexer or a website."""
    async with (
        run_devnet(
            directory,
            Progress(Console(stderr=True)),
            operator_count=operators,
            site_count=operators,
            block_time_s=BLOCK_SECONDS,
            period_s=PERIOD_SECONDS,
            choose_specs=lambda _: (),
            has_relayer=has_relayer,
        ) as devnet,
        serve_provider(devnet.chain.url) as provider,
    ):
        await offer_bases(devnet, bases)
        background = [asyncio.create_task(fill_blocks(devnet.rpc)), asyncio.create_task(keep_busy(provider))]
        specs = [spec for spec in build_specs(devnet) if spec.name not in ("indexer", "notifier", "portal")]
        for spec in specs:
            devnet.supervisor.start(restore_defaults(spec, provider.get_url(spec.name)))
        await devnet.supervisor.wait_until_ready([spec.name for spec in specs], timeout_s=READY_SECONDS)
        try:
            async with open_account(devnet) as account:
                yield Bench(devnet, provider, account)
        finally:
            await cancel_all(background)


def create_large_project(folder: Path) -> None:
    from benchmarks.models import pretrained

    os.environ.update(models.prepare_hub())
    pretrained.measure_creation(folder)


def measure_torch(folder: Path) -> float:
    """Return the CPU seconds in which transformers scores two loaded models of the large project, on one thread."""
    import torch

    from benchmarks.models import pretrained

    os.environ.update(HF_HOME=str(models.HOME))
    sys.path.insert(0, str(models.PACKAGES))
    torch.set_num_threads(1)
    time_round = pretrained.prepare_peer(folder)
    return (time_round() + time_round()) * load_project(folder).terms.rounds


async def publish_projects(owner: Client, folders: Mapping[str, Path]) -> dict[str, ProjectId]:
    """Publish a project from each folder, and wait until all are open."""
    projects = {}
    for name, folder in folders.items():
        loaded = await asyncio.to_thread(load_project, folder)  # the provider runs in this event loop
        project = await fit_to_network(owner.reader, loaded)
        projects[name] = await fund_project(owner, project.artefacts, project.terms)
    for project_id in projects.values():
        await wait_for_project_open(owner.reader, project_id)
    return projects


async def settle_lone_task(bench: Bench, name: str, project_id: ProjectId, folder: Path, *, seed: int) -> None:
    """Submit a variation of a project's baseline, and report the cost from its commit to its verdict."""
    weights = bench.devnet.directory / "work" / f"{name}.safetensors"
    perturb_weights(folder / INITIAL, weights, seed=seed)
    counted = replace(bench.devnet.network, rpc_urls=(bench.provider.get_url("contributor"),))
    async with report_phase(name, bench), open_reader(counted) as contributor:
        index = await submit(bench.account, project_id, weights)
        revealed_at = time.monotonic()
        submission = await wait_for_outcome(contributor, project_id, index)
        waited = time.monotonic() - revealed_at
    if submission.outcome not in SCORED:
        raise RuntimeError(f"the model was not scored: {submission.outcome.name}")
    events = await fetch_events(bench.account.reader, project_id, index)
    blocks = {type(event.fact).__name__: event.block_number or 0 for event in events}
    hourly_credits = compute_credits(bench.provider.calls["contributor"]) * 3_600 / waited
    print(f"from reveal to verdict: {blocks['TaskSubmitted'] - blocks['TaskOpened']} blocks")
    print(f"the contributor waited {waited:.0f} s, at {hourly_credits:,.0f} credits an hour", flush=True)


def perturb_weights(source: Path, target: Path, *, seed: int) -> None:
    rng, tensors = np.random.default_rng(seed), load_file(source)
    perturbed = {name: rng.normal(tensor, 1e-4).astype(tensor.dtype) for name, tensor in tensors.items()}
    save_file(perturbed, target, read_metadata(source.read_bytes()) or None)  # an adapter's settings


def restore_defaults(spec: ProcessSpec, rpc_url: str) -> ProcessSpec:
    """Remove the devnet's fast polling from a service, and connect it to `rpc_url`."""
    settings = {name: text for name, text in spec.environment.items() if name.removeprefix(PREFIX) not in TUNED}
    if PREFIX + "ETH_RPC_URLS" in settings:
        settings[PREFIX + "ETH_RPC_URLS"] = rpc_url
    return replace(spec, environment=settings)


async def fill_blocks(rpc: Rpc) -> None:
    """Put a foreign log into every block. On a public chain, the check for pruned logs always finds one."""
    *_, account = await rpc.call("eth_accounts")
    while True:
        await rpc.call("eth_sendTransaction", {"from": account, "data": EMIT_LOG})
        await asyncio.sleep(BLOCK_SECONDS / 2)


async def keep_busy(provider: Provider) -> None:
    """Poll as the provider's other customers do, because its nodes lag from the first request after a block."""
    async with HttpRpc([provider.get_url("others")]) as rpc:
        while True:
            await rpc.call("eth_blockNumber")
            await asyncio.sleep(0.5)


async def hold_competition(devnet: Devnet, plan: Plan, tickets: TicketFolder) -> None:
    """Hold the demo's competition with one free entrant: three tasks, for the baseline, the test set and the winner."""
    async with open_account(devnet) as owner, open_account(devnet, devnet.network_without_node) as entrant:
        reader, project = owner.reader, plan.project
        deadline = (await fetch_head(reader.rpc)).timestamp_s + PERIOD_SECONDS
        terms = replace(project.terms, deadline=deadline, dispute_blocks=3)
        project_id = await fund_project(owner, project.artefacts, terms, test_set=project.test_set)
        ticket = await leave_entry(entrant, tickets, project_id, plan.models[LIGHTGBM])
        await wait_for_project_open(reader, project_id)
        await wait_for_time(reader, deadline)
        await release_test_set(owner, project_id, project.test_set, wait=True)
        stage, prize = await wait_for_prize(reader, ticket)
        if not prize:
            raise RuntimeError(f"the entrant was not paid: {stage}")


@asynccontextmanager
async def report_phase(name: str, bench: Bench) -> AsyncIterator[None]:
    """Print the calls and the CPU time that were used within the block, and the memory and disk in use at its end."""
    devnet, provider = bench.devnet, bench.provider
    provider.calls.clear()
    evaluator = psutil.Process(list_pids(devnet)["evaluator"])
    own_before = sum(evaluator.cpu_times()[:2])
    started, cpu_before = time.monotonic(), {service: measure_cpu(pid) for service, pid in list_pids(devnet).items()}
    yield
    seconds, pids = time.monotonic() - started, list_pids(devnet)
    cpu = {service: measure_cpu(pid) - cpu_before.get(service, 0) for service, pid in pids.items()}
    print(f"\n{name}: {seconds:.0f} s\n{'':14}{'calls':>8}{'credits':>10}{'CPU s':>8}{'MiB':>6}")
    for service, pid in sorted(pids.items()):
        calls, memory = provider.calls[service], measure_memory(pid) // MIB
        print(f"{service:14}{calls.total():8,}{compute_credits(calls):10,}{cpu[service]:8.1f}{memory:6}")

    sites = len(devnet.sites)
    total = sum((calls for client, calls in provider.calls.items() if client.startswith(SITE)), Counter[str]())
    cost = compute_credits(total) / sites
    unshared_cpu = sum(used for service, used in cpu.items() if service not in ("evaluator", "relayer"))
    print(f"{'a site':14}{total.total() / sites:8,.0f}{cost:10,.0f}{cpu['evaluator'] + unshared_cpu / sites:8.1f}")
    print(f"a site's credits a day at this rate: {cost * DAY / seconds:,.0f}")
    print("all sites' methods:", dict(total.most_common()))
    print(f"of the evaluator's CPU time, outside its workers: {sum(evaluator.cpu_times()[:2]) - own_before:.1f} s")
    folders = ("kafka", "store", "operator-1", "logs")
    print("disk MiB:", {one: round(measure_disk(devnet.directory / one) / MIB, 1) for one in folders}, flush=True)


def list_pids(devnet: Devnet) -> dict[str, int]:
    services = {process.spec.name: process.pid for process in devnet.supervisor.processes}
    brokers = {f"kafka-{number}": site.broker.pid for number, site in enumerate(devnet.sites, 1)}
    return {name: pid for name, pid in (services | brokers).items() if pid}


def measure_cpu(pid: int) -> float:
    """Return the CPU seconds of a process and its descendants, including those that have ended."""
    total, process = 0.0, psutil.Process(pid)
    for member in (process, *process.children(recursive=True)):
        with suppress(psutil.Error):
            total += sum(member.cpu_times()[:4])
    return total


def measure_memory(pid: int) -> int:
    total, process = 0, psutil.Process(pid)
    for one in (process, *process.children(recursive=True)):
        with suppress(psutil.Error):  # a sandboxed worker may have just ended
            total += one.memory_info().rss
    return total


def measure_disk(folder: Path) -> int:
    """Return the allocated bytes, because Kafka's indexes are sparse files."""
    return sum(512 * path.stat().st_blocks for path in folder.rglob("*") if path.is_file())


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure an operator's site.")
    parser.add_argument("phases", nargs="+", choices=("small", "large", "competition", "idle"))
    parser.add_argument("--operators", type=int, default=1)
    parser.add_argument("--tasks", type=int, default=2, help="the number of small tasks")
    parser.add_argument("--large-project", type=Path, help="a folder that keeps the large project between runs")
    arguments = parser.parse_args()
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory(prefix="site-") as temporary:
        large_project = arguments.large_project or Path(temporary, "large")
        if "large" in arguments.phases and not large_project.exists():
            create_large_project(large_project)
        asyncio.run(measure(Path(temporary), arguments.phases, arguments.operators, arguments.tasks, large_project))


if __name__ == "__main__":
    main()
