"""Local scoring on a hidden test set, with exactly the result that operators will find.

A competition's evaluator contains no code and its engine is bit-exact, so this needs no sandbox and runs anywhere.
"""

import asyncio
from collections.abc import Sequence
from typing import Final, cast

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun, Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.formats.evaluators.data_set import load_data
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.evaluators.holdout import BLOCKS, Holdout
from zarathustra.formats.model_file import read_model
from zarathustra.formats.report import ZERO, compute_scores
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import validate_work
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import compare_on_test_set, measure_blocks, score_blocks, validate_baseline
from zarathustra.scoring.metrics import MICRO
from zarathustra.scoring.rows import RowScorer
from zarathustra.sdk.bases import prepare_pinned_base
from zarathustra.sdk.evaluation.self_tests import run_self_tests
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateResult

NO_TEST_SET: Final = "the evaluator declares no hidden test set"
UNDECLARED: Final = "the test set is not what the evaluator declares"


async def score_test_set(
    artefacts: Artefacts, test_set: bytes, challengers: Sequence[bytes] = (), *, entries: int = 0
) -> list[Scores]:
    """Score each model in `challengers` against a competition's baseline model on the test set, locally.

    The baseline is `artefacts.parameters`. Without challengers, it is compared with itself. A challenger that cannot be
    scored gets the result code INVALID. `entries` is the market's count of registered entries, or 0 for the strictest
    step test.

    Raises Invalid if `test_set` is not the file that the evaluator declares or the baseline fails on it, and
    Retry(SANDBOX_UNAVAILABLE) if this machine fails the scoring engine's self-test.
    """
    await asyncio.to_thread(validate_test_set, artefacts, test_set)
    return await score_as_operators(artefacts, test_set, challengers, entries=entries)


async def score_as_operators(
    artefacts: Artefacts, test_set: bytes, challengers: Sequence[bytes], *, entries: int = 0
) -> list[Scores]:
    """Score models like `score_test_set`, but on any file that operators accept as the test set.

    They also accept a file with the training file's row count, and any split into IPFS blocks. If entrants refused such
    a file, it would pass its check, nobody would claim, and the owner would get a guaranteed prize back.
    """
    await prepare_pinned_base(artefacts.architecture)
    return await asyncio.to_thread(_score_all, artefacts, test_set, challengers, entries)


async def run_baseline(artefacts: Artefacts, test_set: bytes) -> tuple[Evaluator, ModelRun]:
    """Return the evaluator with its test set, and the baseline's run on that. Raises like `score_test_set`."""
    await asyncio.to_thread(validate_test_set, artefacts, test_set)
    await prepare_pinned_base(artefacts.architecture)
    return await asyncio.to_thread(_run_baseline, artefacts, test_set)


def is_clipped(score: int) -> bool:
    """Return whether a score is the lowest possible one, which operators give to any model with very large errors."""
    return score <= -MAX_SCORE_MICRO


def compute_unclipped_value(artefacts: Artefacts, test_set: bytes, model: bytes) -> float:
    """Return a model's score in the metric's unit, however large its errors are. Raises Invalid if it has none."""
    evaluator = _load_evaluator_with_test_set(artefacts.spec, test_set)
    network, tensors = read_model(artefacts.spec.architecture, model, artefacts.base)
    measured = measure_blocks(network, build_graph(network, tensors), evaluator, blocks=range(BLOCKS))
    blocks = list(evaluator.iter_blocks(network.inputs))
    targets = np.concatenate([evaluator.compute_targets(samples)[0] for samples in blocks])
    weights = None if evaluator.weight is None else np.concatenate([*map(evaluator.compute_weights, blocks)])
    if (scores := RowScorer.of(*evaluator.goals).score(measured, targets, weights)) is None:
        raise Invalid(Reason.OUT_OF_RANGE, "the predictions are too large to score")
    return artefacts.spec.measure.to_value(round(scores[0] * MICRO))


def validate_test_set(artefacts: Artefacts, test_set: bytes) -> None:
    """Raise Invalid unless the file has the tensors, row count and CID codec that the evaluator declares."""
    architecture = artefacts.spec.architecture
    evaluator = artefacts.spec.evaluator
    if evaluator.holdout is None or evaluator.data is None:
        raise Invalid(Reason.BAD_EVALUATOR, NO_TEST_SET)
    validate_work(architecture, evaluator, BLOCKS)
    try:
        load_data(evaluator.hidden_data, architecture, test_set)
    except Invalid as error:
        raise _add_error_context(UNDECLARED, error) from error
    codec = parse_cid(compute_cid(test_set)).codec.label
    if codec != evaluator.holdout.codec:
        raise Invalid(Reason.BAD_DATA, f"holdout.codec in the evaluator must be {codec} for this test set")


def _score_all(artefacts: Artefacts, test_set: bytes, challengers: Sequence[bytes], entries: int) -> list[Scores]:
    evaluator, baseline = _run_baseline(artefacts, test_set)
    holdout = cast(Holdout, evaluator.holdout)

    def compare(parameters: bytes) -> Scores:
        try:
            challenger = (
                baseline if parameters == artefacts.parameters else _run_model(artefacts, evaluator, parameters)
            )
        except Invalid:
            return Scores(Code.INVALID, ZERO, ZERO, ZERO)
        gain = compare_on_test_set(holdout, baseline, challenger, registered=entries)
        return compute_scores(EvaluateResult(Code.VALID, None, baseline.scores, challenger.scores, gain))

    return [compare(parameters) for parameters in challengers or [artefacts.parameters]]


def _run_baseline(artefacts: Artefacts, test_set: bytes) -> tuple[Evaluator, ModelRun]:
    run_self_tests()
    evaluator = _load_evaluator_with_test_set(artefacts.spec, test_set)
    try:
        baseline = _run_model(artefacts, evaluator, artefacts.parameters)
        validate_baseline(baseline.scores)
    except Invalid as error:
        raise _add_error_context("the baseline cannot be scored on the test set", error) from error
    return evaluator, baseline


def _run_model(artefacts: Artefacts, evaluator: Evaluator, parameters: bytes) -> ModelRun:
    model, tensors = read_model(artefacts.spec.architecture, parameters, artefacts.base)
    return score_blocks(model, build_graph(model, tensors), evaluator)


def _load_evaluator_with_test_set(spec: ProjectSpec, test_set: bytes) -> Evaluator:
    """Load a competition's evaluator with its test set, as operators do. Raises Invalid if they would."""
    if not spec.is_competition:
        raise Invalid(Reason.BAD_EVALUATOR, NO_TEST_SET)
    try:
        return spec.load_evaluator(test_set, BLOCKS)
    except Invalid as error:
        raise _add_error_context(UNDECLARED, error) from error


def _add_error_context(context: str, error: Invalid) -> Invalid:
    return Invalid(error.reason, f"{context}: {error.message}", **error.details)
