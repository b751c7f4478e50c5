"""`zarathustra project check`: everything that can be known about a project before it is paid for."""

import asyncio
import shlex
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass
from itertools import count
from pathlib import Path
from typing import Final

import click

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, fetch_block_seconds
from zarathustra.cli.context import FILE, FOLDER, HASH, echo_json, echo_rows, json_option, optional_network_option, wrap
from zarathustra.cli.output import show_progress, showing_progress
from zarathustra.cli.running import read
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.texts.amounts import format_payment, format_score
from zarathustra.core.texts.dates import format_date
from zarathustra.core.types import ZERO_ADDRESS, Micro, Seed
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.model_file import read_graph
from zarathustra.formats.open_architecture import OpenArchitecture, is_open_architecture, parse_any_architecture
from zarathustra.formats.versions import EVALUATOR_3, find_level
from zarathustra.kit.measures import ONE, Ceilings, Measure
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.client import Reader
from zarathustra.sdk.network import Network
from zarathustra.sdk.owning.competition import validate_competition
from zarathustra.sdk.owning.owner import validate_engine, warn_of_engine
from zarathustra.sdk.owning.publishing import LocalProject, fit_to_network, load_project
from zarathustra.sdk.project.definition import Terms
from zarathustra.sdk.project.initial import choose_fee
from zarathustra.sdk.quotes import compute_reward
from zarathustra.sdk.trying.advice import Advice
from zarathustra.sdk.trying.preflight import (
    CANNOT_SCORE,
    CompetitionPreflight,
    OpenScorer,
    Preflight,
    Score,
    open_jailed,
    try_competition,
    try_evaluator,
)
from zarathustra.sdk.trying.ranking import Reversal, find_reversal
from zarathustra.sdk.trying.recall import Recall, measure_recall, validate_recall

ON_CHAIN: Final = "the minimum fee, the token, and the limits on attempt_blocks and dispute_blocks"

test_set_option = click.option(
    "--test-set", type=FILE, help="The hidden test set. By default FOLDER.test-set.safetensors, next to FOLDER."
)


@dataclass(frozen=True)
class Findings:
    """The results of scoring. `tried` is a reason if this machine cannot score the project's models."""

    tried: Preflight | CompetitionPreflight | Reason
    block_seconds: float
    recall: Recall | None = None
    reversal: Reversal | None = None


@click.command()
@click.argument("folder", type=FOLDER)
@click.option("--seed", type=HASH, help="Try this seed first, to reproduce a failure that named it.")
@test_set_option
@json_option
@optional_network_option
def check(network: Network | None, folder: Path, seed: bytes | None, test_set: Path | None, as_json: bool) -> None:
    """Check the project in FOLDER as operators and contracts will, and score its baseline. Nothing is uploaded.

    Without a network, it checks everything that does not need one and lists the rest.
    """
    with showing_progress("reading the project"):
        project = load_project(folder, test_set)
    not_checked, block_seconds = _check_network(network, project)
    findings = _examine(project, None if seed is None else Seed(seed), block_seconds)
    if as_json:
        echo_json(_to_document(project, findings, not_checked))
        return
    arguments = [str(folder), *(("--test-set", str(test_set)) if test_set else ())]
    rows = {**_describe(project, findings), **({"not checked": not_checked} if not_checked else {})}
    indent = max(map(len, rows)) + 2
    wrapped = {name: wrap(text, indent=indent) for name, text in rows.items()}
    echo_rows({**wrapped, "then run": f"zarathustra project publish {shlex.join(arguments)}"})


def _check_network(network: Network | None, project: LocalProject) -> tuple[str, float]:
    """Check the project against the network. Return what could not be checked and why, and the block time."""

    async def validate(reader: Reader) -> float:
        await validate_competition(reader, project.artefacts, project.terms)
        await fit_to_network(reader, project)
        return await fetch_block_seconds(reader.rpc)

    if network is None:
        support = "the engine and hidden test sets" if project.test_set else "the engine"
        not_checked = f"the operators' support for {support}, {ON_CHAIN}: no network is configured"
    else:
        validate_engine(project.artefacts, project.terms, network)
        try:
            with showing_progress("asking the network for its limits"):
                return "", read(network, validate)
        except Retry as error:
            not_checked = f"{ON_CHAIN}: the node did not answer ({error.reason.code})"
    if 0 < project.terms.deadline <= time.time():
        raise Invalid(Reason.BAD_TERMS, f"deadline: {format_date(project.terms.deadline)} has already passed")
    return not_checked, ETHEREUM_BLOCK_SECONDS


def _examine(project: LocalProject, seed: Seed | None, block_seconds: float) -> Findings:
    artefacts, terms = project.artefacts, project.terms
    if project.test_set:
        with showing_progress("scoring the baseline on the hidden test set, locally"):
            trying = try_competition(artefacts, terms, project.test_set, block_seconds=block_seconds)
            return Findings(asyncio.run(trying), block_seconds)
    tried = _try_evaluator(project, seed, block_seconds)
    with showing_progress("checking for memorization"):
        recall = measure_recall(artefacts, rounds=terms.rounds)
        if recall is not None:
            validate_recall(recall)
        return Findings(tried, block_seconds, recall, find_reversal(artefacts, rounds=terms.rounds))


def _try_evaluator(project: LocalProject, seed: Seed | None, block_seconds: float) -> Preflight | Reason:
    """Try the evaluator, or return what this machine lacks for that. The other checks do not need it."""
    artefacts, terms, scorer = project.artefacts, project.terms, show_models(open_jailed)
    try:
        return asyncio.run(try_evaluator(artefacts, terms, scorer, seed=seed, block_seconds=block_seconds))
    except ZarathustraError as error:
        if error.reason not in CANNOT_SCORE:
            raise
        return error.reason


def show_models(open_scorer: OpenScorer) -> OpenScorer:
    """Show on a terminal how many models have been scored: there are a dozen, and a large one takes minutes."""
    numbers, started = count(1), time.monotonic()

    @asynccontextmanager
    async def open_shown() -> AsyncIterator[Score]:
        async with open_scorer() as score:

            async def score_shown(job: ScoringJob) -> ModelRun:
                show_progress(f"trying model {next(numbers)}  {time.monotonic() - started:.0f} s")
                return await score(job)

            try:
                yield score_shown
            finally:
                show_progress("")

    return open_shown


def _to_document(project: LocalProject, findings: Findings, not_checked: str) -> dict[str, object]:
    architecture, terms, tried = parse_any_architecture(project.artefacts.architecture), project.terms, findings.tried
    ceilings = None
    if isinstance(architecture, OpenArchitecture):
        ceilings = {"max_bytes": architecture.max_bytes, "max_work": architecture.max_work}
        architecture = read_graph(architecture, project.artefacts.parameters)
    return {
        "accepted": True,
        "parameters": architecture.parameters,
        "flops_per_sample": architecture.flops,
        "ceilings": ceilings,
        "rounds": terms.rounds,
        "pool": terms.pool,
        "budget": terms.budget,
        "deadline": terms.deadline or None,
        "level": float(find_level(project.artefacts.evaluator) or 0) or None,
        "measure": asdict(project.measure),
        "test_data": project.test_data,
        "tried": asdict(tried) if isinstance(tried, Preflight) else None,
        "baseline": asdict(tried) if isinstance(tried, CompetitionPreflight) else None,
        "recall": findings.recall and asdict(findings.recall),
        "reversal": findings.reversal and asdict(findings.reversal),
        "engine_warning": warn_of_engine(project.artefacts) or None,
        "not_checked": not_checked or None,
    }


def _describe(project: LocalProject, findings: Findings) -> dict[str, str]:
    terms, tried = project.terms, findings.tried
    rows = {
        **_describe_artefacts(project),
        "test data": project.test_data,
        **_describe_scoring(project, tried, findings.block_seconds),
        **_describe_public_rows(findings),
    }
    if warning := warn_of_engine(project.artefacts):
        rows["engine"] = warning
    if project.test_set:
        rows |= {"rewards": describe_rewards(terms, project.measure), "deadline": format_date(terms.deadline)}
    else:
        rows["rewards"] = describe_rewards(terms, project.measure) + _warn_of_splitting(project, tried)
        rows["level"] = _describe_level(project)
        rows["uploads"] = parse_metadata(project.artefacts.metadata).drop_box or "none; contributors need an IPFS node"
    return rows | {
        "terms": "accepted",
        "pool": f"{format_payment(terms.token, terms.pool)}: pays rewards",
        "budget": f"{format_payment(terms.token, terms.budget)}: pays {terms.budget // terms.fee} evaluations",
        "fee": _describe_fee(project, tried),
    }


def _describe_artefacts(project: LocalProject) -> dict[str, str]:
    architecture, model = parse_any_architecture(project.artefacts.architecture), project.artefacts.parameters
    if not isinstance(architecture, OpenArchitecture):
        return {
            "artefacts": f"accepted; {architecture.parameters:,} parameters, {architecture.flops:,} FLOPs per sample"
        }
    work = architecture.compute_sample_work(read_graph(architecture, model))
    return {
        "artefacts": f"accepted; the baseline has {len(model):,} bytes, and needs {work:,} work per sample",
        "models": Ceilings(architecture.max_bytes, architecture.max_work).describe(),
    }


def _describe_fee(project: LocalProject, tried: Preflight | CompetitionPreflight | Reason) -> str:
    terms, architecture = project.terms, project.artefacts.architecture
    text = f"{format_payment(terms.token, terms.fee)} per evaluation"
    if isinstance(tried, Reason):
        return text
    if not is_open_architecture(architecture):
        return f"{text}, which takes each operator {2 * tried.seconds:.1f} s on a similar CPU"
    usual = choose_fee(architecture, samples=project.measure.samples, rounds=terms.rounds)
    is_low = terms.token == ZERO_ADDRESS and terms.fee < usual
    advice = f". With this max_work, the default is {format_payment(terms.token, usual)}" if is_low else ""
    return f"{text}, which takes each operator up to {2 * tried.seconds:.1f} s{advice}"


def _describe_scoring(
    project: LocalProject, tried: Preflight | CompetitionPreflight | Reason, block_seconds: float
) -> dict[str, str]:
    if isinstance(tried, Reason):
        return {"evaluator": f"accepted, not tried: {tried.long}"}
    if isinstance(tried, CompetitionPreflight):
        test, training = map(project.measure.format_score, (tried.test_score, tried.training_score))
        rows = {"baseline": f"{test} on the hidden test set. The chain will show {training}, on training rows"}
    else:
        rows = _describe_preflight(tried)
    blocks = (
        f"{tried.needed_blocks} blocks of {block_seconds:.3g} s, and attempt_blocks is {project.terms.attempt_blocks}"
    )
    model = "for a model at the ceiling" if is_open_architecture(project.artefacts.architecture) else "per model here"
    return {**rows, "time": f"{tried.seconds:.1f} s {model}; an attempt needs {blocks}"}


def _describe_level(project: LocalProject) -> str:
    if level := find_level(project.artefacts.evaluator):
        return f"{level:g}: each entry that is no better has at most this chance to win"
    return f"stricter after each entry, so even junk raises the bar for later ones. {EVALUATOR_3} keeps it constant"


def _warn_of_splitting(project: LocalProject, tried: Preflight | CompetitionPreflight | Reason) -> str:
    """Return a warning if one improvement can earn the largest reward twice, when it is submitted in steps."""
    terms, best = project.terms, project.measure.best
    if terms.gate != ZERO_ADDRESS:  # which allows no other rule
        return ""
    headroom = best - tried.highest_score if best is not None and isinstance(tried, Preflight) else 0
    if terms.reward_rule is RewardRule.FIXED:
        return '. Contributors earn more by submitting a gain in small steps: prefer reward_rule = "linear"'
    is_steep = terms.reward_rate * headroom >= 2 * terms.max_reward
    return ". A larger gain earns more in several steps: lower reward_rate, or raise max_reward" if is_steep else ""


def describe_rewards(terms: Terms, measure: Measure) -> str:
    """Say what the smallest and the best-paid gain earn."""
    least = f"a proven gain of {measure.format_gain(terms.min_gain)} in {measure.name}"
    reward = compute_reward(terms, terms.min_gain)
    if terms.reward_rule is RewardRule.FIXED or reward == terms.max_reward:
        return f"{least} or more earns {format_payment(terms.token, reward)}"
    enough = measure.format_gain(Micro(-(-terms.max_reward // terms.reward_rate)))
    most = format_payment(terms.token, terms.max_reward)
    return f"{least} earns {format_payment(terms.token, reward)}, rising linearly to {most} at {enough}"


def _describe_preflight(tried: Preflight) -> dict[str, str]:
    scores = f"{format_score(tried.lowest_score)} to {format_score(tried.highest_score)}"
    untrained = [
        f"{name} {'has no score' if score is None else format_score(score)}" for name, score in tried.untrained.items()
    ]
    rows = {
        "evaluator": f"deterministic; the baseline scores {scores} over {tried.drawings} seeds"
        if tried.drawings > 1
        else f"the baseline scores {format_score(tried.lowest_score)}; it is slow, so only one seed was tried",
        "untrained": ", ".join(untrained),
    }
    if tried.paid_for_nothing:
        rows["careful"] = f"untrained models ({', '.join(tried.paid_for_nothing)}) would win: train the baseline first"
    return rows | _describe_advice(tried.advice)


def _describe_advice(advice: Advice) -> dict[str, str]:
    found = "no gain" if advice.found_gain is None else f"a gain of {format_score(advice.found_gain)}"
    fitting = [
        "" if advice.min_gain is None else f"min_gain {advice.min_gain / ONE:g}",
        "" if advice.rounds is None else f"{advice.rounds} rounds of {advice.samples} samples",
    ]
    loss_range = "" if advice.loss_range is None else f"; loss_range {advice.loss_range:g} covers the losses"
    return {
        "detects": f"{found} in 9 of 10 tasks, with your terms; the rounds' skew is {advice.skew:+.1f} (normal: 0)",
        "suggested": (" or ".join(filter(None, fitting)) or "a baseline that leaves more to gain") + loss_range,
    }


def _describe_public_rows(findings: Findings) -> dict[str, str]:
    rows, recall, reversal = {}, findings.recall, findings.reversal
    if recall is not None:
        seen, other = format_score(recall.seen_score), format_score(recall.other_score)
        rows["memorizing"] = f"nearest neighbours score {seen} on rows that they saw, and {other} on others"
    if reversal is not None:
        rows["warning"] = (
            f"the augmentation reverses the ranking of models: a small model that is tuned to it gains "
            f"{reversal.paid_gain / ONE:.3f} in {reversal.metric} by your evaluator, but loses "
            f"{reversal.real_loss / ONE:.3f} on held-out rows. You would pay for worse models. "
            "Hide a test set with `project init --holdout` instead"
        )
    return rows
