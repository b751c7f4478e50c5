"""Measures the RPC requests, memory and disk of an operator's site: at its start, for one competition, and idle.

    python -m benchmarks.operator_site

One operator, a relayer and a portal run as real processes with their default polling, behind a provider with the
throughput of Infura's free plan. Blocks take twelve seconds, so a run takes about 35 minutes.
"""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import psutil
from rich.console import Console

from devnet.accounts import open_account
from devnet.competition import Plan, leave_entry, prepare, wait_for_prize
from devnet.diamonds import LIGHTGBM
from devnet.network import READY_SECONDS, Devnet, build_specs, run_devnet
from devnet.parts.provider import Limits, Provider, compute_credits, serve_provider
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.operator.chain_state.head import AWAKE_SECONDS, QUIET_BLOCKS
from zarathustra.runtime.settings import PREFIX
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.network.polling import wait_for_project_open, wait_for_time
from zarathustra.sdk.publishing.owner import publish_project
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.telemetry.log import configure_logging

BLOCK_SECONDS: Final = 12
PERIOD_SECONDS: Final = 240  # for registrations, for claims, and for a turn
IDLE_SECONDS: Final = QUIET_BLOCKS * BLOCK_SECONDS  # one cycle of all periodic reads
DAY: Final = 86_400
MIB: Final = 1 << 20
FREE_PLAN: Final = Limits(credits_per_second=500)
OPERATOR: Final = ("performer-1", "validator-1", "aggregator-1", "gateway-1")  # these share an API key
TUNED: Final = (
    *("POLL_SECONDS", "POLL_INTERVAL_MS", "SWEEP_SECONDS", "RETRY_DELAY_MS"),
    *("KEEPER_SWEEP_BLOCKS", "TAKEOVER_BLOCKS", "COLLECT_BLOCKS"),
)
EMIT_LOG: Final = "0x5f5fa0"  # PUSH0 PUSH0 LOG0


async def measure(directory: Path) -> None:
    (work := directory / "work").mkdir()
    plan = await prepare(work)
    async with (
        run_devnet(
            directory,
            Progress(Console(stderr=True)),
            operator_count=1,
            block_time_s=BLOCK_SECONDS,
            period_s=PERIOD_SECONDS,
            choose_specs=lambda _: (),
            has_relayer=True,
        ) as devnet,
        serve_provider(devnet.chain.url, FREE_PLAN) as provider,
    ):
        filling = asyncio.create_task(fill_blocks(devnet.rpc))
        async with report_phase("start", devnet, provider):
            specs = [spec for spec in build_specs(devnet) if spec.name != "notifier"]
            for spec in specs:
                url = provider.get_url(spec.name, key="site" if spec.name in OPERATOR else None)
                devnet.supervisor.start(restore_defaults(spec, url))
            await devnet.supervisor.wait_until_ready([spec.name for spec in specs], timeout_s=READY_SECONDS)
        async with report_phase("competition", devnet, provider):
            await hold_competition(devnet, plan, TicketFolder(work / "tickets"))
            await asyncio.sleep(1.5 * AWAKE_SECONDS)
        async with report_phase("idle", devnet, provider):
            await asyncio.sleep(IDLE_SECONDS)
        filling.cancel()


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


async def hold_competition(devnet: Devnet, plan: Plan, tickets: TicketFolder) -> None:
    """Hold the demo's competition with one free entrant: three tasks, for the baseline, the test set and the winner."""
    async with open_account(devnet) as owner, open_account(devnet, devnet.network_without_node) as entrant:
        reader, project = owner.reader, plan.project
        deadline = (await fetch_head(reader.rpc)).timestamp_s + PERIOD_SECONDS
        terms = replace(project.terms, deadline=deadline, dispute_blocks=3)
        project_id = await publish_project(owner, project.artefacts, terms, test_set=project.test_set)
        ticket = await leave_entry(entrant, tickets, project_id, plan.models[LIGHTGBM])
        await wait_for_project_open(reader, project_id)
        await wait_for_time(reader, deadline)
        await release_test_set(owner, project_id, project.test_set, wait=True)
        stage, prize = await wait_for_prize(reader, ticket)
        if not prize:
            raise RuntimeError(f"the entrant was not paid: {stage}")


@asynccontextmanager
async def report_phase(name: str, devnet: Devnet, provider: Provider) -> AsyncIterator[None]:
    """Print the requests that were made within the block, and the memory and disk in use at its end."""
    provider.calls.clear()
    provider.rejections.clear()
    started = time.monotonic()
    yield
    seconds = time.monotonic() - started
    total = sum((provider.calls[client] for client in OPERATOR), Counter[str]())
    print(f"\n{name}: {seconds:.0f} s\n{'':14}{'requests':>10}{'credits':>12}{'per day':>14}  rejected")
    for client, calls in [*sorted(provider.calls.items()), ("operator", total)]:
        cost, rejected = compute_credits(calls), dict(provider.rejections[client]) or ""
        print(f"{client:14}{calls.total():10,}{cost:12,}{cost * DAY / seconds:14,.0f}  {rejected}")
    print("the operator's methods:", dict(total.most_common()))
    pids = {one.spec.name: one.pid for one in devnet.supervisor.processes} | {"kafka": devnet.broker.pid}
    print("resident MiB:", {service: measure_memory(pid) // MIB for service, pid in pids.items() if pid})
    folders = ("kafka", "store", "operator-1", "logs")
    print("disk MiB:", {one: round(measure_disk(devnet.directory / one) / MIB, 1) for one in folders}, flush=True)


def measure_memory(pid: int) -> int:
    total, process = 0, psutil.Process(pid)
    for one in (process, *process.children(recursive=True)):
        with suppress(psutil.Error):  # a sandboxed worker may have just ended
            total += one.memory_info().rss
    return total


def measure_disk(folder: Path) -> int:
    """Return the allocated bytes, because Kafka's indexes are sparse files."""
    return sum(512 * path.stat().st_blocks for path in folder.rglob("*") if path.is_file())


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory(prefix="site-") as temporary:
        asyncio.run(measure(Path(temporary)))
