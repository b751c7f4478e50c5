"""Tests for the next-token loss, which is the mean cross-entropy over the scored positions."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.languages import language_job
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.scoring import next_token
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.next_token import compute_sequence_losses
from zarathustra.scoring.worker import ENGINE

SEQUENCES, POSITIONS, VOCABULARY = 3, 5, 7
RANDOM = np.random.default_rng(1)
LOGITS = 4 * RANDOM.standard_normal((SEQUENCES, POSITIONS, VOCABULARY))
TOKENS = RANDOM.integers(0, VOCABULARY, (SEQUENCES, POSITIONS)).astype(float)


def lose(logits: np.ndarray, tokens: np.ndarray) -> np.ndarray:
    return compute_sequence_losses(logits.reshape(len(logits), -1), tokens)


def test_loss_is_averaged_over_unmasked_positions_only() -> None:
    tokens = TOKENS.copy()
    tokens[1, :3] = -1

    shares = np.exp(LOGITS) / np.exp(LOGITS).sum(axis=2, keepdims=True)
    each = -np.log(np.take_along_axis(shares, TOKENS[..., None].astype(int), axis=2)[..., 0])
    assert lose(LOGITS, tokens) == pytest.approx([each[0].mean(), each[1, 3:].mean(), each[2].mean()], abs=1e-8)


def test_losses_are_bit_identical_for_other_block_sizes(monkeypatch: pytest.MonkeyPatch) -> None:
    expected = lose(LOGITS, TOKENS)
    monkeypatch.setattr(next_token, "BLOCK", 1)
    monkeypatch.setattr(next_token, "POSITIONS", 2)
    assert (lose(LOGITS, TOKENS) == expected).all()


def test_loss_of_a_zero_probability_token_is_capped() -> None:
    logits = np.zeros((1, 1, 2))
    logits[..., 0] = 1e9
    assert lose(logits, np.array([[1.0]])).tolist() == [MAX_LOSS]


@pytest.mark.parametrize(
    ("tokens", "reason"),
    [
        (np.full_like(TOKENS, VOCABULARY), Reason.BAD_SCORE),
        (TOKENS + 0.5, Reason.BAD_SCORE),
        (np.full_like(TOKENS, -1), Reason.BAD_SCORE),
        (TOKENS[:, :4], Reason.BAD_SHAPE),
    ],
    ids=["not a token", "no integer", "every position", "other length"],
)
def test_mismatched_targets_are_rejected(tokens: np.ndarray, reason: Reason) -> None:
    with pytest.raises(Invalid, match=f"^{reason.code}:"):
        lose(LOGITS, tokens)


def test_lazily_computed_logits_give_bit_identical_losses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(next_token, "BLOCK", 700)
    monkeypatch.setattr(next_token, "POSITIONS", 1)
    job = language_job()
    large = replace(job, architecture=job.architecture.replace(b'"exact"', b'"exact-large"'))
    whole, late = (Dispatcher(ENGINE).score(one) for one in (job, large))
    assert late.scores == whole.scores
    assert late.losses is not None
    assert (late.losses == whole.losses).all()
