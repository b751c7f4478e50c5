"""A language model is refused if a prediction can see its target."""

import numpy as np
import pytest
import torch
from torch import nn

from zarathustra.core.errors import Invalid
from zarathustra.sdk.module_competitions.leaks import check_leaks
from zarathustra.sdk.module_competitions.pipeline import Pipeline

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


def test_loss_without_a_gradient_gets_a_warning():
    assert "Check yourself" in check(CAUSAL, error_rate, TOKENS)[0]
