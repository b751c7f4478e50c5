"""A language model is refused if a prediction can see its target."""

import numpy as np
import pytest
import torch
from torch import nn

from zarathustra.authoring.module_competitions.leaks import check_leaks, require_causality
from zarathustra.authoring.module_competitions.pipeline import Pipeline, convert_pipeline
from zarathustra.core.errors import Invalid

LENGTH, VOCABULARY = 10, 16
TEXT = np.random.default_rng(0).integers(1, VOCABULARY, (40, LENGTH + 1))
TOKENS, NEXT = TEXT[:, :-1], TEXT[:, 1:]
IS_PROMPT = np.arange(LENGTH) < 4
FULL, CAUSAL = torch.ones(LENGTH, LENGTH), torch.ones(LENGTH, LENGTH).tril()
PREFIX = CAUSAL.maximum(torch.tensor(IS_PROMPT).float())
LATE_LEAK = CAUSAL.index_put((torch.tensor(6), torch.tensor(7)), torch.tensor(1.0))


class Mixer(nn.Module):
    """Each position reads those that a mask allows, through weights that start at zero."""

    def __init__(self, mask):
        super().__init__()
        self.mask, self.mixing = mask, nn.Parameter(torch.zeros(LENGTH, LENGTH))
        self.embedding = nn.Embedding(VOCABULARY, VOCABULARY)

    def forward(self, tokens):
        return (self.mask * self.mixing) @ self.embedding(tokens)


def aligned(logits, labels):
    return nn.functional.cross_entropy(logits.transpose(1, 2), labels, reduction="none").mean(1)


def shifted(logits, labels):
    return aligned(logits[:, :-1], labels[:, 1:])


def error_rate(logits, labels):
    return (logits.argmax(2) != labels).float().mean(1)


def check(mask, loss, labels):
    pipeline = Pipeline(Mixer(mask), loss, ["tokens"], ["labels"], None, has_keywords=True)
    return check_leaks(pipeline, {"tokens": TOKENS, "labels": labels})


@pytest.mark.parametrize(
    ("mask", "loss", "labels"),
    [
        (FULL, shifted, TOKENS),
        (FULL, aligned, NEXT),
        (FULL, error_rate, NEXT),
        (FULL, shifted, np.where(IS_PROMPT, -100, TOKENS)),
        (CAUSAL, aligned, TOKENS),
        (LATE_LEAK, shifted, TOKENS),
        (PREFIX, shifted, TOKENS),
    ],
)
def test_visible_target_is_refused(mask, loss, labels):
    with pytest.raises(Invalid, match="weights could copy it"):
        check(mask, loss, labels)


@pytest.mark.parametrize(
    ("mask", "loss", "labels"),
    [
        (CAUSAL, shifted, TOKENS),
        (CAUSAL, aligned, NEXT),
        (CAUSAL, lambda logits, labels: shifted(logits, labels).exp(), TOKENS),
        (PREFIX, shifted, np.where(IS_PROMPT, -100, TOKENS)),
        (FULL, aligned, TOKENS % 3),  # tagging
        (FULL, aligned, np.where(TOKENS == 1, NEXT, TOKENS)),  # filling in masked tokens
    ],
)
def test_hidden_target_is_accepted(mask, loss, labels):
    assert check(mask, loss, labels) == []


def prove(module, loss, labels):
    pipeline, rows = Pipeline(module, loss, ["tokens"], ["labels"], None, has_keywords=True), {"tokens": TOKENS}
    rows["labels"] = labels
    require_causality(pipeline, convert_pipeline(pipeline, rows, method=""), rows, None, None)


def build_trainable_mask():
    module = Mixer(CAUSAL)
    module.mask = nn.Parameter(CAUSAL.clone())
    return module


@pytest.mark.parametrize(
    ("mask", "loss", "labels"),
    [
        (CAUSAL, shifted, TOKENS),
        (CAUSAL, aligned, NEXT),
        (CAUSAL, lambda logits, labels: shifted(logits, labels) + logits.logsumexp(2).mean(1), TOKENS),
        (PREFIX, shifted, np.where(IS_PROMPT, -100, TOKENS)),
    ],
)
def test_causality_is_proved_through_the_loss(mask, loss, labels):
    prove(Mixer(mask), loss, labels)


@pytest.mark.parametrize(
    ("module", "loss", "labels", "position"),
    [
        (build_trainable_mask(), shifted, TOKENS, 1),
        (Mixer(LATE_LEAK), aligned, NEXT, 6),
        (Mixer(CAUSAL), error_rate, TOKENS, 0),  # it does not shift, and has no gradient that would show that
    ],
)
def test_target_that_other_weights_could_see_is_refused(module, loss, labels, position):
    with pytest.raises(Invalid, match=rf"with other weights, the prediction of labels\[{position}\]"):
        prove(module, loss, labels)
