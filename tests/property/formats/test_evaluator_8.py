"""Hostile `evaluator/8` files get a reason or a score, and files from later releases get no verdict."""

import json
from contextlib import suppress

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.holdout import HIDDEN_ROWS, TEST_SET, build_rows, holdout_evaluator, mean_evaluator
from tests.kit.scoring.open_models import open_architecture
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import mean_score
from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.opt_in import list_used_formats, require_known_format
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.holdout import OUT_OF_RANGE, join_blocks
from zarathustra.scoring.rows import RowScorer

ROWS = build_rows(HIDDEN_ROWS, seed=2)
OUTPUTS = ROWS["x"].astype(float)
KEYS = ["name", "best", "scale", "target", "targets", "target_scale", "weight", "gain", "metric", "format", "outputs"]
EDGES = [0, -1, 1e-29, -1e29, 1e-320, 10**400, "mean", "mse", "large", "y", "plain", "evaluator/6", [], {}, None, True]
VALUES = st.sampled_from(EDGES) | st.floats() | st.integers() | st.text(max_size=45)
SCALED = holdout_evaluator("mse", format="evaluator/8", target_scale=4)


def score(evaluator, outputs=OUTPUTS, architecture=SQUARE):
    spec = ProjectSpec(architecture=architecture, evaluator=evaluator, preprocessing=b"")
    loaded = spec.load_evaluator(TEST_SET, BLOCKS)
    (targets,) = loaded.compute_targets(loaded.data.tensors)
    measured = RowScorer.of(*loaded.goals).measure(outputs, targets)
    return spec.measure, join_blocks(spec.architecture, loaded, measured).scores


@given(
    st.sampled_from([mean_evaluator(), SCALED]),
    st.dictionaries(st.sampled_from(KEYS), VALUES, max_size=2),
    st.sampled_from(KEYS),
    st.sampled_from([1, 1e38, -1e307]),
)
def test_hostile_file_is_rejected_or_has_a_score_that_can_be_shown(valid, changes, removed, size):
    document = {key: value for key, value in json.loads(valid).items() if key != removed} | changes
    with suppress(Invalid):
        measure, scores = score(json.dumps(document).encode(), size * np.abs(OUTPUTS))
        assert max(map(abs, scores)) <= MAX_SCORE_MICRO
        assert measure.format_score(mean_score(scores)).isprintable()


@given(st.floats(-1e6, 1e6), st.integers(-20, 10), st.sampled_from([-1, 1]), st.booleans())
def test_score_is_the_unclipped_mean_in_the_owners_unit(best, power, sign, is_weighted):
    scale = sign * 2.0**power
    outputs = best + OUTPUTS / scale  # half of them are better than `best`
    outputs[ROWS["large"].argmax()] += 3000 / scale
    weight = {"weight": "large"} if is_weighted else {}
    measure, scores = score(mean_evaluator(best=best, scale=scale, **weight), outputs)
    expected = np.average(outputs[:, 0], weights=ROWS["large"] if is_weighted else None)
    assert measure.to_value(mean_score(scores)) == pytest.approx(expected, abs=2e-6 / abs(scale), rel=0)
    assert mean_score(scores) < 0


@pytest.mark.parametrize("value", [1e6, -1e6, -1e308])
def test_block_beyond_the_range_gets_the_worst_score_on_either_side(value):
    outputs = OUTPUTS.copy()
    outputs[:2] = value
    assert score(mean_evaluator(scale=4), outputs)[1] == OUT_OF_RANGE


@pytest.mark.parametrize(
    "evaluator",
    [
        *(mean_evaluator(scale=scale) for scale in (0, True, "1", 1e30, 10**400)),
        *(mean_evaluator(name=name) for name in ("", "[a](b)", "a\n", "é", "a" * 41, 1)),
        mean_evaluator(best=2e6),
        mean_evaluator(target="y"),
        mean_evaluator(loss_range=1),
        mean_evaluator(format="evaluator/6"),
        holdout_evaluator("mean", format="evaluator/6"),
        holdout_evaluator(format="evaluator/6", target_scale=2),
        holdout_evaluator(format="evaluator/8", target_scale=1e-200),
        holdout_evaluator("accuracy", format="evaluator/8", target_scale=2),
    ],
)
def test_malformed_file_is_rejected(evaluator):
    with pytest.raises(Invalid):
        score(evaluator)


def test_graph_must_be_the_owners_and_return_one_number():
    with pytest.raises(Invalid, match="one output for each row"):
        score(mean_evaluator(), np.tile(OUTPUTS, 2))
    with pytest.raises(Invalid, match="needs a fixed architecture"):
        score(mean_evaluator(), architecture=open_architecture())


@given(st.sampled_from(["evaluator", "architecture"]), st.integers(0, 15) | st.integers(0, 9999))
def test_operators_abstain_exactly_on_later_versions(kind, version):
    files = {"evaluator": mean_evaluator(), "architecture": SQUARE}
    files[kind] = json.dumps({"format": f"{kind}/{version}"}).encode()
    if version > {"evaluator": 14, "architecture": 6}[kind]:
        with pytest.raises(Retry, match="needs a newer release"):
            require_known_format(**files)
    else:
        require_known_format(**files)


def test_format_must_be_enabled():
    assert list_used_formats(SQUARE, mean_evaluator()) == ["evaluator/8"]
