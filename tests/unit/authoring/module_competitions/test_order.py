"""A module's test rows keep their order, unless they are sorted by their label or the order would cost something."""

from hashlib import sha256

import numpy as np
import pytest
from safetensors.numpy import load
from torch import nn

from tests.kit.module_competitions import FEATURES, build_rows, create, cross_entropy
from zarathustra.authoring.module_competitions.splitting import is_exactly_sorted
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import hash_rows, select_rows

ROWS, SHOWN = 1000, 250
TEST = build_rows(ROWS, 1)
BY_CLASS = select_rows(TEST, np.argsort(TEST["label"], kind="stable"))


def assert_in_order(draft, test, first=SHOWN):
    np.testing.assert_equal(load(draft.test_set)["x"], test["x"][first:])


def assert_shuffled(draft, test, first=SHOWN):
    """Compare with the split of release 0.10.0, which the inputs' digests decide."""
    seed = int.from_bytes(sha256(b"".join(hash_rows(test, ["x"]))).digest())
    assert_in_order(draft, select_rows(test, np.random.default_rng(seed).permutation(ROWS)), first)
    assert bool(draft.artefacts.leaderboard) == bool(first)


def list_order_warnings(draft):
    return [warning for warning in draft.warnings if "ordered=" in warning]


def mark(*events):
    """Return labels that are 1 in these ranges of rows."""
    labels = np.zeros(ROWS, int)
    for start, stop in events:
        labels[start:stop] = 1
    return labels


@pytest.mark.parametrize(
    ("target", "is_numeric", "expected"),
    [
        (np.repeat([2, 0, 1], 9), False, True),
        (np.repeat(np.arange(50), 2), False, True),
        (np.eye(3)[np.repeat([2, 0, 1], 9)], True, True),
        (np.tile(np.repeat(np.arange(6), 20), 3), False, False),
        (np.repeat([0, 1, 0], [20, 20, 1]), False, False),
        (np.array([3, 1, 4, 0, 2]), False, False),
        (np.zeros(9), False, False),
        (np.array([[0.5], [0.5], [0.7], [2.0]]), True, True),
        (np.array([9, 4, 4, 0], np.uint8), True, True),
        (np.repeat([0.3, 0.1, 0.2], 9), True, False),
        (np.arange(40.0).reshape(-1, 2), True, False),
    ],
)
def test_only_one_run_for_each_class_or_a_monotonic_number_is_exactly_sorted(target, is_numeric, expected):
    assert is_exactly_sorted(target, is_numeric=is_numeric) is expected


def test_rows_keep_their_order_without_their_duplicates(tmp_path):
    draft = create(tmp_path / "p", test=select_rows(TEST, np.insert(np.arange(ROWS), 600, [3, 400])))
    assert_in_order(draft, TEST)
    assert list_order_warnings(draft) == []


def test_classes_that_recur_in_long_runs_keep_their_order(tmp_path):
    test = TEST | {"label": np.arange(ROWS) // 112 % 3}
    assert_in_order(create(tmp_path / "p", test=test), test)


def test_rerun_in_another_order_does_not_replace_the_test_set(tmp_path):
    draft = create(folder := tmp_path / "p", ordered=False)
    assert_shuffled(draft, TEST)
    folder.rename(tmp_path / "published")
    with pytest.raises(Invalid, match="a different test set has this name"):
        create(folder)
    assert create(folder, ordered=False).test_set == draft.test_set


@pytest.mark.parametrize(("changes", "first"), [({}, SHOWN), ({"loss": cross_entropy}, 0)])
def test_rows_that_are_sorted_by_class_are_shuffled_without_a_warning(tmp_path, changes, first):
    draft = create(tmp_path / "p", test=BY_CLASS, **changes)
    assert_shuffled(draft, BY_CLASS, first)
    assert "sorted by label" in draft.notes["test rows"]
    assert list_order_warnings(draft) == []


def test_sorted_numbers_may_be_a_trend_and_need_a_declared_order(tmp_path):
    test = TEST | {"label": np.linspace(2, 0, ROWS)}
    data = build_rows(300, 0) | {"label": np.linspace(0, 2, 300)}
    job = {"data": data, "test": test, "module": nn.Linear(FEATURES, 1), "metric": "rmse"}
    with pytest.raises(Invalid, match=r"may be a trend.*`ordered=True`.*`ordered=False`"):
        create(tmp_path / "p", **job)
    assert_shuffled(create(tmp_path / "p", **job, ordered=False), test)


def build_job(labels, metric):
    data = {"x": build_rows(ROWS, 0)["x"], "label": np.random.default_rng(0).permutation(labels)}
    outputs = labels.shape[1] if labels.ndim == 2 else labels.max() + 1
    return {"data": data, "test": TEST | {"label": labels}, "module": nn.Linear(FEATURES, outputs), "metric": metric}


@pytest.mark.parametrize(
    ("labels", "metric", "cost"),
    [
        (mark((505, 525)), "auc", "the metric is undefined"),
        (mark((400, 420), (800, 820)), "auc", "there would be no leaderboard: on its rows, the metric is undefined"),
        (mark((100, 120), (800, 803)), "auc", "the metric is undefined"),
        (mark((50, 200)), "accuracy", "there would be no leaderboard: the rows are sorted by their label"),
        (np.stack([np.arange(ROWS) % 2, mark((510, 520))], axis=1), "auc", "(column|tag) 1"),
    ],
)
def test_runs_of_labels_whose_order_would_cost_the_metric_or_the_leaderboard_are_refused(
    tmp_path, labels, metric, cost
):
    with pytest.raises(Invalid, match=f"come in runs.*{cost}.*`ordered=False`"):
        create(tmp_path / "p", **build_job(labels, metric))


def test_runs_of_labels_are_shuffled_for_a_class_with_a_warning(tmp_path):
    draft = create(tmp_path / "p", **build_job(mark((505, 525)), "auc"), prize=None, invited=True)
    assert "and shuffled, because in their order" in draft.notes["test rows"]
    assert "come in runs" in " ".join(draft.warnings)


def test_rows_are_shuffled_without_a_warning_if_chance_has_put_a_class_first(tmp_path):
    job = build_job(np.arange(ROWS) % 2 + 2 * mark((10, 11), (90, 91), (200, 201)), "f1")
    draft = create(tmp_path / "p", **job)
    assert_shuffled(draft, job["test"])
    assert "would lack the class 2" in draft.notes["test rows"]
    assert list_order_warnings(draft) == []


def test_masks_are_shuffled_if_only_the_first_ones_have_a_class(tmp_path):
    def build_masks(rows):
        x = np.random.default_rng(rows).normal(size=(rows, 1, 4, 4)).astype(np.float32)
        label = (x[:, 0] > 0).astype(int)
        label[:20, 0] = 2
        return {"x": x, "label": label}

    test = build_masks(ROWS)
    draft = create(tmp_path / "p", data=build_masks(64), test=test, module=nn.Conv2d(1, 3, 1), metric="miou")
    assert_shuffled(draft, test)
    assert "would lack the class 2" in draft.notes["test rows"]
