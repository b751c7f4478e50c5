"""The `zarathustra project` command group, with `show`, `list` and `watch`."""

from typing import TYPE_CHECKING, Any, Final

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.cli.context import (
    ID,
    SECONDS,
    StrictIntRange,
    echo_json,
    echo_rows,
    echo_table,
    json_option,
    network_option,
    wrap,
)
from zarathustra.cli.lazy import LazyCommands
from zarathustra.cli.running import read
from zarathustra.cli.watching import follow
from zarathustra.core.competition import Claim, Competition
from zarathustra.core.formatting.amounts import format_score
from zarathustra.core.formatting.competitions import OWNER_CAVEAT, describe_phase
from zarathustra.core.outcomes import SCORED
from zarathustra.core.project import Project, ProjectStatus, SubmissionStatus
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.listing import MAX_SHOWN, Entry, Listing, fetch_listing, list_projects

if TYPE_CHECKING:
    from zarathustra.formats.measures import Measure

NO_VALUE: Final = "-"
INDENT: Final = 20  # the column where the values of `show` start
MAX_TITLE: Final = 28  # characters; the table must fit 80 columns


@click.group(
    commands=LazyCommands(
        {
            "init": "zarathustra.cli.owner.init:init",
            "check": "zarathustra.cli.owner.publish:check",
            "publish": "zarathustra.cli.owner.publish:publish",
            "release-test-set": "zarathustra.cli.owner.release:release",
            "predict": "zarathustra.cli.owner.predict:predict",
            "export": "zarathustra.cli.owner.predict:export",
            "gate": "zarathustra.cli.owner.entries:gate",
            "sponsor": "zarathustra.cli.owner.entries:sponsor",
            "set-metadata": "zarathustra.cli.owner.about:set_metadata",
            "top-up": "zarathustra.cli.owner.escrow:top_up",
            "close": "zarathustra.cli.owner.escrow:close",
            "withdraw": "zarathustra.cli.owner.escrow:withdraw",
            "pull": "zarathustra.cli.contributor.pull:pull",
        }
    )
)
def project() -> None:
    """Create, publish, download and manage projects and competitions."""


@project.command()
@click.argument("project_id", type=ID)
@json_option
@network_option
def show(network: Network, project_id: int, as_json: bool) -> None:
    """Show a project's description, terms, champion and latest submissions."""
    from zarathustra.sdk.projects.engines import fetch_engine_warning
    from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE, fetch_measure  # loads numpy

    async def fetch_project_details(reader: Reader) -> tuple[Listing, "Measure", list[Claim], str]:
        project = ProjectId(project_id)
        listing, claims = await fetch_listing(reader, project), await reader.holdout.fetch_claims(project)
        measure = UNKNOWN_MEASURE if as_json else await fetch_measure(reader, project)
        return listing, measure, claims, await fetch_engine_warning(reader, project)

    found, measure, claims, warning = read(network, fetch_project_details)
    if warning:
        click.echo(wrap(f"warning: {warning}", indent=0), err=True)
    if as_json:
        echo_json({**vars(found), "claims": claims})
        return
    echo_rows(_describe(found, measure))
    click.echo()
    if claims:
        best = sorted(enumerate(claims, start=1), key=lambda pair: -pair[1].gain)[:MAX_SHOWN]
        rows = [
            (number, format_address(one.author), measure.format_gain(one.gain), one.status.name) for number, one in best
        ]
        echo_table(("claim", "author", "claimed gain", "status"), rows)
        click.echo()
    names = ("#", "status", "outcome", "champion", "challenger", "gain at least")
    echo_table(names, [_describe_submission(one) for one in found.submissions])


@project.command("list")
@click.option("--limit", type=StrictIntRange(1, 1_000), default=20, show_default=True, help="How many to list.")
@json_option
@network_option
def list_command(network: Network, limit: int, as_json: bool) -> None:
    """List the latest projects."""
    found = read(network, lambda reader: list_projects(reader, limit=limit))
    if as_json:
        echo_json(found)
        return
    names = ("id", "title", "status", "champion", "reward up to", "entries")
    echo_table(names, [_describe_row(one) for one in found])


@project.command()
@click.argument("project_id", type=ID)
@click.option("--until-open", is_flag=True, help="Stop once the project accepts submissions, or never will.")
@click.option("--timeout", type=SECONDS, help="Give up after this many seconds, with exit status 4.")
@json_option
@network_option
def watch(network: Network, project_id: int, until_open: bool, timeout: float | None, as_json: bool) -> None:
    """Print each change to a project until it is closed or its competition is over."""
    ends = {ProjectStatus.CLOSED, ProjectStatus.CANCELLED, ProjectStatus.SUSPENDED}
    ends |= {ProjectStatus.OPEN} if until_open else set()

    async def follow_project(reader: Reader) -> tuple[Project, Competition]:
        async def fetch_state() -> tuple[Project, Competition]:
            project = ProjectId(project_id)
            return await reader.market.fetch_project(project), await reader.holdout.fetch_competition(project)

        return await follow(
            fetch_state,
            describe=lambda found: _describe_change(*found),
            is_done=lambda found: found[0].status in ends or found[1].phase.is_over,
            seconds=timeout,
            as_json=as_json,
        )

    found, _competition = read(network, follow_project)
    if as_json:
        echo_json({"project_id": project_id, "status": found.status, "champion_index": found.champion_index})


def _describe_change(found: Project, competition: Competition) -> str:
    if competition.deadline:
        return f"{found.status.name}, {describe_phase(competition)}, {competition.claims} claims"
    champion = f"champion {found.champion_index} at {format_score(found.champion_score)}"
    return f"{found.status.name}, {champion}, {found.submission_count - 1} submissions"


def _describe(found: Listing, measure: "Measure") -> dict[str, Any]:
    project, params = found.project, found.project.params
    gate = None if found.competition else found.gate
    about = {}
    if found.metadata:
        about = {"title": found.metadata.title, "about": wrap(found.metadata.description, indent=INDENT)}
    return {
        "project": found.project_id,
        **about,
        "status": project.status.name,
        **_describe_test_data(found, measure),
        "reward": f"up to {found.format_amount(params.max_reward)} ({params.reward_rule.name})",
        "pool left": found.format_amount(project.pool_free),
        "budget left": found.format_amount(project.budget_free),
        **({} if found.covered is None or found.competition else {"enough for": f"{found.covered} more submissions"}),
        "bond / fee": f"{found.format_amount(params.bond)} / {found.format_amount(params.fee)}",
        "gain needed": (measure.format_gain if found.competition else format_score)(params.min_gain),
        "rounds": params.rounds,
        "open until block": project.open_until,
        **({"gate": f"{format_address(gate.gate)}, until block {gate.until}"} if gate else {}),
        "architecture": params.architecture_cid,
        "evaluator": params.evaluator_cid,
        "initial weights": params.parameters_cid,
    }


def _describe_test_data(found: Listing, measure: "Measure") -> dict[str, str]:
    """Return the output lines of `project show` that describe the test data and the best model's score, by label."""
    project, index = found.project, found.project.champion_index
    if found.competition is None:
        champion = {"champion": f"submission {index}, score {format_score(project.champion_score)}"}
        if measure.data_cid is None or found.gate is not None:
            return champion
        return {"test data": "public rows: contributors can download them, and may overfit", **champion}
    score = measure.format_score(project.champion_score)
    rows = "a test set" if measure.test_rows is None else f"{measure.test_rows:,} rows"
    return {
        "competition": wrap(describe_phase(found.competition), indent=INDENT),
        "test data": f"{rows}, hidden until after the deadline",
        "champion": f"submission {index}, {score} on the test set"
        if index
        else f"the baseline, {score} on training rows",
        "note": wrap(OWNER_CAVEAT, indent=INDENT),
    }


def _describe_row(found: Listing) -> tuple[Any, ...]:
    project = found.project
    title = found.metadata.title if found.metadata else NO_VALUE
    shown = title if len(title) <= MAX_TITLE else title[: MAX_TITLE - 1] + "…"
    reward = found.format_amount(project.params.max_reward)
    score = format_score(project.champion_score)
    status = found.competition.phase if found.competition else project.status
    return found.project_id, shown, status.name, score, reward, project.submission_count - 1


def _describe_submission(entry: Entry) -> tuple[object, ...]:
    submission = entry.submission
    outcome = submission.outcome.name if submission.status is SubmissionStatus.FINAL else NO_VALUE
    if entry.index == BASELINE_INDEX:
        outcome = "baseline"
    scores = (submission.champion_score, submission.challenger_score, submission.gain_lower_bound)
    texts = map(format_score, scores) if submission.outcome in SCORED else (NO_VALUE,) * len(scores)
    return entry.index, submission.status.name, outcome, *texts
