"""The demo's summary: a closing screen, all tables as `summary.txt`, and their data as `summary.json`."""

import json
from collections.abc import Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

from rich import box
from rich.console import Console
from rich.table import Column, Table

from devnet.bootstrap import ETHER
from devnet.competition import Results
from devnet.demo import IMPROVED, Expectation, Outcomes, show, show_gain
from devnet.network import Devnet
from devnet.running.memory import MemoryPeak
from devnet.running.progress import Progress
from zarathustra.core.competition import Stage
from zarathustra.core.events import SubmissionRevealed, SubmissionSettled
from zarathustra.core.types import SubmissionIndex

MIB = 1024 * 1024
STORIES = {0: "the owner's baseline", 1: "trained", 2: "worse; its first performer lied", 3: "a copy of 1"}
NEXT_STEPS = """
What to try next
  zarathustra devnet up   keep a network and its website running (make devnet)
  docs/tutorial.md        publish your own module, improve it, and get paid
  examples/               start from a PDE solver, a controller or an LLM"""


def print_closing(console: Console, outcomes: Outcomes, progress: Progress, devnet: Devnet, peak: MemoryPeak) -> None:
    """Write the tables of the run to `summary.txt`, and print one screen with the payments and the next steps."""
    path = devnet.directory / "summary.txt"
    with path.open("w", encoding="utf-8") as file:
        Console(file=file, width=120, color_system=None).print(
            _build_payment_table(outcomes),
            _build_submission_table(outcomes),
            _build_competition_table(outcomes.competition),
            _build_site_table(outcomes),
            _build_gas_table(outcomes),
            _build_timing_table(progress, devnet, peak),
            build_expectations("Read back from the chain", outcomes.expectations),
        )
    say, market = partial(console.print, markup=False, highlight=False, soft_wrap=True), outcomes.market
    console.print("\n[bold]Who improved what, and who was paid[/]", _build_payment_table(outcomes))
    say(f"Kepler is {market.percent}% of the way to its owner's goal of {market.measure.format_goal()}.")
    say(f"The next halving: {market.next_step}.")
    if failed := [expectation for expectation in outcomes.expectations if not expectation.is_met]:
        console.print(build_expectations("These checks failed", failed))
    else:
        say("Lying operators were outvoted. A copy and a false claim earned nothing.")
        say(f"All {len(outcomes.expectations)} checks passed.")
    say(f"Checks, gas and times: {path}")
    say(NEXT_STEPS if outcomes.is_success else f"Logs: {devnet.directory / 'logs'}")


def _build_payment_table(outcomes: Outcomes) -> Table:
    market, competition, square = outcomes.market, outcomes.competition, outcomes.submissions[IMPROVED]
    table = Table("project", "who", "improvement", Column("paid", justify="right"), box=box.SIMPLE, pad_edge=False)
    for contribution in market.contributions:
        scores = contribution.submission.champion_score, contribution.submission.challenger_score
        table.add_row(
            "Kepler", contribution.name, market.measure.format_change(*scores), _format_pay(contribution.reward)
        )
    change = f"R² {show(square.champion_score)} → {show(square.challenger_score)}"
    table.add_row("f(x) = x²", "contributor 1", change, _format_pay(outcomes.reward))
    for name, standing in competition.standings.items():
        if standing.stage is Stage.WON:
            change = competition.measure.format_change(standing.scores.champion_score, standing.scores.challenger_score)
            table.add_row("competition", name, change, _format_pay(competition.reward))
    table.add_row("all three", "operators", "(they scored the models)", _format_pay(outcomes.operator_fees))
    return table


def _format_pay(amount: int) -> str:
    return f"{amount / ETHER:.3f} ETH"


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
        "market": {
            "project_id": outcomes.market.project_id,
            "percent_of_goal": outcomes.market.percent,
            "rewards": {contribution.name: contribution.reward for contribution in outcomes.market.contributions},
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
    for name in ("champion", "challenger", "proven", "blocks"):
        table.add_column(name, justify="right", no_wrap=True)
    for index, submission in sorted(outcomes.submissions.items()):
        table.add_row(
            str(index),
            STORIES[index],
            submission.outcome.name,
            show(submission.champion_score),
            show(submission.challenger_score),
            show_gain(submission),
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
            token.format(prize.compute_reward(one.scores.gain_lower_bound)),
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
