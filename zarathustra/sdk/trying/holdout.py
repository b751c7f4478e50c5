"""Local scoring on a hidden test set, with exactly the result that operators will find."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun, Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Ppm, Seed
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.data_set import load_data
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.report import compute_scores
from zarathustra.formats.work import validate_work
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest

if TYPE_CHECKING:  # publishing imports this module
    from zarathustra.sdk.owning.owner import Artefacts

# The sandboxed worker reports only a reason code.
CAUSES: Final[Mapping[object, str]] = {
    Reason.BAD_SCORE: "a label is not a class of the output, or the metric is undefined once a block of rows is left "
    "out (auroc needs both classes, and r2 a target that varies)",
    Reason.OUT_OF_RANGE: "its score on some block of rows is beyond ±1000 (scale the target, or remove outliers), or a "
    "parameter or index is out of range",
}


async def score_test_set(artefacts: "Artefacts", test_set: bytes, challengers: Sequence[bytes] = ()) -> list[Scores]:
    """Score the baseline, `artefacts.parameters`, against each challenger, or against itself if there is none.

    A challenger that cannot be scored gets the code INVALID. Raises Invalid if the file is not what the evaluator
    declares or the baseline fails on it, and Retry(SANDBOX_UNAVAILABLE) where models cannot be sandboxed.
    """
    validate_test_set(artefacts, test_set)
    request = _build_request(artefacts, test_set)
    baseline_job, _ = build_jobs(request)
    async with Scorer() as scorer:
        try:
            baseline = await scorer.score(baseline_job)
        except Invalid as error:
            raise _explain(error.reason) from error

        async def score(job: ScoringJob) -> ModelRun:
            return baseline if job == baseline_job else await scorer.score(job)

        models = challengers or [artefacts.parameters]
        results = [await evaluate(score, replace(request, challenger=model), "") for model in models]
    if results[0].code is Code.EVALUATOR_FAILED:
        raise _explain(Reason.OUT_OF_RANGE)
    return [compute_scores(result) for result in results]


def validate_test_set(artefacts: "Artefacts", test_set: bytes) -> None:
    """Raise Invalid unless the file has the tensors, row count and CID codec that the evaluator declares."""
    architecture = parse_architecture(artefacts.architecture)
    evaluator = parse_evaluator(artefacts.evaluator, architecture.engine)
    if evaluator.holdout is None or evaluator.data is None:
        raise Invalid(Reason.BAD_EVALUATOR, "the evaluator declares no hidden test set")
    validate_work(architecture, evaluator, BLOCKS)
    try:
        load_data(replace(evaluator.data, rows=evaluator.holdout.rows), architecture, test_set)
    except Invalid as error:
        message = f"the test set is not what the evaluator declares: {error.message}"
        raise Invalid(error.reason, message, **error.details) from error
    codec = parse_cid(compute_cid(test_set)).codec.label
    if codec != evaluator.holdout.codec:
        raise Invalid(Reason.BAD_DATA, f"holdout.codec in the evaluator must be {codec} for this test set")


def _build_request(artefacts: "Artefacts", test_set: bytes) -> EvaluateRequest:
    """Return the baseline's request. Its seed, k and alpha_ppm are placeholders: `evaluator/2` ignores them."""
    return EvaluateRequest(
        input_hash=bytes(32),
        architecture=artefacts.architecture,
        evaluator=artefacts.evaluator,
        champion=artefacts.parameters,
        challenger=artefacts.parameters,
        seed=Seed(bytes(32)),
        rounds=BLOCKS,
        k=0,
        alpha_ppm=Ppm(1),
        data=test_set,
        base=artefacts.base,
    )


def _explain(reason: Reason) -> Invalid:
    return Invalid(reason, f"the baseline fails on the test set: {CAUSES.get(reason, reason.short)}")
