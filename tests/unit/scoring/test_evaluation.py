"""Tests that an evaluation attributes each failure to the right party."""

from dataclasses import replace
from typing import Any

import pytest

from tests.kit.scoring.artefacts import square_request
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.jobs import ScoringJob

ENGINE = "torch 2"
REQUEST = square_request()


class FakeSandbox:
    """Fake sandbox that looks up each model's result in a table, and raises it if it is an exception."""

    def __init__(self, **answers: ModelRun | Exception) -> None:
        self._answers = {getattr(REQUEST, name): answer for name, answer in answers.items()}
        self.scored: list[bytes] = []

    async def score(self, job: ScoringJob) -> ModelRun:
        self.scored.append(job.parameters)
        answer = self._answers[job.parameters]
        if isinstance(answer, Exception):
            raise answer
        return answer


LOW, HIGH = (ModelRun((Micro(score),) * 16, None) for score in (1, 3))
BAD = Invalid(Reason.NOT_FINITE, "test")


@pytest.mark.parametrize(
    ("sandbox", "code", "reason"),
    [
        (FakeSandbox(champion=LOW, challenger=HIGH), Code.VALID, None),
        (FakeSandbox(champion=LOW, challenger=BAD), Code.INVALID, Reason.NOT_FINITE),
        (FakeSandbox(champion=BAD, challenger=HIGH), Code.EVALUATOR_FAILED, Reason.NOT_FINITE),
        (FakeSandbox(champion=BAD, challenger=BAD), Code.EVALUATOR_FAILED, Reason.NOT_FINITE),
    ],
)
async def test_result_code_depends_on_which_model_fails(
    sandbox: FakeSandbox, code: Code, reason: Reason | None
) -> None:
    result = await evaluate(sandbox.score, REQUEST, ENGINE)
    assert (result.code, result.reason, result.engine) == (code, reason, ENGINE)
    assert sandbox.scored[0] == REQUEST.champion


async def test_challenger_is_not_run_if_the_champion_fails() -> None:
    sandbox = FakeSandbox(champion=BAD, challenger=HIGH)
    await evaluate(sandbox.score, REQUEST, ENGINE)
    assert sandbox.scored == [REQUEST.champion]


async def test_better_challenger_gets_a_lower_bound_on_its_gain() -> None:
    result = await evaluate(FakeSandbox(champion=LOW, challenger=HIGH).score, REQUEST, ENGINE)
    assert result.gain == Gain(Micro(2), Micro(2), is_approximate=True)


async def test_identical_models_are_scored_once() -> None:
    sandbox = FakeSandbox(champion=LOW)
    result = await evaluate(sandbox.score, replace(REQUEST, challenger=REQUEST.champion), ENGINE)
    assert result.champion_rounds == result.challenger_rounds == LOW.scores
    assert len(sandbox.scored) == 1


@pytest.mark.parametrize("who", ["champion", "challenger"])
async def test_infrastructure_failure_raises_retry(who: str) -> None:
    answers: dict[str, Any] = {"champion": LOW, "challenger": HIGH, who: Retry(Reason.SANDBOX_UNAVAILABLE, "test")}
    with pytest.raises(Retry):
        await evaluate(FakeSandbox(**answers).score, REQUEST, ENGINE)
