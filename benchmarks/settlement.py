"""Measures the latency that the services add to a settlement: `python -m benchmarks.settlement [COUNT]`.

It runs a development network and settles COUNT submissions in sequence. For each submission it measures:

      seed block confirmed ──▶ certificate sent          the services' time, without the evaluation
      reveal mined ──▶ settled                           the time that a contributor waits, including blocks
"""

import asyncio
import json
import math
import sys
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from rich.console import Console

from devnet.accounts import open_account
from devnet.bootstrap import ETHER
from devnet.demo import TERMS, submit
from devnet.example import load_artefacts
from devnet.network import Devnet, run_devnet
from devnet.parts.chains import BLOCK_TIME_S
from devnet.running.progress import Progress
from zarathustra.chain.reader import CACHE_DEPTH
from zarathustra.core.types import BlockNumber, Wei
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.operator.service import TaskServiceSettings
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open
from zarathustra.sdk.publishing.owner import publish_project
from zarathustra.telemetry.log import configure_logging

DEFAULT_COUNT = 25
HEAD_POLL_S = 0.02


@dataclass(frozen=True)
class Timing:
    """The timings of one submission in seconds. `line` is the services' time, without the evaluation."""

    line: float
    evaluation: float
    total: float


class HeadWatch:
    """Notes when each block was first seen, by this machine's clock."""

    def __init__(self, devnet: Devnet) -> None:
        self._devnet = devnet
        self.seen: dict[BlockNumber, float] = {}

    async def run(self) -> None:
        while True:
            head = BlockNumber(int(await self._devnet.rpc.call("eth_blockNumber"), 16))
            self.seen.setdefault(head, time.time())
            await asyncio.sleep(HEAD_POLL_S)


async def age_operator_set(devnet: Devnet, block_time_s: int) -> None:
    """Mine enough blocks for the operator set to be cached. A recent set is read each time, in case of a reorg."""
    await devnet.rpc.call("anvil_mine", hex(CACHE_DEPTH), hex(block_time_s))


async def measure(count: int, directory: Path) -> list[Timing]:
    """Settle `count` submissions and time each."""
    artefacts = load_artefacts()
    terms = replace(TERMS, pool=Wei(6 * ETHER), budget=Wei(10 * ETHER))
    async with run_devnet(directory, Progress(Console())) as devnet, open_account(devnet) as owner:
        await age_operator_set(devnet, BLOCK_TIME_S)
        watch = HeadWatch(devnet)
        watching = asyncio.create_task(watch.run())
        project_id = await publish_project(owner, artefacts, terms)
        await wait_for_project_open(owner.reader, project_id)
        timings = []
        parameters = directory / "model.safetensors"
        async with open_account(devnet) as contributor:
            for number in range(count):
                parameters.write_bytes(build_random_parameters(artefacts.architecture, seed=100 + number, scale=2.0))
                index = await submit(contributor, project_id, parameters)
                revealed = time.time()
                submission = await wait_for_outcome(owner.reader, project_id, index)
                task = await owner.reader.tasks.fetch_task(submission.task_id)
                timings.append(
                    _read_timing(
                        devnet, watch, BlockNumber(task.seed_block + TaskServiceSettings.confirmations), revealed
                    )
                )
        watching.cancel()
    return timings


def _read_timing(devnet: Devnet, watch: HeadWatch, usable: BlockNumber, revealed: float) -> Timing:
    """Read from the services' logs when they evaluated and when the certificate was sent."""
    logs = devnet.directory / "logs"
    begun = watch.seen[usable]
    evaluations = [line for line in _read_log(logs / "evaluator.log", "Evaluated") if _time_of(line) > begun]
    sent = _read_log(logs / "aggregator-1.log", "Transaction signed")
    sent_at = next(at for at in map(_time_of, sent) if at > begun)
    evaluation = max(float(line["seconds"]) for line in evaluations)
    return Timing(line=sent_at - begun - evaluation, evaluation=evaluation, total=time.time() - revealed)


def _read_log(path: Path, event: str) -> list[dict[str, float | str]]:
    lines = (json.loads(line) for line in path.read_text().splitlines() if line.startswith("{"))
    return [line for line in lines if line.get("event") == event]


def _time_of(line: dict[str, float | str]) -> float:
    return datetime.fromisoformat(str(line["timestamp"])).timestamp()


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the smallest value v such that at least `percent` % of the values are at most v."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(percent / 100 * len(ordered)) - 1)]


def main() -> None:
    configure_logging("benchmark", level="WARNING")
    count = int(sys.argv[1]) if len(sys.argv) > 1 else DEFAULT_COUNT
    with tempfile.TemporaryDirectory() as folder:
        timings = asyncio.run(measure(count, Path(folder)))
    blocks = (TERMS.seed_delay + TaskServiceSettings.confirmations) * BLOCK_TIME_S
    print(f"{count} submissions, block time {BLOCK_TIME_S} s")
    for name, values in (
        ("services, without blocks, evaluation", [timing.line for timing in timings]),
        ("evaluation", [timing.evaluation for timing in timings]),
        ("reveal to settlement", [timing.total for timing in timings]),
    ):
        p50, p99 = percentile(values, 50), percentile(values, 99)
        print(f"  {name:<36} p50 {p50:6.2f} s   p99 {p99:6.2f} s   p50 / {blocks} s of seed delay = {p50 / blocks:.2f}")


if __name__ == "__main__":
    main()
