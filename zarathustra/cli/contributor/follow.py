"""`zarathustra submission quote`, `show` and `watch`: the cost and progress of submissions."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import timedelta
from itertools import zip_longest
from typing import Final

import click

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.cli.context import (
    ID,
    INDEX,
    SECONDS,
    Account,
    Steps,
    build_missing_key_error,
    echo_command_result,
    echo_json,
    echo_rows,
    echo_table,
    format_time,
    json_option,
    network_option,
    optional_account_options,
    wrap,
)
from zarathustra.cli.contributor.notices import print_engine_warning
from zarathustra.cli.json_fields import add_amounts, describe_verdict
from zarathustra.cli.output import echo_warning
from zarathustra.cli.running import read
from zarathustra.cli.watching import follow
from zarathustra.core.competition import Phase, TaskKind
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.amounts import Token, format_cost, format_ether
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.offers import describe_wins_left
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.project import Project
from zarathustra.core.rewards import Ledger
from zarathustra.core.timeline import Step, count_attempts_from_one
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.cap_texts import describe_cap
from zarathustra.formats.gain_texts import COUNTED_GAIN, describe_next_step, format_proven_gain
from zarathustra.formats.measures import Measure
from zarathustra.sdk.competitions.entrant.entrant_warnings import fetch_weak_rules
from zarathustra.sdk.competitions.entrant.registration import describe_entry_cost
from zarathustra.sdk.competitions.prizes import fetch_prize_terms
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings
from zarathustra.sdk.projects.listing import describe_progress
from zarathustra.sdk.projects.quotes import EntryQuote, fetch_best_offer, quote_submission
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE, fetch_measure, is_in_competition
from zarathustra.sdk.projects.win_notes import Note, find_notes
from zarathustra.sdk.submissions.full_queue import is_queue_full
from zarathustra.sdk.submissions.progress import Progress, fetch_progress

SHOWN_HASH: Final = 8  # characters; --json prints the full hash
YEAR: Final = len("2026-")  # the year is cut off so that the table fits


@click.command()
@click.argument("project_id", type=ID)
@json_option
@optional_account_options
@network_option
def quote(network: Network, account: Account | None, project_id: int, as_json: bool) -> None:
    """Show what it costs to enter a project, and what you can win."""
    if read(network, lambda reader: is_in_competition(reader, ProjectId(project_id))):
        read(network, lambda reader: _echo_competition_quote(reader, ProjectId(project_id), as_json=as_json))
        return
    if account is None:
        raise build_missing_key_error()
    address = account.address

    async def fetch_quote(reader: Reader) -> tuple[EntryQuote, Project, Token, Measure]:
        await print_engine_warning(reader, ProjectId(project_id))
        project = await reader.market.fetch_project(ProjectId(project_id))
        found = await quote_submission(reader, address, ProjectId(project_id))
        measure = await fetch_measure(reader, ProjectId(project_id))
        offer = await fetch_best_offer(reader, ProjectId(project_id), measure)
        return replace(found, offer=offer), project, await reader.tokens.fetch(found.token), measure

    found, project, token, measure = read(network, fetch_quote)
    params = project.params
    ahead = project.submission_count - project.head
    terms = {"max_reward": params.max_reward, "fee": params.fee, "min_gain": params.min_gain, "ahead": ahead}
    offer = {"reward": found.offer.reward, "obstacle": found.offer.obstacle}
    wins_left = describe_wins_left(found.offer.winners_at_max_reward, found.offer.winners)
    won = f"up to {token.format(found.offer.reward)}; the project can pay {wins_left}"
    if measure.goal is not None:
        won = describe_next_step(measure, project.champion_score, params, token, Ledger.of(project))
    cap = describe_cap(params, token)
    findings = read(network, lambda reader: fetch_contributor_warnings(reader, ProjectId(project_id)))
    warnings = [finding.describe() for finding in findings]
    is_full = read(network, lambda reader: is_queue_full(reader, ProjectId(project_id)))
    kept = "the owner pays the fee" if params.owner_pays_misses else f"you pay {token.format(params.fee)}"
    is_sealed = read(network, lambda reader: reader.market.fetch_is_sealed(ProjectId(project_id)))
    refund = "refunded if your model wins or narrowly misses"
    failure = "a worse or invalid model loses the bond"
    if is_sealed:
        refund = f"refunded, minus at most the fee of {token.format(params.fee)}"
        failure = "your model stays secret"
        kept += ", unless your price causes the miss" if params.owner_pays_misses else ""
    rows = {
        "bond": f"{token.format(found.payment)}; {refund}",
        "after a miss": f"{kept}; {failure}",
        "gas": f"at most {format_cost(found.gas_cost)}",
        "reward": f"none: {found.offer.obstacle}" if found.offer.obstacle else won,
        **({"cap": cap} if cap else {}),
        "gain needed": format_signed_gain(measure, params.min_gain, project.champion_score),
        "queue": f"full, with {ahead} ahead; `submit --wait` waits for a free slot" if is_full else f"{ahead} ahead",
        "your balance": format_ether(found.balance),
        **({"warning": " ".join(warnings)} if warnings else {}),
    }
    document = {"project_id": project_id, "bond": found.payment, "gas_cost": found.gas_cost, **terms, **offer}
    document |= {"is_sealed": is_sealed}
    document |= {"warnings": warnings, "is_queue_full": is_full, "balance": found.balance, "token": found.token}
    echo_command_result(add_amounts(document), rows, as_json=as_json)


async def _echo_competition_quote(reader: Reader, project_id: ProjectId, *, as_json: bool) -> None:
    terms = await fetch_prize_terms(reader, project_id)
    weak_rules = [str(finding) for finding in await fetch_weak_rules(reader, project_id)]
    project, competition = terms.project, terms.competition
    rows = {
        "competition": describe_progress(await reader.market.fetch_project(project_id), competition),
        "registering": await describe_entry_cost(reader, project_id),
        "bond": f"{terms.token.format(project.bond)} per claim; lost if it is false or you miss your turn",
        "reward": terms.describe(),
    }
    if not project.max_reward:
        rows = {"competition": rows["competition"], terms.label: terms.describe()}
    if competition.phase is not Phase.REGISTRATION:
        rows.pop("registering", None)
    if competition.phase.is_over:
        rows.pop("bond", None)
    elif competition.is_by_invitation:
        rows["invitation"] = f"you need a join code, and {competition.slots} of your entries can count"
    if competition.details.guaranteed and not competition.phase.is_over:
        rows["cancelling"] = f"the host cannot cancel after {format_date(competition.details.cancel_until)}"
    numbers = {"bond": project.bond, "max_reward": project.max_reward, "min_gain": project.min_gain}
    document = {"project_id": project_id, **numbers, "competition": competition, "warnings": weak_rules}
    indent = max(map(len, rows)) + 2
    wrapped = {name: wrap(text, indent=indent) for name, text in rows.items()}
    echo_command_result(add_amounts(document), wrapped, as_json=as_json)
    for rule in weak_rules:
        echo_warning(rule)


@click.command()
@click.argument("project_id", type=ID)
@click.argument("index", type=INDEX)
@json_option
@network_option
def show(network: Network, project_id: int, index: int, as_json: bool) -> None:
    """Show a submission's status, its timeline, what its outcome means, and a winner's note."""
    place = ProjectId(project_id), SubmissionIndex(index)
    progress = read(network, lambda reader: fetch_progress(reader, *place))
    if as_json:
        _echo_progress_json(network, progress)
        return
    _echo_progress(progress, role=read(network, lambda reader: _fetch_role(reader, progress)))
    if progress.submission.outcome is not Outcome.NONE:
        click.echo()
        _echo_outcome(network, progress)
    if note := _find_note(network, progress):
        click.echo(f"\n{note.describe()}")


@click.command()
@click.argument("project_id", type=ID)
@click.argument("index", type=INDEX)
@click.option("--timeout", type=SECONDS, help="Give up after this many seconds, with exit status 4.")
@json_option
@network_option
def watch(network: Network, project_id: int, index: int, timeout: float | None, as_json: bool) -> None:
    """Print each stage of a submission until it is final."""
    place = ProjectId(project_id), SubmissionIndex(index)

    async def follow_until_final(reader: Reader) -> Progress:
        fetch = OncePerBlock(reader.rpc, lambda: fetch_progress(reader, *place))
        return await follow_progress(fetch, *place, seconds=timeout, as_json=as_json)

    progress = read(network, follow_until_final)
    if as_json:
        _echo_progress_json(network, progress)
    else:
        _echo_outcome(network, progress)


def _echo_outcome(network: Network, progress: Progress) -> None:
    measure = read(network, lambda reader: fetch_measure(reader, progress.project_id))
    print_outcome(Steps(as_json=False), progress, measure)


async def follow_progress(
    fetch: Callable[[], Awaitable[Progress]],
    project_id: ProjectId,
    index: SubmissionIndex,
    *,
    seconds: float | None,
    as_json: bool,
) -> Progress:
    """Print each stage until the submission is finished. Raises Retry(STILL_RUNNING) after `seconds`."""
    try:
        return await follow(
            fetch,
            describe=_describe_status,
            is_done=lambda progress: progress.is_finished,
            seconds=seconds,
            as_json=as_json,
        )
    except Retry as error:
        details = {**error.details, "project_id": project_id, "index": index}
        raise Retry(error.reason, error.message, **details) from error


def _describe_status(progress: Progress) -> str:
    return "won; waiting for the model's key" if progress.is_key_awaited else count_attempts_from_one(progress.status)


def print_outcome(steps: Steps, progress: Progress, measure: Measure = UNKNOWN_MEASURE) -> None:
    """Print a final submission's outcome, its scores if it has any, and what to do next."""
    final = progress.submission
    is_scored_baseline = progress.index == BASELINE_INDEX and final.outcome in SCORED
    steps.note(**_describe_result(progress, measure))
    cause = f": overtaken by submission {progress.overtaken_by}" if progress.overtaken else ""
    steps.add("outcome", final.outcome.name + cause, outcome=final.outcome)
    if is_scored_baseline:
        steps.add("baseline", measure.format_score(final.challenger_score))
    elif final.outcome in SCORED:
        steps.add("champion", measure.format_score(final.champion_score), champion_score=final.champion_score)
        steps.add("challenger", measure.format_score(final.challenger_score), challenger_score=final.challenger_score)
        bound_label = "proven gain" if measure.goal is None else COUNTED_GAIN
        label = "gain" if measure.is_plain_gain else bound_label
        gain = format_signed_gain(measure, final.gain_lower_bound, final.champion_score)
        steps.add(label, gain, gain_lower_bound=final.gain_lower_bound)
    if progress.reward:
        steps.add("reward", wrap(str(progress.reward), indent=16), reward=add_amounts(progress.reward))
    if progress.lost_bond:
        steps.add("bond lost", progress.lost_bond, lost_bond=progress.lost_bond)
    steps.add("this means", wrap(progress.explanation, indent=16), explanation=progress.explanation)


async def _fetch_role(reader: Reader, progress: Progress) -> str:
    """Return the word for a submission's author, which depends on the kind of project."""
    if progress.index == BASELINE_INDEX:
        return "host" if await is_in_competition(reader, progress.project_id) else "owner"
    return "entrant" if progress.is_claim or progress.kind is TaskKind.CHECK else "contributor"


def _echo_progress_json(network: Network, progress: Progress) -> None:
    measure = read(network, lambda reader: fetch_measure(reader, progress.project_id))
    texts = {"status": progress.status, "explanation": progress.explanation, "note": _find_note(network, progress)}
    echo_json(add_amounts({**vars(progress), **texts}) | _describe_result(progress, measure))


def _describe_result(progress: Progress, measure: Measure) -> dict[str, object]:
    reward = progress.reward
    amount = str(reward.amount) if reward and reward.status != "returned" else None
    lost = None if progress.lost_bond_wei is None else str(progress.lost_bond_wei)
    price = None if progress.price is None else str(progress.price)
    amounts = {"reward_wei": amount, "lost_bond_wei": lost, "price_wei": price}
    amounts["worth_wei"] = None if progress.worth_wei is None else str(progress.worth_wei)
    return {**describe_verdict(progress.submission, measure), **amounts}


def _find_note(network: Network, progress: Progress) -> Note | None:
    if progress.submission.outcome is not Outcome.IMPROVED or progress.is_claim:
        return None
    notes = read(network, lambda reader: find_notes(reader, progress.project_id, progress.index))
    return notes[0] if notes else None


def _echo_progress(progress: Progress, *, role: str) -> None:
    submission, is_check = progress.submission, progress.kind is TaskKind.CHECK
    rows = {
        "submission": f"{progress.index} of project {progress.project_id}",
        role: "none: this is the check of the test set" if is_check else format_data(submission.contributor),
        "status": _describe_status(progress),
        "file": submission.parameters_cid or ("hidden until the reveal" if progress.price is None else "sealed"),
    }
    echo_rows({**rows, "report": progress.report_cid} if progress.report_cid else rows)
    click.echo()
    names = ("UTC", "took", "by", "sent in", "stage")
    followed = zip_longest(progress.steps, progress.steps[1:])
    echo_table(names, [_describe_step(step, after) for step, after in followed])


def _describe_step(step: Step, after: Step | None) -> tuple[str, str, str, str, str]:
    """Return a timeline row. Its duration is the time until the next step, if both times are known."""
    took = ""
    if after is not None and after.since_ms is not None and step.since_ms is not None:
        took = str(timedelta(seconds=(after.since_ms - step.since_ms) // 1_000))
    actor, transaction = (format_data(one)[:SHOWN_HASH] if one else "" for one in (step.actor, step.transaction_hash))
    return format_time(step.since_ms)[YEAR:], took, actor, transaction, count_attempts_from_one(step.text)


def format_signed_gain(measure: Measure, gain: int, champion_score: int = 0) -> str:
    return ("+" if gain > 0 else "") + format_proven_gain(measure, gain, champion_score)
