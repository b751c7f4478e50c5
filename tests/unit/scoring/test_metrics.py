"""Tests that compare the metrics with scikit-learn's, and for the inputs on which they are undefined."""

from fractions import Fraction

import numpy as np
import pytest
from numpy.typing import NDArray
from sklearn import metrics as oracle

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.evaluators.expression import parse_expression
from zarathustra.formats.evaluators.goals import METRIC_NAMES, Goal
from zarathustra.scoring.metrics import Round, join_rounds, score_round, score_rounds, to_micro, validate_stability

Columns = NDArray[np.float64]
NO_LIMIT = 1000.0
X = parse_expression("x")
RANDOM = np.random.default_rng(7)
OUTPUTS = RANDOM.normal(size=(500, 3))
TARGETS = OUTPUTS + RANDOM.normal(size=(500, 3)) * [0.1, 1.0, 3.0]
LABELS = RANDOM.integers(0, 3, (500, 1)).astype(np.float64)
BINARY = RANDOM.integers(0, 2, (500, 1)).astype(np.float64)


def score(name: str, outputs: Columns, targets: Columns, loss_range: float = NO_LIMIT) -> Round:
    return score_round(name, outputs, targets, loss_range=loss_range)


def test_losses_of_several_outputs_are_summed() -> None:
    first = Goal(X, "mae", loss_range=2.0, weight=0.5, output="first")
    second = Goal(X, "accuracy", loss_range=1.0, weight=3.0, output="second")
    outputs = {"second": np.array([[1.0], [1.0], [-1.0]]), "first": np.array([[0.0], [1.0], [9.0]])}
    targets = (np.zeros((3, 1)), np.array([[1.0], [0.0], [0.0]]))
    (scored,) = score_rounds((first, second), outputs, targets)
    assert scored.losses.tolist() == [0, 3_500_000_000, 1_000_000_000]
    assert scored.score == -1_500_000


@pytest.mark.parametrize("metric", ["r2", "mse", "accuracy", "f1"])
def test_rounds_score_the_same_together_as_separately(metric: str) -> None:
    targets = TARGETS if metric in ("r2", "mse") else LABELS
    goals = (Goal(X, metric, loss_range=5.0, weight=1.0, output="y"),)
    together = score_rounds(goals, {"y": OUTPUTS}, (targets,), rounds=4)
    for number, one in enumerate(together):
        part = slice(125 * number, 125 * (number + 1))
        alone = score(metric, OUTPUTS[part], targets[part], loss_range=5.0)
        assert one.score == alone.score
        np.testing.assert_equal(one.losses, alone.losses)


def test_constant_target_in_one_round_is_rejected() -> None:
    targets = np.concatenate([TARGETS[:250], np.ones((250, 3))])
    goals = (Goal(X, "r2", loss_range=5.0, weight=1.0, output="y"),)
    with pytest.raises(Invalid, match=r"^bad_score:"):
        score_rounds(goals, {"y": OUTPUTS}, (targets,), rounds=2)


def softmax(logits: Columns) -> Columns:
    exponentials: Columns = np.exp(logits - logits.max(axis=1, keepdims=True))
    probabilities: Columns = exponentials / exponentials.sum(axis=1, keepdims=True)
    return probabilities


@pytest.mark.parametrize(
    ("name", "outputs", "targets", "expected"),
    [
        ("r2", OUTPUTS, TARGETS, oracle.r2_score(TARGETS, OUTPUTS, multioutput="variance_weighted")),
        ("r2", OUTPUTS[:, :1], TARGETS[:, :1], oracle.r2_score(TARGETS[:, 0], OUTPUTS[:, 0])),
        ("mse", OUTPUTS, TARGETS, -oracle.mean_squared_error(TARGETS, OUTPUTS)),
        ("mae", OUTPUTS, TARGETS, -oracle.mean_absolute_error(TARGETS, OUTPUTS)),
        ("accuracy", OUTPUTS, LABELS, oracle.accuracy_score(LABELS[:, 0], OUTPUTS.argmax(axis=1))),
        ("f1", OUTPUTS, LABELS, oracle.f1_score(LABELS[:, 0], OUTPUTS.argmax(axis=1), average="macro")),
        ("f1", OUTPUTS[:, :2], BINARY, oracle.f1_score(BINARY[:, 0], OUTPUTS[:, :2].argmax(axis=1), average="macro")),
        ("auroc", OUTPUTS[:, :1], BINARY, oracle.roc_auc_score(BINARY[:, 0], OUTPUTS[:, 0])),
        ("auroc", OUTPUTS[:, :2], BINARY, oracle.roc_auc_score(BINARY[:, 0], OUTPUTS[:, 1] - OUTPUTS[:, 0])),
        ("auroc", OUTPUTS[:, :1].round(), BINARY, oracle.roc_auc_score(BINARY[:, 0], OUTPUTS[:, 0].round())),
        ("cross_entropy", OUTPUTS, LABELS, -oracle.log_loss(LABELS[:, 0], softmax(OUTPUTS))),
        ("cross_entropy", OUTPUTS[:, :1], BINARY, -oracle.log_loss(BINARY[:, 0], 1 / (1 + np.exp(-OUTPUTS[:, 0])))),
    ],
)
def test_scores_match_sklearn_on_random_data(name: str, outputs: Columns, targets: Columns, expected: float) -> None:
    assert score(name, outputs, targets).score == pytest.approx(expected * 1e6, abs=0.51)


def test_f1_averages_only_the_classes_that_are_present() -> None:
    outputs, labels = np.eye(4)[[0, 0, 1]], np.array([[0.0], [1.0], [1.0]])
    expected = oracle.f1_score([0, 1, 1], [0, 0, 1], average="macro")
    assert score("f1", outputs, labels).score == round(expected * 1e6)


@pytest.mark.parametrize("name", ["r2", "mse", "mae"])
def test_worse_output_scores_lower(name: str) -> None:
    near, far = TARGETS + 0.01, TARGETS + 1.0
    assert score(name, far, TARGETS).score < score(name, near, TARGETS).score


@pytest.mark.parametrize(
    ("name", "outputs", "targets", "reason"),
    [
        ("r2", np.ones((4, 1)), np.ones((4, 1)), Reason.BAD_SCORE),
        ("r2", np.ones((4, 1)), np.array([[0.0], [0.0], [0.0], [1e200]]), Reason.BAD_SCORE),
        ("auroc", np.ones((4, 1)), np.ones((4, 1)), Reason.BAD_SCORE),
        ("f1", np.ones((4, 2)), np.ones((4, 2)), Reason.BAD_SHAPE),
        ("auroc", np.ones((4, 3)), np.ones((4, 1)), Reason.BAD_SHAPE),
        ("accuracy", np.ones((2, 3)), np.array([[0.0], [3.0]]), Reason.BAD_SCORE),
        ("accuracy", np.ones((2, 3)), np.array([[0.0], [-1.0]]), Reason.BAD_SCORE),
        ("f1", np.ones((2, 3)), np.array([[0.0], [0.5]]), Reason.BAD_SCORE),
        ("mse", np.ones((4, 2)), np.ones((4, 1)), Reason.BAD_SHAPE),
        ("cross_entropy", np.ones((4, 2)), np.ones((4, 2)), Reason.BAD_SHAPE),
    ],
)
def test_undefined_score_is_rejected(name: str, outputs: Columns, targets: Columns, reason: Reason) -> None:
    with pytest.raises(Invalid, match=f"^{reason.code}:"):
        score(name, outputs, targets)


def test_huge_loss_is_clipped_to_the_loss_range() -> None:
    outputs, targets = np.array([[0.5], [1e200], [3.0]]), np.zeros((3, 1))
    result = score("mse", outputs, targets, loss_range=4.0)
    assert result.losses.tolist() == [250_000_000, 4 * 10**9, 4 * 10**9]
    assert result.score == -2_750_000


def test_score_stays_finite_for_huge_logits() -> None:
    assert score("cross_entropy", np.array([[400.0, -400.0]]), np.array([[1.0]])).score == -800 * 10**6


@pytest.mark.parametrize("name", METRIC_NAMES)
def test_sample_order_does_not_change_the_score(name: str) -> None:
    shuffled = np.random.default_rng(1).permutation(500)
    outputs, targets = (OUTPUTS, TARGETS) if name in ("r2", "mse", "mae") else (OUTPUTS[:, :2], BINARY)
    assert score(name, outputs, targets).score == score(name, outputs[shuffled], targets[shuffled]).score


def test_only_robust_metrics_return_per_sample_losses() -> None:
    columns = dict.fromkeys(METRIC_NAMES, 1) | {"next_token": 2}  # a vocabulary has at least two tokens
    without = {name for name, count in columns.items() if score(name, OUTPUTS[:, :count], BINARY).losses is None}
    assert without == {"f1", "auroc"}


@pytest.mark.parametrize(
    ("value", "expected"),
    [(0.5e-6, 0), (1.5e-6, 2), (-0.5e-6, 0), (0.1234565, 123456), (0.9999995, 1_000_000), (-1e9, -(10**9))],
)
def test_to_micro_rounds_halves_by_their_exact_value(value: float, expected: int) -> None:
    assert abs(to_micro(Fraction(value)) - expected) <= 1
    assert to_micro(Fraction(value)) == max(round(Fraction(value) * 10**6), -(10**9))


def test_joined_rounds_concatenate_their_losses() -> None:
    run = join_rounds([Round(Micro(1), np.array([1, 2])), Round(Micro(3), np.array([4, 5]))], samples=2)
    assert (run.scores, run.losses.tolist(), run.quantum) == ((1, 3), [1, 2, 4, 5], 0)


def test_score_quantum_without_losses_is_one_sample_of_a_round() -> None:
    run = join_rounds([Round(Micro(1), None)] * 2, samples=1024)
    assert (run.scores, run.losses, run.quantum) == ((1, 1), None, 976)


def test_mean_shift_over_one_micro_is_rejected_as_unstable() -> None:
    validate_stability(16, rounds=16)
    with pytest.raises(Invalid, match=r"^unstable:"):
        validate_stability(17, rounds=16)
