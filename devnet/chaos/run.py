"""Runs a chaos test: generates load, injects faults, and prints the report."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rich.console import Console
from rich.table import Table

from devnet.chaos.audit import Verdict, judge, read_history
from devnet.chaos.contributors import Entry, Pace, contribute, publish
from devnet.chaos.faults import Fault, strike_all
from devnet.demo import train
from devnet.example import FOLDER
from devnet.network import Devnet
from devnet.running.progress import Progress
from devnet.summary import build_expectations

SETTLE_S: Final = 600.0  # the time limit for settling after the last submission
# In a shorter run the next fault hits Kafka before a frozen lease holder's session expires, so no replica takes over.
MIN_SECONDS: Final = 120.0


@dataclass(frozen=True)
class Load:
    """The load of a chaos run: the number of contributors, the maximum submissions per second, and the duration."""

    contributors: int
    rate: float
    seconds: float

    def __post_init__(self) -> None:
        if not self.seconds >= MIN_SECONDS:
            raise ValueError(f"a chaos run needs --seconds {MIN_SECONDS:g} or more, so that replicas can take over")
        if not (self.contributors > 0 and self.rate > 0):
            raise ValueError("a chaos run needs --contributors and --rate above 0")


@dataclass(frozen=True)
class Report:
    """The result of a chaos run: its submissions, injected faults and checks."""

    entries: Sequence[Entry]
    faults: Sequence[Fault]
    verdict: Verdict

    @property
    def is_success(self) -> bool:
        return all(expectation.is_met for expectation in self.verdict.expectations)


async def run_chaos(devnet: Devnet, progress: Progress, load: Load) -> Report:
    """Inject faults under load, wait until all submissions settle, and check them. Raises TimeoutError if stuck."""
    trained = devnet.directory / "trained.safetensors"
    with progress.step(f"{load.contributors} projects are published; a model is trained"):
        projects, _ = await asyncio.gather(
            publish(devnet, load.contributors), train(FOLDER / "architecture.json", trained)
        )
    parameters = trained.read_bytes()
    with progress.step(f"Contributors submit for {load.seconds:.0f} s, while everything fails in turn"):
        pace = Pace(load.rate, load.seconds)
        async with asyncio.timeout(load.seconds + SETTLE_S), asyncio.TaskGroup() as group:
            striking = group.create_task(strike_all(devnet, load.seconds))
            working = [group.create_task(contribute(devnet, one, parameters, pace)) for one in projects]
    entries = [entry for work in working for entry in work.result()]
    with progress.step("Chain, bus and logs are read back"):
        verdict = judge(await read_history(devnet, entries))
    return Report(entries, striking.result(), verdict)


def print_report(console: Console, report: Report, load: Load) -> None:
    """Print the injected faults, the submission statistics and the checks."""
    console.print(_build_fault_table(report.faults))
    console.print(_build_submission_table(report, load))
    console.print(build_expectations("Read back from chain, bus and logs", report.verdict.expectations))


def _build_fault_table(faults: Sequence[Fault]) -> Table:
    table = Table(title="Injected faults")
    table.add_column("")
    table.add_column("what")
    table.add_column("after", justify="right")
    table.add_column("ready again", justify="right")
    for fault in faults:
        table.add_row(fault.kind, fault.target, f"{fault.at_s:.0f} s", f"{fault.back_s:.1f} s")
    return table


def _build_submission_table(report: Report, load: Load) -> Table:
    seconds = sorted(entry.seconds for entry in report.entries)
    table = Table(title="Submissions")
    table.add_column("")
    table.add_column("", justify="right")
    table.add_row("number", str(len(seconds)))
    table.add_row("per minute", f"{60 * len(seconds) / load.seconds:.0f}")
    table.add_row("median time to the outcome", f"{seconds[len(seconds) // 2]:.1f} s")
    table.add_row("the slowest", f"{seconds[-1]:.1f} s")
    for name, text in report.verdict.notes.items():
        table.add_row(name, text or "none")
    return table
