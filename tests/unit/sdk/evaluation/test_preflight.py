"""Tests that the preflight check detects a failing or non-deterministic evaluator before the owner pays."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace

import numpy as np
import pytest

from devnet.example import load_artefacts
from tests.kit.simnet.projects import TERMS
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import MIN_ROUNDS, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_parameters
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation import preflight
from zarathustra.sdk.evaluation.partial_jobs import list_needed_rounds
from zarathustra.sdk.evaluation.preflight import MAX_DRAWINGS, OpenScorer, Preflight, Score, run_evaluator_preflight
from zarathustra.sdk.evaluation.probes import build_probes

ARTEFACTS = load_artefacts()
TENSORS = parse_architecture(ARTEFACTS.architecture).tensors
CONSTANT = build_probes(ARTEFACTS.architecture, ARTEFACTS.parameters)["constant"]
LOSSES = np.full(64 * MIN_ROUNDS, 10**9)


def score_by_seed(job: ScoringJob, _process: int) -> ModelRun:
    """Fake a sound evaluator: scores vary by seed, other models score lower, and invalid weights raise an error."""
    parse_parameters(job.parameters, TENSORS)
    is_initial = job.parameters == ARTEFACTS.parameters
    return ModelRun((Micro(job.seed[0] - (0 if is_initial else 5_000)),) * MIN_ROUNDS, LOSSES)


def open_with(run: Callable[[ScoringJob, int], ModelRun]) -> OpenScorer:
    """Return a factory of fake scoring processes, each of which calls `run` with the job and its process number."""
    opened: list[int] = []

    @asynccontextmanager
    async def open_scorer() -> AsyncIterator[Score]:
        opened.append(len(opened))
        number = opened[-1]

        async def score(job: ScoringJob) -> ModelRun:
            return run(job, number)

        yield score

    return open_scorer


async def try_with(run: Callable[[ScoringJob, int], ModelRun]) -> Preflight:
    return await run_evaluator_preflight(ARTEFACTS, TERMS, open_with(run))


async def test_preflight_of_a_deterministic_evaluator_reports_the_score_range() -> None:
    seeds: list[int] = []

    def run(job: ScoringJob, process: int) -> ModelRun:
        seeds.append(job.seed[0])
        return score_by_seed(job, process)

    tried = await try_with(run)
    assert tried.drawings == MAX_DRAWINGS
    assert (tried.lowest_score, tried.highest_score) == (min(seeds), max(seeds))
    assert tried.paid_for_nothing == ()


async def test_constant_model_that_beats_the_baseline_is_reported() -> None:
    def run(job: ScoringJob, process: int) -> ModelRun:
        run = score_by_seed(job, process)
        if job.parameters != CONSTANT:
            return run
        return ModelRun(tuple(Micro(score + 50_000) for score in run.scores), LOSSES // 2)

    assert (await try_with(run)).paid_for_nothing == ("constant",)


@pytest.mark.parametrize(
    "run",
    [
        lambda _job, _process: ModelRun((Micro(1),) * MIN_ROUNDS, LOSSES),
        lambda job, process: score_by_seed(replace(job, parameters=ARTEFACTS.parameters), process),
        lambda job, _process: parse_parameters(job.parameters, TENSORS) and ModelRun((Micro(1),) * MIN_ROUNDS, LOSSES),
    ],
    ids=["scores anything", "scores NaN", "scores all models alike"],
)
async def test_evaluator_whose_score_ignores_the_model_is_rejected(run: Callable[[ScoringJob, int], ModelRun]) -> None:
    with pytest.raises(Invalid, match=r"^bad_evaluator:"):
        await try_with(run)


async def test_rare_unscorable_data_is_detected() -> None:
    drawn: list[int] = []

    def run(job: ScoringJob, process: int) -> ModelRun:
        drawn.append(process)
        if len(drawn) == MAX_DRAWINGS:
            raise Invalid(Reason.BAD_SCORE, "target is not finite on these samples")
        return score_by_seed(job, process)

    with pytest.raises(Invalid, match=r"^bad_score:"):
        await try_with(run)


@pytest.mark.parametrize(
    "change",
    [
        lambda run: replace(run, scores=(Micro(run.scores[0] + 1), *run.scores[1:])),
        lambda run: replace(run, losses=LOSSES + 1),
        lambda run: replace(run, losses=None),
    ],
)
async def test_evaluator_with_different_results_in_another_process_is_rejected(
    change: Callable[[ModelRun], ModelRun],
) -> None:
    def run(job: ScoringJob, process: int) -> ModelRun:
        return change(score_by_seed(job, process)) if process else score_by_seed(job, process)

    with pytest.raises(Invalid, match=r"^bad_evaluator:"):
        await try_with(run)


@pytest.mark.parametrize(("lead", "winners", "extra_rounds"), [(-1, (), 0), (50_000, ("constant",), 16)])
async def test_slow_test_spends_a_few_rounds_on_each_other_run(
    monkeypatch: pytest.MonkeyPatch, lead: int, winners: tuple[str, ...], extra_rounds: int
) -> None:
    monkeypatch.setattr(preflight, "SLOW_SECONDS", -1.0)
    monkeypatch.setattr(preflight, "QUICK_SECONDS", 0.0)
    rounds: list[int] = []

    def run(job: ScoringJob, _process: int) -> ModelRun:
        parse_parameters(job.parameters, TENSORS)
        rounds.append(count := len(list_needed_rounds(job)))
        score = {ARTEFACTS.parameters: 0, CONSTANT: lead}.get(job.parameters, -5_000)
        return ModelRun((Micro(score),) * count, np.full(64 * count, 10**9 // (2 if score > 0 else 1)))

    tried = await run_evaluator_preflight(ARTEFACTS, replace(TERMS, rounds=32), open_with(run))
    assert (tried.drawings, tried.paid_for_nothing) == (1, winners)
    assert sum(rounds) == 32 + 3 * 4 + 8 + 8 + extra_rounds


async def test_hanging_evaluator_is_reported_before_any_payment() -> None:
    def run(job: ScoringJob, _process: int) -> ModelRun:
        parse_parameters(job.parameters, TENSORS)
        raise Retry(Reason.TIMEOUT, "the evaluator used up its processor time")

    with pytest.raises(Invalid, match="used up its processor time: operators have the same limits") as caught:
        await try_with(run)
    assert caught.value.reason is Reason.TIMEOUT
