"""The demo's summary: tables for the terminal, and the same data as `summary.json`."""

import json
from collections.abc import Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Table

from devnet.competition import Results
from devnet.demo import Expectation, Outcomes, show
from devnet.network import Devnet
from devnet.running.memory import MemoryPeak
from devnet.running.progress import Progress
from zarathustra.core.events import SubmissionRevealed, SubmissionSettled
from zarathustra.core.types import SubmissionIndex

MIB = 1024 * 1024
STORIES = {0: "the owner's baseline", 1: "trained", 2: "worse; its first performer lied", 3: "a copy of 1"}


def print_closing(console: Console, outcomes: Outcomes, progress: Progress, devnet: Devnet, peak: MemoryPeak) -> None:
    """Print the tables of the run, and where logs, reports and summary are."""
    console.print(_build_submission_table(outcomes))
    console.print(_build_competition_table(outcomes.competition))
    console.print(_build_site_table(outcomes))
    console.print(_build_gas_table(outcomes))
    console.print(_build_timing_table(progress, devnet, peak))
    console.print(build_expectations("Read back from the chain", outcomes.expectations))
    for name in ("logs", "reports", "summary.json"):
        console.print(f"{name:<13} {devnet.directory / name}", highlight=False, soft_wrap=True)


def write_summary(outcomes: Outcomes, progress: Progress, devnet: Devnet, peak: MemoryPeak) -> Path:
    """Write `summary.json` and the evaluation reports. Return the summary's path."""
    summary: dict[str, Any] = {
        "success": outcomes.is_success,
        "project": {
            "id": outcomes.project_id,
            "status": outcomes.project.status.name,
            "champion_index": outcomes.project.champion_index,
            "champion_score": outcomes.project.champion_score,
        },
        "submissions": {
            str(index): {
                "outcome": submission.outcome.name,
                "champion_score": submission.champion_score,
                "challenger_score": submission.challenger_score,
                "gain_lower_bound": submission.gain_lower_bound,
                "blocks_from_reveal_to_settlement": count_blocks(outcomes, index),
                "task_id": "0x" + submission.task_id.hex(),
                "parameters_cid": submission.parameters_cid,
            }
            for index, submission in outcomes.submissions.items()
        },
        "competition": {
            "project_id": outcomes.competition.project_id,
            "stages": {name: one.stage.value for name, one in outcomes.competition.standings.items()},
            "token": outcomes.competition.token.symbol,
            "prize": outcomes.competition.prize.amount,
            "guaranteed": outcomes.competition.prize.guaranteed,
            "reward": outcomes.competition.reward,
            "accuracy_on_new_rows": dict(zip(("baseline", "winner"), outcomes.competition.accuracies, strict=True)),
        },
        "sites": [asdict(one) for one in outcomes.traffic],
        "gas": {use.function: {"count": use.count, "min": use.minimum, "max": use.maximum} for use in outcomes.gas},
        "seconds": progress.seconds,
        "restarts": {process.spec.name: process.restarts for process in devnet.supervisor.processes},
        "memory": {"peak_pss_bytes": peak.pss, "peak_rss_bytes": peak.rss, "processes": peak.processes},
        "expectations": {expectation.text: expectation.is_met for expectation in outcomes.expectations},
    }
    reports = devnet.directory / "reports"
    reports.mkdir()
    for name, report in outcomes.reports.items():
        (reports / name).write_bytes(report)
    path = devnet.directory / "summary.json"
    path.write_text(json.dumps(summary, indent=2, sort_keys=True) + "\n", encoding="utf-8")
    return path


def _build_submission_table(outcomes: Outcomes) -> Table:
    table = Table(title="f(x) = x² (scores: R² on fresh data; blocks: from reveal to settlement, a second each)")
    table.add_column("#")
    table.add_column("what")  # the only column that wraps, so that the table fits in 80 characters
    table.add_column("outcome", no_wrap=True)
    for name in ("champion", "challenger", "gain ≥", "blocks"):
        table.add_column(name, justify="right", no_wrap=True)
    for index, submission in sorted(outcomes.submissions.items()):
        table.add_row(
            str(index),
            STORIES[index],
            submission.outcome.name,
            show(submission.champion_score),
            show(submission.challenger_score),
            show(submission.gain_lower_bound),
            str(count_blocks(outcomes, index)),
        )
    return table


def _build_competition_table(results: Results) -> Table:
    measure, prize, token = results.measure, results.prize, results.token
    baseline = next(iter(results.standings.values())).scores.champion_score
    table = Table(
        title=f"Competition (the default baseline has {measure.format_score(baseline)} on the test set)",
        caption=f"Prize: {prize.describe(token, measure, None)}",
    )
    table.add_column("entrant")
    for name in ("training", "test set", "if it wins"):
        table.add_column(name, justify="right", no_wrap=True)
    for name in ("result", "model"):
        table.add_column(name, no_wrap=True)
    for name, one in results.standings.items():
        table.add_row(
            name,
            f"{measure.to_value(one.training_score):.3f}",
            f"{measure.to_value(one.scores.challenger_score):.3f}",
            token.format(prize.compute_reward(one.scores.challenger_score - baseline)),
            one.stage.value.replace("_", " "),
            "private" if one.is_private else "public",
        )
    return table


def count_blocks(outcomes: Outcomes, index: SubmissionIndex) -> int:
    """Return the number of blocks from a submission's reveal to its settlement, including its time in the queue."""
    facts = (SubmissionRevealed, SubmissionSettled)
    blocks = [
        event.block_number
        for event in outcomes.events
        if isinstance(event.fact, facts) and (event.fact.project_id, event.fact.index) == (outcomes.project_id, index)
    ]
    return max(blocks) - min(blocks)


def _build_site_table(outcomes: Outcomes) -> Table:
    table = Table(title="Sites, each with its own Kafka broker, store and gateway")
    for name in ("site", "operators", "proposals and votes from peers", "files from peers"):
        table.add_column(name, justify="right")
    for one in outcomes.traffic:
        table.add_row(str(one.site), ", ".join(map(str, one.operators)), str(one.records), str(one.files))
    return table


def _build_gas_table(outcomes: Outcomes) -> Table:
    table = Table(title="Gas of each transaction")
    table.add_column("function")
    for name in ("count", "minimum", "maximum"):
        table.add_column(name, justify="right")
    for use in outcomes.gas:
        table.add_row(use.function, str(use.count), f"{use.minimum:,}", f"{use.maximum:,}")
    return table


def _build_timing_table(progress: Progress, devnet: Devnet, peak: MemoryPeak) -> Table:
    table = Table(title="Times and memory")
    table.add_column("stage")
    table.add_column("", justify="right")
    for name, seconds in progress.seconds.items():
        table.add_row(name, f"{seconds:.1f} s")
    restarts = {process.spec.name: process.restarts for process in devnet.supervisor.processes if process.restarts}
    table.add_row("restarted services", ", ".join(f"{name} ×{n}" for name, n in restarts.items()) or "none")
    table.add_row(f"peak memory of {peak.processes} processes", f"{peak.pss // MIB:,} MiB")
    return table


def build_expectations(title: str, expectations: Sequence[Expectation]) -> Table:
    """Return a table of expected results, each marked as passed or failed."""
    table = Table(title=title)
    table.add_column("expected")
    table.add_column("")
    for expectation in expectations:
        table.add_row(expectation.text, "[green]✔[/]" if expectation.is_met else "[red]✘[/]")
    return table
