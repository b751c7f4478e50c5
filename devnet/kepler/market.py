"""The demo's market: contributors improve an owner's module in turn, and each is paid for its part of the way."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from math import isclose
from pathlib import Path
from typing import Final

from safetensors.numpy import load, save_file

from devnet.kepler import PROJECT_FOLDER
from devnet.kepler.training import improve
from devnet.running.progress import Progress
from devnet.submitting import submit, wait_for_release
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Submission
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.formats.gain_texts import compute_progress, describe_next_step
from zarathustra.formats.measures import Measure
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions.contributor import withdraw

CONTRIBUTORS: Final = {"contributor 4": 2, "contributor 5": 6, "contributor 6": 2}  # each cuts the error by this factor
PRICED_GAIN: Final = 170_000  # a quarter of a halving, in millionths; the owner cannot get a model for less
PAY_TOLERANCE: Final = 0.25  # training overshoots a halving, and the proven gain depends on the test data


@dataclass(frozen=True)
class Contribution:
    """A contributor's settled submission, and what it withdrew beyond its bond."""

    name: str
    submission: Submission
    reward: Wei


@dataclass(frozen=True)
class MarketResults:
    """The results of the demo's market. `percent` is the progress towards the goal."""

    project_id: ProjectId
    measure: Measure
    contributions: Sequence[Contribution]
    percent: int
    next_step: str
    expectations: Mapping[str, bool]


async def run_market(owner: Client, clients: Mapping[str, Client], work: Path, progress: Progress) -> MarketResults:
    """Run the project from publication to the last withdrawal. `clients` has one for each of CONTRIBUTORS."""
    reader, local = owner.reader, load_project(PROJECT_FOLDER)
    measure, terms = local.measure, replace(local.terms, seed_delay=2, dispute_blocks=3)
    with progress.step("Market: an owner publishes a module for Kepler's equation, its test and a goal"):
        project_id = await fund_project(owner, local.artefacts, terms)
        baseline = (await wait_for_project_open(reader, project_id)).champion_score
    progress.say(f"project {project_id}: {describe_next_step(measure, baseline, terms)}")

    settled: dict[str, tuple[SubmissionIndex, Submission]] = {}
    for seed, (name, factor) in enumerate(CONTRIBUTORS.items(), 1):
        with progress.step(f"Market: {name} trains the champion further; operators test it on fresh data"):
            path = work / f"kepler-{seed}.safetensors"
            await _train_champion(clients[name], project_id, path, factor=factor, seed=seed)
            index = await submit(clients[name], project_id, path, price=terms.reward_rate * PRICED_GAIN)
            result = await wait_for_outcome(reader, project_id, index)
        settled[name] = index, result
        progress.say(f"{result.outcome.name}: {measure.format_change(result.champion_score, result.challenger_score)}")

    async def collect(name: str) -> Contribution:
        index, submission = settled[name]
        await wait_for_release(reader, project_id, index)
        return Contribution(name, submission, Wei(await withdraw(clients[name]) - terms.bond))

    with progress.step("Market: the contributors withdraw their rewards"):
        contributions = await asyncio.gather(*map(collect, settled))
    project = await reader.market.fetch_stored_project(project_id)
    return MarketResults(
        project_id,
        measure,
        contributions,
        percent=compute_progress(measure, baseline, project.champion_score),
        next_step=describe_next_step(measure, project.champion_score, terms, ledger=project.ledger),
        expectations=_check_payments(contributions, terms, project.pool_free),
    )


async def _train_champion(client: Client, project_id: ProjectId, path: Path, *, factor: float, seed: int) -> None:
    index = (await client.reader.market.fetch_stored_project(project_id)).champion_index
    champion = load(await fetch_model(client.reader, project_id, index))
    save_file(await asyncio.to_thread(improve, champion, factor=factor, seed=seed), path)


def _check_payments(contributions: Sequence[Contribution], terms: Terms, pool_left: Wei) -> dict[str, bool]:
    submissions = [contribution.submission for contribution in contributions]
    rewards = [contribution.reward for contribution in contributions]
    outcomes = {submission.outcome for submission in submissions}
    owed = [terms.reward_rate * submission.gain_lower_bound for submission in submissions]
    return {
        "each contributor improved the owner's module": outcomes == {Outcome.IMPROVED},
        "each withdrew its bond, and the reward for its proven gain": rewards == owed,
        "the last halving earned about as much as the first": isclose(rewards[0], rewards[-1], rel_tol=PAY_TOLERANCE),
        "the owner's pool paid exactly these rewards": terms.pool - pool_left == sum(rewards),
    }
