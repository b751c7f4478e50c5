"""The demo's competition: a guaranteed prize for grading the cut of diamonds better than the default baseline.

There are three honest entrants, a memorizer and a false claim, and the owner tries to cancel. Everybody uses the SDK as
users do, except that the cheat sends its claim directly. The best entrant leaves its encrypted model with the relayer
and does nothing more, and the others pay their own way.
"""

import asyncio
import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ctypes.util import find_library
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

import numpy as np
from safetensors.numpy import load, save

from devnet.diamonds import (
    CHEAT,
    COLUMN,
    CREDIT,
    ENTRANTS,
    LIGHTGBM,
    MEMORIZER,
    NEW_ROWS,
    NEW_ROWS_FILE,
    PROJECT_FOLDER,
    locate_model,
)
from devnet.parts.anvil import skip_time
from devnet.running.children import run_python
from devnet.running.progress import Progress
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId, Wei
from zarathustra.datasets.sources import load_rows
from zarathustra.drafting.tensors import TARGET
from zarathustra.formats.measures import Measure
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.positions import fetch_position
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, enter_competition, register
from zarathustra.sdk.competitions.host.closing import close_project
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.polling import POLL_SECONDS, wait_for_project_open, wait_for_time
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.prize_and_bond import GuaranteedPrize, find_prize
from zarathustra.sdk.publishing.folders import LocalProject, load_project
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions.retrying import log_notice, retry
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.unixfs import compute_cid

PERIOD_SECONDS: Final = 30  # on an idle machine
SKIPPED_PERIOD_SECONDS: Final = 900  # longer than the demo may take, so that only a skip ends a period
REFUND_SECONDS: Final = 60  # usually a block or two
WALLET: Final = Address(b"\x77" * 20)
MAX_SLOWDOWN: Final = 3
BEFORE_CLAIM: Final = (Stage.UNREGISTERED, Stage.REGISTERED, Stage.CLAIMABLE)
FALSE_GAIN: Final = Micro(700_000)  # nearly all of the baseline's loss


@dataclass(frozen=True)
class Plan:
    """The inputs of the demo's competition: the project, each entrant's model, and unseen rows for a final test."""

    project: LocalProject
    models: Mapping[str, bytes]
    new_rows: Path


@dataclass(frozen=True)
class Standing:
    """One entrant's scores and result in the demo's competition.

    `is_private` is true if the entrant's model was never uploaded.
    """

    training_score: Micro
    scores: Scores
    stage: Stage
    is_private: bool


@dataclass(frozen=True)
class Results:
    """The results of the competition. `accuracies` are those of the baseline and the winner on new rows."""

    project_id: ProjectId
    measure: Measure
    prize: GuaranteedPrize
    token: Token
    standings: Mapping[str, Standing]
    reward: Wei
    accuracies: tuple[float, float]
    expectations: Mapping[str, bool]


def choose_period(*, skips_time: bool = False) -> int:
    """Return how many seconds each phase of the demo's competition lasts on the chain's clock.

    The phases are registration, claiming the prize, and each claimant's turn to reveal its model. If the demo has to
    wait for their ends, they are short, but longer on a busy machine.
    """
    if skips_time:
        return SKIPPED_PERIOD_SECONDS
    slowdown = os.getloadavg()[0] / len(os.sched_getaffinity(0))
    return round(PERIOD_SECONDS * min(max(slowdown, 1), MAX_SLOWDOWN))


async def prepare(work: Path) -> Plan:
    """Write the project and train the entrants' models, in a separate process."""
    await run_python("-m", "devnet.diamonds", str(work), environment=_provide_openmp(work))
    models = {name: locate_model(work, name).read_bytes() for name in ENTRANTS}
    return Plan(load_project(work / PROJECT_FOLDER), models, work / NEW_ROWS_FILE)


def _provide_openmp(work: Path) -> dict[str, str]:
    """Return environment variables that let LightGBM find OpenMP.

    If the system has no libgomp, LightGBM uses scikit-learn's copy.
    """
    bundled = [path for one in sys.path for path in Path(one).glob("scikit_learn.libs/libgomp*")]
    if find_library("gomp") or not bundled:
        return {}
    (work / "libgomp.so.1").symlink_to(bundled[0])
    return {"LD_LIBRARY_PATH": os.pathsep.join(filter(None, [str(work), os.environ.get("LD_LIBRARY_PATH")]))}


async def hold_competition(
    plan: Plan,
    owner: Client,
    entrants: Sequence[Client],
    progress: Progress,
    *,
    stores: Sequence[str] = (),
    skips_time: bool = False,
) -> Results:
    """Run the competition from publishing to the owner's predictions. `entrants` has a client for each of ENTRANTS.

    `stores` are the URLs of the operators' content stores, which must never receive a losing model. With `skips_time`,
    anvil's clock jumps to the end of a phase once everybody has acted in it.
    """
    reader, project = owner.reader, plan.project
    clients = dict(zip(ENTRANTS, entrants, strict=True))
    paying = [name for name in ENTRANTS if name != LIGHTGBM]
    tickets = {name: TicketFolder(plan.new_rows.parent / "tickets" / name) for name in ENTRANTS}
    with progress.step("Competition: the host offers a prize for grading the cut of diamonds"):
        terms = await _choose_terms(reader, project.terms, choose_period(skips_time=skips_time))
        project_id = await fund_project(owner, project.artefacts, terms, test_set=project.test_set)
    rows = f"{project.measure.rows:,} public and {project.measure.test_rows:,} hidden"
    progress.say(f"project {project_id}: {rows} {CREDIT}")
    prize, token = find_prize(terms, terms.guaranteed), terms.currency
    estimate = parse_metadata(project.artefacts.metadata).baseline_score
    progress.say(f"prize: {prize.describe(token, project.measure, estimate)}")
    with progress.step("Competition: five entrants register models of three libraries; the deadline passes"):
        absent, *_, cheat = await asyncio.gather(
            leave_entry(clients[LIGHTGBM], tickets[LIGHTGBM], project_id, plan.models[LIGHTGBM]),
            *(register(clients[name], tickets[name], project_id, plan.models[name]) for name in paying),
        )
        await wait_for_project_open(reader, project_id)
        await _wait_while(reader, absent, Stage.UNREGISTERED)
        if skips_time:
            await skip_time(reader.rpc, terms.deadline)
        await wait_for_time(reader, terms.deadline)
    if skips_time:
        progress.say("the demo moves the chain's clock forward instead of waiting for deadlines")
    with progress.step("Competition: the host cannot cancel, and releases the test set; operators check it"):
        is_binding = await _is_cancellation_refused(owner, project_id)
        await release_test_set(owner, project_id, project.test_set, wait=True)
    with progress.step("Competition: entrants and the relayer claim, and operators verify the best claims"):
        await clients[CHEAT].holdout.claim(project_id, cheat.commitment, FALSE_GAIN, value=terms.bond)
        claimants = {name: Entrant(clients[name], tickets[name], project_id) for name in paying}
        stages = await _claim_and_reveal(reader, claimants, absent, skips_time=skips_time)
    with progress.step("Competition: the prize reaches the absent winner's wallet; the host predicts new rows"):
        stages[LIGHTGBM], reward = await wait_for_prize(reader, absent)
        standings = await _fetch_standings(stores or [reader.network.ipfs_api_url], plan, stages)
        accuracies = await _measure_accuracies(reader, project_id, plan)
    progress.say(f"the winner earned {token.format(reward)}")
    progress.say(f"accuracy on {NEW_ROWS} new rows: baseline {accuracies[0]:.1%}, winner {accuracies[1]:.1%}")
    results = Results(project_id, project.measure, prize, token, standings, reward, accuracies, {})
    expectations = {"the host could not call the competition off": is_binding, **await _check_results(reader, results)}
    return replace(results, expectations=expectations)


async def _choose_terms(reader: Reader, terms: Terms, period_s: int) -> Terms:
    """Return the terms that `project init` wrote, with the periods shortened for the demo."""
    deadline = (await fetch_head(reader.rpc)).timestamp_s + period_s
    return replace(terms, deadline=deadline, seed_delay=2, dispute_blocks=3)


async def leave_entry(client: Client, tickets: TicketFolder, project_id: ProjectId, model: bytes) -> Ticket:
    """Enter as `submission submit --pay-to WALLET` does."""
    options = EntryOptions().encrypt_for(WALLET)
    return (await enter_competition(client, tickets, project_id, model, options, log_notice)).ticket


async def _claim_and_reveal(
    reader: Reader, entrants: Mapping[str, Entrant], absent: Ticket, *, skips_time: bool
) -> dict[str, Stage]:
    """Take the paying entrants through the claims and their turns, and return their final stages."""
    claimed = await asyncio.gather(*(retry(partial(entrant.resume, seconds=0)) for entrant in entrants.values()))
    stages = {name: position.stage for name, position in zip(entrants, claimed, strict=True)}
    if skips_time:
        await _wait_while(reader, absent, *BEFORE_CLAIM)
        await skip_time(reader.rpc, claimed[0].competition.claims_until)
    waiting = [name for name, stage in stages.items() if not stage.is_final]
    ended = await asyncio.gather(*(entrants[name].resume(until_final=True) for name in waiting))
    return stages | {name: position.stage for name, position in zip(waiting, ended, strict=True)}


async def _wait_while(reader: Reader, ticket: Ticket, *stages: Stage) -> None:
    """Wait until the chain shows an entry in none of these stages."""
    while (await retry(lambda: fetch_position(reader, [ticket]))).stage in stages:
        await asyncio.sleep(POLL_SECONDS)


async def wait_for_prize(reader: Reader, ticket: Ticket) -> tuple[Stage, Wei]:
    """Watch an entry without acting for it, and return its final stage and what has reached its wallet."""
    while True:
        stage, balance = (await fetch_position(reader, [ticket])).stage, await reader.market.fetch_balance(WALLET)
        if stage.is_final and (balance or stage is not Stage.WON):
            return stage, balance
        await asyncio.sleep(POLL_SECONDS)


async def wait_for_refunds(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether the contract has refunded every remaining bond within REFUND_SECONDS.

    The bond that the relayer lent comes back in a transaction of its own, which can follow the prize.
    """
    with suppress(TimeoutError):
        async with asyncio.timeout(REFUND_SECONDS):
            while any(claim.bond for claim in await reader.holdout.fetch_claims(project_id)):
                await asyncio.sleep(POLL_SECONDS)
            return True
    return False


async def _is_cancellation_refused(owner: Client, project_id: ProjectId) -> bool:
    """Try to close the competition as its owner, and return whether the contract refused that."""
    try:
        await close_project(owner, project_id)
    except Invalid as error:
        if error.reason is not Reason.WRONG_PHASE:
            raise
        return True
    return False


async def _fetch_standings(stores: Sequence[str], plan: Plan, stages: Mapping[str, Stage]) -> dict[str, Standing]:
    artefacts, models = plan.project.artefacts, list(plan.models.values())
    public, hidden = load(artefacts.data), load(plan.project.test_set)
    training_rows = save({name: values[: len(hidden[TARGET])] for name, values in public.items()})
    on_training = await score_test_set(artefacts, training_rows, models)
    on_test = await score_test_set(artefacts, plan.project.test_set, models, entries=len(models))
    return {
        name: Standing(
            seen.challenger_score, scores, stages[name], not any([await _is_stored(url, model) for url in stores])
        )
        for (name, model), seen, scores in zip(plan.models.items(), on_training, on_test, strict=True)
    }


async def _is_stored(store_url: str, model: bytes) -> bool:
    """Return whether a content store has a model file. Its gateway would not tell: it serves only revealed models."""
    try:
        async with Fetcher(list_endpoints(store_url)) as store:
            await store.fetch(compute_cid(model), max_bytes=len(model))
    except Retry as error:
        if error.details.get("is_absent") is not True:
            raise
        return False
    return True


async def _measure_accuracies(reader: Reader, project_id: ProjectId, plan: Plan) -> tuple[float, float]:
    """Return the accuracies of the baseline and of the winning model on unseen raw rows."""
    champion = await fetch_predictor(reader, project_id)
    artefacts = plan.project.artefacts
    graph, tensors = read_model(parse_open_architecture(artefacts.architecture), artefacts.parameters)
    baseline = replace(champion, architecture=graph, tensors=tensors)
    truth = load_rows(plan.new_rows, {COLUMN: "text"})[COLUMN]
    before, after = (float(np.mean(one.predict(plan.new_rows).values == truth)) for one in (baseline, champion))
    return before, after


async def _check_results(reader: Reader, results: Results) -> dict[str, bool]:
    """Check on chain that the competition ended as expected, such as that the best honest model won and was paid."""
    project_id, standings = results.project_id, results.standings
    competition = await reader.holdout.fetch_competition(project_id)
    project = await reader.market.fetch_stored_project(project_id)
    honest = {name: one for name, one in standings.items() if name not in (MEMORIZER, CHEAT)}
    best = max(honest.values(), key=lambda one: one.scores.gain_lower_bound)
    losers = [one for name, one in standings.items() if one is not best and name != CHEAT]
    earned = results.prize.compute_reward(best.scores.challenger_score - best.scores.champion_score)
    fits_best = max(standings, key=lambda name: standings[name].training_score)
    problems = check_evidence(await collect_evidence(reader, project_id, project.champion_index))
    return {
        "the best honest model won the competition": (competition.phase, best.stage) == (Phase.WON, Stage.WON),
        "its wallet got the guaranteed part, and more for its gain": results.reward
        == earned
        > results.prize.guaranteed,
        "another evaluation of the winner finds the same": not any(problems.values()),
        "the memorizer fit the training rows best, and could not claim": fits_best == MEMORIZER
        and standings[MEMORIZER].stage is Stage.NO_GAIN,
        "the false claim failed": standings[CHEAT].stage is Stage.FAILED,
        "the other entrants kept their bonds": all(one.stage in (Stage.OUTRANKED, Stage.NO_GAIN) for one in losers)
        and await wait_for_refunds(reader, project_id),
        "the losers' models never left their machines": all(one.is_private for one in losers) and not best.is_private,
        "operators scored only the check, the false claim and the winner": project.evaluated == 3,
        "the winner beats the baseline on new rows": results.accuracies[1] > results.accuracies[0],
    }
