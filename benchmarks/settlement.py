"""Sends bursts of tasks through three sites on real Kafka, and measures them until all are settled.

    python -m benchmarks.settlement 100 1000 --restart-broker

Each task is a new project's baseline, a tiny network. Services have their default settings, and blocks take twelve
seconds. The sites share one evaluator. Calls after the last verdict, which check for reorgs, are not counted.
"""

import argparse
import asyncio
import math
import os
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import aiohttp
import psutil
from aiohttp import web
from rich.console import Console

from benchmarks.operator_site import BLOCK_SECONDS, MIB, measure_memory, restore_defaults
from devnet.network import READY_SECONDS, Devnet, SpecBuilder, run_devnet
from devnet.running.progress import Progress
from tests.kit.chain.market import make_params
from tests.kit.scoring.artefacts import SQUARE, evaluator, square_parameters
from zarathustra.chain import abi
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.logs import Log, LogFilter, fetch_logs_between
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call
from zarathustra.chain.reader import CACHE_DEPTH
from zarathustra.core.errors import Retry
from zarathustra.core.project import ProjectParams
from zarathustra.core.types import BlockNumber
from zarathustra.runtime.http import serve_http
from zarathustra.store.memory import MemoryStore
from zarathustra.store.writer import Writer
from zarathustra.telemetry.log import configure_logging

SITES: Final = 3
ATTEMPT_BLOCKS: Final = 100
CREATION_GAS: Final = 600_000

Calls = defaultdict[str, Counter[str]]
"""RPC calls by service, and by method or contract function."""

FUNCTIONS: Final = {
    format_data(entry.selector): name for one in abi.CONTRACTS for name, entry in abi.load_abi(one).functions.items()
}


@dataclass(frozen=True)
class Bench:
    """A running network, the calls of its services, and the project that each task publishes."""

    devnet: Devnet
    calls: Calls
    params: ProjectParams

    async def run_burst(self, count: int, *, restarts_broker: bool) -> None:
        """Open `count` tasks, wait for their verdicts, and print the figures."""
        first, cpu = BlockNumber((await fetch_head(self.devnet.rpc)).number + 1), self._measure_cpu()
        self.calls.clear()
        started, memory = time.monotonic(), Counter[str]()
        settled: Sequence[Log] = ()
        async with asyncio.timeout(2 * ATTEMPT_BLOCKS * BLOCK_SECONDS), asyncio.TaskGroup() as group:
            if restarts_broker:
                group.create_task(self._restart_broker(self._count_votes() + count // 4))
            await self._open_tasks(count)
            while len(settled) < count:
                await asyncio.sleep(BLOCK_SECONDS / 4)
                with suppress(Retry):  # anvil can take longer than a request's timeout to mine a full block
                    settled = await self._fetch_logs("TaskSubmitted", first)
                memory |= {name: measure_memory(pid) for name, pid in self._list_pids().items()}
        seconds = time.monotonic() - started
        print(f"\n{count} tasks in {seconds:.0f} s: {count / seconds:.2f} a second, at load {os.getloadavg()[0]:.1f}")
        self._report_costs(count, self._measure_cpu() - cpu, memory)
        await self._report_chain(await self._fetch_logs("TaskOpened", first), settled)

    async def _open_tasks(self, count: int) -> None:
        rpc, market = self.devnet.rpc, self.devnet.network.deployment.get_contract(abi.MODEL_SUBMISSION)
        owners = await rpc.call("eth_accounts")  # a performer limits the tasks of each owner
        request = {
            "to": format_data(market.address),
            "data": format_data(abi.encode_call(market.abi, "createProject", self.params)),
            "value": hex(self.params.pool + self.params.budget),
            "gas": hex(CREATION_GAS),
            "maxFeePerGas": hex(10**12),  # full blocks raise the base fee
            "maxPriorityFeePerGas": "0x1",
        }
        for number in range(count):
            await rpc.call("eth_sendTransaction", request | {"from": owners[number % len(owners)]})

    async def _restart_broker(self, after_votes: int) -> None:
        """Kill the first site's broker in mid-burst. If it stayed stuck, its tasks would wait for ATTEMPT_BLOCKS."""
        while self._count_votes() < after_votes:
            await asyncio.sleep(0.2)
        await self.devnet.broker.kill()
        killed = time.monotonic()
        await self.devnet.broker.start()
        print(f"\nthe first site's broker was down for {time.monotonic() - killed:.0f} s", flush=True)

    def _count_votes(self) -> int:
        return (self.devnet.directory / "logs" / "validator-1.log").read_text().count("Vote signed")

    async def _fetch_logs(self, event: str, first: BlockNumber) -> Sequence[Log]:
        rpc, center = self.devnet.rpc, self.devnet.network.deployment.get_contract(abi.ATTESTATION_CENTER)
        log_filter, head = LogFilter((center.address,), (center.abi.get_event(event).hash,)), await fetch_head(rpc)
        return await fetch_logs_between(rpc, log_filter, first, head.number) if first <= head.number else ()

    def _list_pids(self) -> dict[str, int]:
        pids = {one.spec.name: one.pid for one in self.devnet.supervisor.processes}
        pids |= {f"kafka-{site.number}": site.broker.pid for site in self.devnet.sites}
        return {name: pid for name, pid in pids.items() if pid and not name.startswith("evaluator")}

    def _measure_cpu(self) -> Counter[str]:
        """Return each process's CPU time in milliseconds."""
        used = Counter[str]()
        for name, pid in self._list_pids().items():
            with suppress(psutil.Error):
                used[name] = int(1_000 * sum(psutil.Process(pid).cpu_times()[:2]))
        return used

    def _report_costs(self, count: int, cpu: Mapping[str, int], memory: Mapping[str, int]) -> None:
        calls = {name: methods.total() for name, methods in self.calls.items()}
        print(f"{'for each site':14}{'RPC calls/task':>16}{'CPU ms/task':>13}{'peak MiB':>10}")
        for service in [*sorted({name.partition("-")[0] for name in memory}), ""]:
            made, spent, held = (
                sum(value for name, value in table.items() if name.startswith(service)) / SITES
                for table in (calls, cpu, memory)
            )
            methods = dict(self.calls[service].most_common(8)) or ""
            print(f"{service or 'total':14}{made / count:16.1f}{spent / count:13.0f}{held / MIB:10.0f}  {methods}")
        print("restarted services:", sum(one.restarts for one in self.devnet.supervisor.processes))

    async def _report_chain(self, opened: Sequence[Log], settled: Sequence[Log]) -> None:
        opened_at = {log.topics[1]: log.block_number for log in opened}
        blocks = [log.block_number - opened_at[log.topics[1]] for log in settled]
        print(f"blocks to a verdict: {min(blocks)} to {max(blocks)}, median {percentile(blocks, 50)}")
        print(f"{len(settled)} certificates in {len({log.transaction_hash for log in settled})} transactions")
        rpc, hashes = self.devnet.rpc, {log.transaction_hash for log in (*opened, *settled)}
        receipts = await rpc.call_many([Call("eth_getTransactionReceipt", (format_data(one),)) for one in hashes])
        gas = sum(int(receipt["gasUsed"], 16) for receipt in receipts) // len(settled)
        limit = int((await rpc.call("eth_getBlockByNumber", "latest", False))["gasLimit"], 16)
        print(f"{gas:,} gas a task: blocks of {limit:,} allow {limit / gas / BLOCK_SECONDS:.2f} a second", flush=True)


async def measure(options: argparse.Namespace, directory: Path) -> None:
    calls: Calls = defaultdict(Counter)
    async with (
        run_devnet(
            directory,
            Progress(Console(stderr=True)),
            operator_count=SITES,
            site_count=SITES,
            block_time_s=BLOCK_SECONDS,
            choose_specs=lambda _: (),
        ) as devnet,
        count_calls(devnet.chain.url, calls) as url,
    ):
        await devnet.rpc.call("anvil_mine", hex(CACHE_DEPTH), "0x0")  # a younger operator set is not cached
        bench, build = Bench(devnet, calls, await store_project(devnet)), SpecBuilder(devnet)
        roles = (build.performer, build.validator, build.aggregator)
        for spec in [*map(build.gateway, devnet.sites), *(role(keys) for role in roles for keys in devnet.operators)]:
            devnet.supervisor.start(restore_defaults(spec, f"{url}/{spec.name.partition('-')[0]}"))
        devnet.supervisor.start(build.service("evaluator", "services.evaluator"))
        names = [one.spec.name for one in devnet.supervisor.processes]
        await devnet.supervisor.wait_until_ready(names, timeout_s=READY_SECONDS)
        for number, count in enumerate(options.counts):
            await bench.run_burst(count, restarts_broker=options.restart_broker and not number)


async def store_project(devnet: Devnet) -> ProjectParams:
    """Give every site the files that all projects share."""
    files = {"architecture": SQUARE, "evaluator": evaluator(), "parameters": square_parameters(), "metadata": b"{}"}
    for site in devnet.sites:
        writer = Writer(site.store_url, source=MemoryStore())
        cids: dict[str, Any] = {f"{name}_cid": await writer.add(content) for name, content in files.items()}
    return replace(make_params(), **cids, attempt_blocks=ATTEMPT_BLOCKS, seed_delay=4)


@asynccontextmanager
async def count_calls(node_url: str, calls: Calls) -> AsyncIterator[str]:
    """Run a proxy that counts calls by the URL's path. `serve_provider` splits batches, which would slow the node."""

    async def forward(request: web.Request) -> web.Response:
        body = await request.json()
        calls[request.match_info["service"]].update(map(name_call, body if isinstance(body, list) else [body]))
        async with session.post(node_url, json=body) as response:
            return web.json_response(body=await response.read())

    app = web.Application()
    app.add_routes([web.post("/{service}", forward)])
    async with aiohttp.ClientSession() as session, serve_http(app, "127.0.0.1:0") as port:
        yield f"http://127.0.0.1:{port}"


def name_call(call: Mapping[str, Any]) -> str:
    """Return the contract function that a JSON-RPC call reads, or else its method."""
    method: str = call["method"]
    return FUNCTIONS.get(call["params"][0].get("data", "")[:10], method) if method == "eth_call" else method


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the smallest value v such that at least `percent` % of the values are at most v."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(percent / 100 * len(ordered)) - 1)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("counts", type=int, nargs="*", default=[100, 1_000], help="the number of tasks in each burst")
    parser.add_argument("--restart-broker", action="store_true", help="kill and restart a broker in the first burst")
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory(prefix="settlement-") as folder:
        asyncio.run(measure(parser.parse_args(), Path(folder)))


if __name__ == "__main__":
    main()
