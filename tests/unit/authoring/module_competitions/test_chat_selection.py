"""Tests that a competition's hidden chats fit the network's budget, and that operators enforce the declared work."""

import json
from dataclasses import replace

import numpy as np
import pytest

from tests.kit.bases import write_tiny_base
from zarathustra.authoring.module_competitions.chats.rows import Chat
from zarathustra.authoring.module_competitions.chats.selection import WEIGHT, encode_chats, select_chats
from zarathustra.core.errors import Invalid
from zarathustra.datasets.minimums import PRIZE_MINIMUMS
from zarathustra.formats.chat_rows import compute_chat_work
from zarathustra.formats.language_model import MASK, TOKENS, PinnedModel, encode_language_architecture
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.bases import pin_base


def build_chats(count: int, seed: int, length: int = 8) -> list[Chat]:
    rows = np.random.default_rng(seed).integers(258, size=(count, length), dtype=np.int32)
    return [Chat("", b"", row, np.arange(length) >= 4) for row in rows]


TRAINING, TEST = build_chats(400, 0), build_chats(700, 1)


@pytest.fixture(scope="module")
def allow(tmp_path_factory):
    """Return a function that gives the base with a budget for so many chats."""
    base, source = pin_base(write_tiny_base(tmp_path_factory.mktemp("base") / "tiny"))
    model = PinnedModel(base, (source / "config.json").read_bytes(), rank=4, max_work=1, max_length=8)
    return lambda chats: replace(model, max_work=chats * compute_chat_work(model, TEST[0].mask))


def test_test_is_the_largest_random_sample_that_the_budget_allows(allow):
    selection = select_chats(TRAINING, None, TEST, allow(600), PRIZE_MINIMUMS)
    assert (len(selection.hidden), selection.unused) == (600, 100)
    assert selection.compute_work(allow(600)) == allow(600).max_work
    assert 70 < len({*selection.hidden} & {*TEST[600:]}) < 100
    assert selection.hidden == select_chats(TRAINING, None, TEST, allow(600), PRIZE_MINIMUMS).hidden
    assert len(selection.validation) == 40
    assert {*selection.training} == {*TRAINING} - {*selection.validation}


def test_budget_below_the_minimum_test_names_the_administrators_step(allow):
    with pytest.raises(Invalid, match=r"needs 500 hidden chats.*allow only 499.*raise `max_tflop`"):
        select_chats(TRAINING, None, TEST, allow(499), PRIZE_MINIMUMS)


def test_validation_rows_are_public_so_the_test_omits_them(allow):
    selection = select_chats(TRAINING, TEST[:50], TEST + TEST, allow(1000), PRIZE_MINIMUMS)
    assert {chat.digest for chat in selection.hidden} == {chat.digest for chat in TEST[50:]}
    assert selection.training == TRAINING


def load(model: PinnedModel, chats: list[Chat], **changes):
    evaluator = {
        "format": "evaluator/11",
        "data": {"cid": "bafk", "rows": 32, "labels": {WEIGHT: 1}},
        "holdout": {"rows": 500, "codec": "raw"},
        "inputs": {name: {"generator": "data"} for name in (TOKENS, MASK)},
        **(changes or {"metric": "mean", "name": "loss", "best": 0, "scale": 1, "weight": WEIGHT}),
    }
    spec = ProjectSpec(architecture=encode_language_architecture(model), evaluator=json.dumps(evaluator).encode())
    return spec.load_evaluator(encode_chats(chats, 8).content, 32)


def test_operators_refuse_a_test_set_that_costs_more_than_declared(allow):
    assert load(allow(500), TEST[:500]).data.rows == 500
    with pytest.raises(Invalid, match="more work than the architecture's max_work"):
        load(allow(499), TEST[:500])


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"mask": np.zeros(8, bool)}, "must count some token"),
        ({"mask": np.ones(8, bool)}, "never the first"),
        ({"tokens": np.full(8, 258, np.int32)}, "valid indices"),
    ],
)
def test_operators_refuse_a_chat_that_has_no_loss(allow, change, problem):
    with pytest.raises(Invalid, match=problem):
        load(allow(1000), [replace(TEST[0], **change), *TEST[1:500]])


def test_pinned_base_has_no_other_metric(allow):
    with pytest.raises(Invalid, match="needs hidden chats and the metric mean"):
        load(allow(500), TEST[:500], metric="mse", target=WEIGHT)
