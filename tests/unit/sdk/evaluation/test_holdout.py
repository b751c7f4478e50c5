"""Tests that `score_test_set` tells the owner why a test set or baseline cannot be used."""

from dataclasses import replace

import pytest
from safetensors.numpy import load, save

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import HIDDEN_ROWS, TEST_SET, TRAINING_FILE, holdout_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.definition import Artefacts

ARTEFACTS = Artefacts(SQUARE, square_parameters(noise=0.5), holdout_evaluator(), b"{}", TRAINING_FILE)


@pytest.mark.parametrize(
    ("changes", "test_set", "message"),
    [
        ({}, TRAINING_FILE, "not what the evaluator declares"),
        ({"evaluator": holdout_evaluator(holdout={"rows": HIDDEN_ROWS, "codec": "dag-pb"})}, TEST_SET, "must be raw"),
        ({"evaluator": holdout_evaluator("mse"), "parameters": square_parameters(noise=50)}, TEST_SET, "beyond ±1000"),
        (
            {"evaluator": holdout_evaluator("auroc")},
            save(load(TEST_SET) | {"large": 0 * load(TEST_SET)["large"]}),
            "undefined for one class",
        ),
    ],
    ids=["rows", "codec", "range", "one class"],
)
async def test_unusable_test_set_or_baseline_is_rejected_with_the_cause(
    changes: dict[str, bytes], test_set: bytes, message: str
) -> None:
    with pytest.raises(Invalid, match=message):
        await score_test_set(replace(ARTEFACTS, **changes), test_set)


async def test_baseline_with_a_score_out_of_range_is_refused() -> None:
    unusable = replace(ARTEFACTS, evaluator=holdout_evaluator("mse"), parameters=square_parameters(noise=50))
    with pytest.raises(Invalid, match="beyond ±1000"):
        await score_test_set(unusable, TEST_SET)
