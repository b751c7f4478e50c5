"""The `zarathustra project` command group, with `show`, `list` and `watch`."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import click

from zarathustra.chain.block_time import describe_block, fetch_block_seconds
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
from zarathustra.cli.first_steps import FirstStepsGroup
from zarathustra.cli.json_fields import add_amounts, describe_metric
from zarathustra.cli.lazy import LazyCommands
from zarathustra.cli.output import WIDTH, echo_warning
from zarathustra.cli.running import read
from zarathustra.cli.watching import follow
from zarathustra.core.competition import Claim, Competition, Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.findings import Finding
from zarathustra.core.formatting.dates import format_blocks, format_date
from zarathustra.core.offers import describe_wins_left, select_newest_successor
from zarathustra.core.outcomes import SCORED
from zarathustra.core.project import Project, ProjectStatus, SubmissionStatus
from zarathustra.core.rewards import Ledger
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import FORUM_LINK
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.projects.listing import (
    Entry,
    Listing,
    describe_progress,
    fetch_listing,
    fetch_market_warnings,
    list_projects,
    name_phase,
    name_state,
)
from zarathustra.sdk.projects.winners import find_winner

if TYPE_CHECKING:
    from zarathustra.formats.measures import Measure
    from zarathustra.sdk.projects.availability import Availability

NO_VALUE: Final = "-"
OWNER_COMMAND: Final = "owner can run"
MIN_TITLE: Final = 16  # characters; longer titles are cut so that the table fits the terminal


@click.group(
    cls=FirstStepsGroup,
    commands=LazyCommands(
        {
            "init": "zarathustra.cli.owner.init:init",
            "check": "zarathustra.cli.owner.check:check",
            "publish": "zarathustra.cli.owner.publish:publish",
            "invite": "zarathustra.cli.owner.invite:invite",
            "grades": "zarathustra.cli.owner.invite:grades",
            "extend": "zarathustra.cli.owner.deadline:extend",
            "pay-relayers": "zarathustra.cli.owner.relayers:pay",
            "release-test-set": "zarathustra.cli.owner.release:release",
            "leave-test-set": "zarathustra.cli.owner.release:leave",
            "notify": "zarathustra.cli.contributor.free_entry:notify_command",
            "leaderboard": "zarathustra.cli.reader.leaderboard:leaderboard",
            "start-leaderboard": "zarathustra.cli.owner.leaderboard:start",
            "predict": "zarathustra.cli.owner.predict:predict",
            "export": "zarathustra.cli.owner.predict:export",
            "gate": "zarathustra.cli.owner.entries:gate",
            "sponsor": "zarathustra.cli.owner.entries:sponsor",
            "set-metadata": "zarathustra.cli.owner.about:set_metadata",
            "announce": "zarathustra.cli.owner.about:announce",
            "set-forum": "zarathustra.cli.owner.about:set_forum",
            "updates": "zarathustra.cli.reader.updates:updates",
            "top-up": "zarathustra.cli.owner.escrow:top_up",
            "close": "zarathustra.cli.owner.escrow:close",
            "withdraw": "zarathustra.cli.owner.escrow:withdraw",
            "pull": "zarathustra.cli.contributor.pull:pull",
        }
    ),
)
def project() -> None:
    """Create, publish, download and manage projects and competitions."""


@project.command()
@click.argument("project_id", type=ID)
@json_option
@network_option
def show(network: Network, project_id: int, as_json: bool) -> None:
    """Show a project's description, terms, champion and latest submissions."""
    from zarathustra.sdk.competitions.entrant.entrant_warnings import fetch_weak_rules
    from zarathustra.sdk.competitions.luck import describe_luck
    from zarathustra.sdk.competitions.score_values import add_values
    from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings, fetch_owner_warnings
    from zarathustra.sdk.projects.champions import review_champions
    from zarathustra.sdk.projects.engines import fetch_engine_warning
    from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE, fetch_measure  # loads numpy

    async def fetch_project_details(reader: Reader) -> tuple[Listing, "Measure", list[Claim], str, list[str]]:
        project = ProjectId(project_id)
        listing, claims = await fetch_listing(reader, project), await reader.holdout.fetch_claims(project)
        measure = await fetch_measure(reader, project)
        warnings = [await fetch_engine_warning(reader, project)]
        if measure is UNKNOWN_MEASURE:
            warnings.append("The project's files are unavailable, so its metric is unknown, and scores have no unit.")
        if listing.competition and listing.competition.phase is Phase.REGISTRATION:
            warnings += map(str, await fetch_weak_rules(reader, project))
        if not listing.competition and measure is not UNKNOWN_MEASURE:
            findings = await fetch_owner_warnings(reader, project) + await fetch_contributor_warnings(reader, project)
            warnings += map(Finding.describe, findings)
        return listing, measure, claims, await describe_luck(reader, project, measure), warnings

    found, measure, claims, luck, warnings = read(network, fetch_project_details)
    review = read(network, lambda reader: review_champions(reader, found.project_id))
    for warning in filter(None, [*warnings, review.warning]):
        echo_warning(warning)
    if as_json:
        document = read(network, lambda reader: _fetch_document(reader, found))
        champions = {"earlier_champions": review.earlier, "fallback_champion": review.fallback}
        echo_json(add_amounts(add_values({**document, **champions, "claims": claims, "luck": luck or None}, measure)))
    elif found.competition:
        _show_competition(network, found, found.competition, measure, claims, luck)
    else:
        periods = read(network, lambda reader: _describe_periods(reader, found))
        details = read(network, lambda reader: _describe_continuous(reader, found, measure))
        if review.earlier:
            details["past champions"] = ", ".join(
                f"{champion.index} (averages {measure.format_value(champion.average(measure))})"
                for champion in review.earlier
            )
        _echo_project(found, details | periods)
        click.echo()
        names = ("#", "status", "outcome", "champion", "challenger", "counted gain")
        echo_table(names, [_describe_submission(one, measure) for one in found.submissions])


async def _fetch_availability(
    reader: Reader, project_id: ProjectId, measure: "Measure", newest: ProjectId | None = None
) -> "Availability":
    from zarathustra.sdk.projects.availability import fetch_availability  # loads numpy

    return await fetch_availability(reader, project_id, measure, newest=newest)


async def _fetch_document(reader: Reader, found: Listing, newest: ProjectId | None = None) -> dict[str, object]:
    from zarathustra.sdk.competitions.score_values import to_value
    from zarathustra.sdk.projects.quotes import estimate_remaining_reward
    from zarathustra.sdk.projects.scoring import fetch_measure  # loads numpy

    measure = await fetch_measure(reader, found.project_id)
    document = vars(found) | describe_metric(measure)
    if found.competition:
        prize = 0 if found.competition.phase.is_over else found.project.params.max_reward
        winner = await find_winner(reader, found.project_id, found.competition)
        return {
            **document,
            "state": name_state(found.project, found.competition),
            "next_reward_wei": str(prize),
            "remaining_reward_wei": str(prize),
            "winner": winner and winner.author,
            "prize_paid_wei": str(winner.reward if winner else 0),
        }
    availability = await _fetch_availability(reader, found.project_id, measure, newest)
    return {
        **document,
        **availability.to_dict(),
        "champion_value": to_value(measure, _get_champion_score(found.project)),
        "next_reward_wei": str(availability.offer.reward),
        "remaining_reward_wei": str(estimate_remaining_reward(found.project, availability.offer, measure)),
    }


def _show_competition(
    network: Network, found: Listing, competition: Competition, measure: "Measure", claims: list[Claim], luck: str
) -> None:
    from zarathustra.cli.owner.competition_view import describe_competition, list_claims, list_submissions
    from zarathustra.sdk.competitions.host.extending import describe_last_moment

    winner = read(network, lambda reader: find_winner(reader, found.project_id, competition))
    rows = describe_competition(found, competition, measure, luck, paid=winner)
    if competition.phase is Phase.REGISTRATION and network.relayers and get_ruleset(competition).allows_relayers:
        closing = asyncio.run(describe_last_moment(network, competition))
        rows = {"competition": rows["competition"], "entries close": closing} | rows
    _echo_project(found, rows)
    for names, table in (list_claims(claims, measure), list_submissions(found, measure)):
        if table:
            click.echo()
            echo_table(names, table)


@project.command("list")
@click.option("--limit", type=StrictIntRange(1, 1_000), default=20, show_default=True, help="How many to list.")
@json_option
@network_option
def list_command(network: Network, limit: int, as_json: bool) -> None:
    """List the latest projects."""

    async def fetch_all(reader: Reader, fetch: Callable[[Reader, Listing, ProjectId], Awaitable[Any]]) -> list[Any]:
        listed = await list_projects(reader, limit=limit)
        for warning in await fetch_market_warnings(reader):
            echo_warning(warning)
        return await asyncio.gather(*(fetch(reader, found, _select_newest(found, listed)) for found in listed))

    if as_json:
        echo_json(add_amounts(read(network, partial(fetch_all, fetch=_fetch_document))))
        return
    noted_rows = read(network, partial(fetch_all, fetch=_fetch_row))
    names, rows = ("id", "title", "status", "champion", "reward up to", "entries"), [row for row, _ in noted_rows]
    widths = [max(len(str(value)) for value in column) + 2 for column in zip(names, *rows, strict=True)]
    room = max(MIN_TITLE, WIDTH - sum(widths) + widths[1])
    echo_table(
        names, [(one, title if len(title) <= room else f"{title[: room - 1]}…", *rest) for one, title, *rest in rows]
    )
    if notes := [wrap(f"project {row[0]}: {note}", indent=0) for row, note in noted_rows if note]:
        click.echo("\n" + "\n".join(notes))


def _select_newest(found: Listing, listed: Sequence[Listing]) -> ProjectId:
    """Return a project's newest successor, or else the project. The list has all projects that are newer."""
    owned = [other for other in listed if other.project.owner == found.project.owner]
    links: dict[int, int | None] = {other.project_id: other.metadata.predecessor for other in owned if other.metadata}
    return ProjectId(select_newest_successor(found.project_id, links))


@project.command()
@click.argument("project_id", type=ID)
@click.option("--until-open", is_flag=True, help="Stop once the project accepts submissions, or never will.")
@click.option("--timeout", type=SECONDS, help="Give up after this many seconds, with exit status 4.")
@json_option
@network_option
def watch(network: Network, project_id: int, until_open: bool, timeout: float | None, as_json: bool) -> None:
    """Print each change to a project until it is closed or its competition is over."""
    from zarathustra.formats.measures import OWN_CODE  # loads numpy
    from zarathustra.sdk.projects.cap_warnings import fetch_owner_warnings
    from zarathustra.sdk.projects.lineage import find_newest_successor
    from zarathustra.sdk.projects.scoring import fetch_measure  # loads numpy

    ends = {ProjectStatus.CLOSED, ProjectStatus.CANCELLED, ProjectStatus.SUSPENDED}
    ends |= {ProjectStatus.OPEN} if until_open else set()

    async def follow_project(reader: Reader) -> tuple[Project, Competition, "Availability | None"]:
        async def fetch_state() -> tuple[Project, Competition, "Availability | None"]:
            number = ProjectId(project_id)
            found, competition = (
                await reader.market.fetch_project(number),
                await reader.holdout.fetch_competition(number),
            )
            return (
                found,
                competition,
                None if competition.deadline else await _fetch_availability(reader, number, measure, newest),
            )

        measure = await fetch_measure(reader, ProjectId(project_id))
        newest = await find_newest_successor(reader, ProjectId(project_id)) if measure.kind == OWN_CODE else None
        return await follow(
            OncePerBlock(reader.rpc, fetch_state),
            describe=lambda found: _describe_change(*found, measure),
            is_done=lambda found: found[0].status in ends or found[1].phase.is_over,
            seconds=timeout,
            as_json=as_json,
        )

    found, competition, availability = read(network, follow_project)
    if availability is not None:
        for finding in read(network, partial(fetch_owner_warnings, project_id=ProjectId(project_id))):
            echo_warning(finding.describe())
    if competition.phase is Phase.WON:
        ending = read(network, lambda reader: _describe_win(reader, ProjectId(project_id), competition))
        click.echo(wrap(ending, indent=0), err=as_json)
    if as_json:
        document = {"project_id": project_id, "status": found.status, "champion_index": found.champion_index}
        echo_json(document | (availability.to_dict() if availability else {"state": name_state(found, competition)}))


async def _describe_win(reader: Reader, project_id: ProjectId, competition: Competition) -> str:
    from zarathustra.sdk.competitions.luck import describe_luck
    from zarathustra.sdk.projects.scoring import fetch_measure  # loads numpy

    luck = await describe_luck(reader, project_id, await fetch_measure(reader, project_id))
    return f"The prize is {await find_winner(reader, project_id, competition)}. {luck}"


def _describe_change(
    found: Project, competition: Competition, availability: "Availability | None", measure: "Measure"
) -> str:
    if availability is None:
        claims = f", {competition.claims} claims" if found.params.max_reward else ""
        return f"{name_state(found, competition)}, {describe_progress(found, competition)}{claims}"
    champion = f"champion {found.champion_index} with {_format_champion(found, measure)}"
    lines = [f"{availability.state}, {champion}, {found.submission_count - 1} submissions"]
    if availability.note and found.status is not ProjectStatus.BASELINE:
        lines.append(availability.note)
    if availability.successor:
        lines.append(f"continued in project {availability.successor}")
    if availability.command:
        lines.append(f"the owner can continue with `{availability.command}`")
    return "\n  ".join(lines)


def _echo_project(found: Listing, details: Mapping[str, object]) -> None:
    rows = _describe(found, details)
    indent = max(map(len, rows)) + 2
    echo_rows(
        rows | {label: wrap(str(value), indent=indent) for label, value in rows.items() if label != OWNER_COMMAND}
    )


def _describe(found: Listing, details: Mapping[str, object]) -> dict[str, object]:
    project, params = found.project, found.project.params
    about = {}
    if found.metadata:
        about = {"title": found.metadata.title, "about": found.metadata.description}
    rows: dict[str, object] = {"project": found.project_id, **about, **_describe_updates(found)}
    rows |= {"status": project.status.name, **details}
    if found.competition and not params.max_reward:
        return rows
    return {
        **rows,
        "pool left": found.format_amount(project.remainder),
        "budget left": found.format_amount(project.budget_free),
        "bond / fee": f"{found.format_amount(params.bond)} / {found.format_amount(params.fee)}",
        "architecture": params.architecture_cid,
        "evaluator": params.evaluator_cid,
        "baseline file": params.parameters_cid,
    }


def _describe_updates(found: Listing) -> dict[str, str]:
    links = (found.metadata and found.metadata.links) or {}
    rows = {"forum": links.get(FORUM_LINK, ""), "announcement": found.announcement}
    if found.updated_at is not None:
        hint = f"`project updates {found.project_id}` lists the announcements and edits"
        rows["updated"] = f"{format_date(found.updated_at)}; {hint}"
    return {label: text for label, text in rows.items() if text}


async def _describe_continuous(reader: Reader, found: Listing, measure: "Measure") -> dict[str, str]:
    project, params = found.project, found.project.params
    availability = await _fetch_availability(reader, found.project_id, measure)
    offer = availability.offer
    reward = f"up to {found.format_amount(offer.reward)} ({params.reward_rule.name})"
    is_public = measure.data_cid is not None and found.gate is None
    return {
        "status": f"{availability.state}: {availability.note}" if availability.note else availability.state,
        **({"continued in": f"project {availability.successor}"} if availability.successor else {}),
        **({OWNER_COMMAND: availability.command} if availability.command else {}),
        **({"test data": _describe_public_data(measure)} if is_public else {}),
        "champion": f"submission {project.champion_index}, {_format_champion(project, measure)}",
        "reward": f"none now: {offer.obstacle}" if offer.obstacle else reward,
        **_describe_goal(found, measure, can_pay=not offer.obstacle),
        **({"enough for": describe_wins_left(offer.winners_at_max_reward, offer.winners)} if offer.winners else {}),
        "gain needed": measure.format_gain(params.min_gain, _get_champion_score(project)),
        "rounds": str(params.rounds),
    }


def _describe_public_data(measure: "Measure") -> str:
    from zarathustra.formats.measures import OWN_CODE, describe_test_data  # loads numpy

    if measure.kind == OWN_CODE:
        return describe_test_data(measure)
    return "public rows: contributors can download them, and may overfit"


def _describe_goal(found: Listing, measure: "Measure", *, can_pay: bool) -> dict[str, str]:
    from zarathustra.formats.cap_texts import describe_cap
    from zarathustra.formats.gain_texts import describe_cumulative_pay, describe_next_step  # loads numpy

    if measure.goal is None:
        return {}
    project = found.project
    step = describe_next_step(measure, project.champion_score, project.params, found.token, Ledger.of(project))
    rows = {
        "next step": step if can_pay else "",
        "pay": describe_cumulative_pay(measure, project.params, Ledger.of(project)),
        "cap": describe_cap(project.params, found.token),
        "goal": measure.format_goal(),
    }
    return {label: text for label, text in rows.items() if text}


def _format_champion(project: Project, measure: "Measure") -> str:
    score = _get_champion_score(project)
    return "no score" if score is None else measure.format_score(score)


def _get_champion_score(project: Project) -> int | None:
    """Return the champion's score. Without a verdict on the baseline it is 0, which would look like a perfect loss."""
    is_scored = project.status not in (ProjectStatus.BASELINE, ProjectStatus.CANCELLED)
    return project.champion_score if is_scored else None


async def _describe_periods(reader: Reader, found: Listing) -> dict[str, str]:
    params, block_seconds = found.project.params, await fetch_block_seconds(reader.rpc)
    rows = {
        "open until block": await describe_block(reader.rpc, found.project.open_until),
        "time to reveal": format_blocks(params.reveal_blocks, block_seconds),
        "dispute period": format_blocks(params.dispute_blocks, block_seconds) if params.dispute_blocks else "none",
    }
    if await reader.market.fetch_is_sealed(found.project_id):
        rows["models"] = "sealed: only operators can read a submission until it has won"
    if gate := found.gate:
        rows["gate"] = f"{format_address(gate.gate)}, until block {await describe_block(reader.rpc, gate.until)}"
    return rows


async def _fetch_row(reader: Reader, found: Listing, newest: ProjectId) -> tuple[tuple[Any, ...], str]:
    """Return a project's row in the list, and a note for below the table."""
    from zarathustra.sdk.projects.scoring import fetch_measure  # loads numpy

    project, measure = found.project, await fetch_measure(reader, found.project_id)
    title = found.metadata.title if found.metadata else NO_VALUE
    status, score, reward = project.status.name, _format_champion(project, measure), project.params.max_reward
    note = ""
    if found.competition:
        from zarathustra.cli.owner.competition_view import format_best_score

        status, score = name_phase(project, found.competition), format_best_score(found, measure)
        if winner := await find_winner(reader, found.project_id, found.competition):
            note = str(winner)
    elif project.status is not ProjectStatus.BASELINE:
        availability = await _fetch_availability(reader, found.project_id, measure, newest)
        status, reward = availability.state, availability.offer.reward
        note = "" if project.status in (ProjectStatus.CLOSED, ProjectStatus.CANCELLED) else availability.note
    entries = "?" if found.competition and found.registered is None else found.entries
    is_over = found.competition is not None and found.competition.phase.is_over
    return (found.project_id, title, status, score, NO_VALUE if is_over else found.format_amount(reward), entries), note


def _describe_submission(entry: Entry, measure: "Measure") -> tuple[object, ...]:
    from zarathustra.formats.gain_texts import format_proven_gain  # loads numpy

    submission = entry.submission
    outcome = submission.outcome.name if submission.status is SubmissionStatus.FINAL else NO_VALUE
    if entry.index == BASELINE_INDEX:
        outcome = "baseline"
    scores = map(measure.format_value, (submission.champion_score, submission.challenger_score))
    gain = format_proven_gain(measure, submission.gain_lower_bound, submission.champion_score)
    texts = (*scores, gain) if submission.outcome in SCORED else (NO_VALUE,) * 3
    return entry.index, submission.status.name, outcome, *texts
