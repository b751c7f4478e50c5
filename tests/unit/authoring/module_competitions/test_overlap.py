"""Overlapping test rows of a module keep their order, and no public file gives their targets away."""

import numpy as np
import pytest
import torch
from safetensors.numpy import load
from torch import nn

from tests.kit.module_competitions import create
from tests.kit.windows import HISTORY, LAYOUTS, ROWS, forecast
from zarathustra.authoring.module_competitions import budget
from zarathustra.authoring.module_competitions.overlap import Order, count_gap_rows, find_overlap, measure_leak
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import select_rows
from zarathustra.sdk.competitions.sealing import unseal_leaderboard

BACKWARDS, SHUFFLE = slice(None, None, -1), np.random.default_rng(0).permutation(ROWS)
TRAIN, TEST = forecast(1, rows=100), forecast(2)


def find(rows):
    return find_overlap(rows, [name for name in rows if name != "y"], ["y"])


def measure(hidden, public, overlap):
    return measure_leak(hidden, [public], overlap.series, ["y"] if hidden["y"].dtype.kind == "f" else [])


@pytest.mark.parametrize("layout", LAYOUTS)
def test_order_is_found_in_either_direction_and_only_shuffled_rows_leak(layout):
    rows = LAYOUTS[layout](0)
    overlap, shuffled = find(rows), select_rows(rows, SHUFFLE)
    assert (overlap.order, find(select_rows(rows, BACKWARDS)).order) == (Order.OLDEST_FIRST, Order.NEWEST_FIRST)
    assert find(shuffled).order in (Order.SHUFFLED, Order.INDEPENDENT)

    gap = count_gap_rows(rows["y"], overlap.distance)
    assert measure(select_rows(rows, slice(250 + gap, None)), select_rows(rows, slice(250)), overlap) < 0.01
    assert measure(rows, LAYOUTS[layout](1), overlap) < 0.03
    assert measure(select_rows(shuffled, slice(250, None)), select_rows(shuffled, slice(250)), find(shuffled)) > 0.2


@pytest.mark.parametrize("layout", ["many steps", "two steps", "stride of 5", "day ahead", "time first", "day by day"])
def test_gap_is_the_smallest_that_separates_the_targets(layout):
    rows = LAYOUTS[layout](0)
    end = 250 + count_gap_rows(rows["y"], find(rows).distance)
    assert not np.isin(rows["y"][end:], rows["y"][:250]).any()
    assert np.isin(rows["y"][end - 1], rows["y"][:250]).any()


def build_texts(random):
    lengths = random.integers(4, HISTORY, ROWS)[:, None]
    mask = np.arange(HISTORY) < lengths
    return {"ids": mask * (random.zipf(1.5, mask.shape) % 99 + 1), "mask": mask, "positions": mask * np.arange(HISTORY)}


@pytest.mark.parametrize(
    "build",
    [
        build_texts,
        lambda random: {"x": random.normal(size=(ROWS, HISTORY)).cumsum(axis=1)},
        lambda random: {"x": np.sin(random.uniform(0, 7, (ROWS, 1)) + np.arange(HISTORY) / 3)},
        lambda random: {"image": np.pad(random.random((ROWS, 4, 4)), [(0, 0), (3, 3), (3, 3)])},
        lambda random: {"x": random.poisson(0.5, (ROWS, 8))},
        lambda random: {"image": np.pad(random.integers(9, size=(ROWS, 4, 4)), [(0, 0), (3, 3), (3, 3)])},
        lambda random: {"user": np.arange(ROWS) // 20, "item": random.integers(5, size=ROWS)},
        lambda random: {"x": random.random(ROWS), "hours": (np.arange(ROWS)[:, None] + np.arange(HISTORY)) % 24},
    ],
)
def test_independent_rows_that_are_sorted_by_label_neither_overlap_nor_leak(build):
    rows = build(np.random.default_rng(0)) | {"y": (np.arange(ROWS) // 200).astype(np.float32)}
    overlap = find(rows)
    assert overlap.order is Order.INDEPENDENT
    assert measure(select_rows(rows, SHUFFLE[250:]), select_rows(rows, SHUFFLE[:250]), overlap) < 0.03


def create_forecaster(folder, **changes):
    module = nn.Linear(HISTORY, 6, bias=False)
    module.weight.data = torch.tensor(np.linalg.lstsq(TRAIN["x"], TRAIN["y"], rcond=None)[0].T.copy())
    return create(folder / "p", **{"data": TRAIN, "test": TEST, "module": module, "metric": "mse"} | changes)


@pytest.mark.parametrize("given", [slice(None), BACKWARDS])
def test_leaderboard_gets_the_oldest_windows_and_no_hidden_target(tmp_path, given):
    draft = create_forecaster(tmp_path, test=select_rows(TEST, given))
    shown, hidden = unseal_leaderboard(draft.artefacts.leaderboard, draft.leaderboard_labels), load(draft.test_set)
    np.testing.assert_equal(shown["x"], TEST["x"][:250])
    np.testing.assert_equal(hidden["y"], TEST["y"][255:])
    assert not np.isin(hidden["y"], np.append(shown["x"], shown["y"])).any()
    assert draft.notes["test rows"].startswith("not taken as independent")
    assert (draft.notes["gap"][:10], draft.warnings) == ("5 left out", [])


@pytest.mark.parametrize(
    ("changes", "warning"),
    [
        ({"test": select_rows(TEST, SHUFFLE), "ordered": False}, "overlap, but are shuffled"),
        ({"ordered": False}, "would give away about 9"),
        ({"test": TEST | {"day": np.arange(ROWS) // 24}, "group": "day"}, "would give away about"),
    ],
)
def test_leaderboard_that_would_leak_is_dropped_and_its_rows_stay_hidden(tmp_path, changes, warning):
    draft = create_forecaster(tmp_path, **changes)
    assert (draft.artefacts.leaderboard, draft.leaderboard_labels, draft.measure.test_rows) == (b"", b"", ROWS)
    assert warning in " ".join(draft.warnings)
    assert draft.warnings[-1].startswith("There is no leaderboard")
    assert "see the warning" in draft.notes["leaderboard"]


def test_rows_of_a_dropped_leaderboard_never_exceed_the_operators_budget(tmp_path, monkeypatch):
    monkeypatch.setattr(budget, "count_scorable_rows", lambda *_, **__: 800)
    draft = create_forecaster(tmp_path, ordered=False)
    assert (len(load(draft.test_set)["y"]), draft.artefacts.leaderboard) == (750, b"")
    assert draft.notes["unused"].startswith("250 test rows")
    assert "engine" not in draft.notes


def scale(rows, axis):
    """Normalize windows column by column (axis 0), or one by one (axis 1)."""
    windows = np.hstack([rows["x"], rows["y"]])
    scaled = (windows - windows.mean(axis, keepdims=True)) / windows.std(axis, keepdims=True)
    return {"x": scaled[:, :HISTORY], "y": scaled[:, HISTORY:]}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"test": select_rows(TEST, SHUFFLE)}, "overlap, but are shuffled.*To accept that, pass `ordered=False`"),
        ({"test": select_rows(scale(TEST, 0), SHUFFLE)}, "overlap, but are shuffled"),
        ({"test": select_rows(scale(TEST, 1), SHUFFLE)}, "overlap, but are shuffled"),
        ({"test": select_rows(TEST, BACKWARDS), "ordered": True}, "seem to be newest first"),
        ({"test": select_rows(TEST, SHUFFLE), "ordered": True}, "seem to be shuffled"),
    ],
)
def test_overlapping_rows_that_are_not_in_time_order_are_refused(tmp_path, changes, message):
    with pytest.raises(Invalid, match=message):
        create_forecaster(tmp_path, **changes)
    assert not (tmp_path / "p").exists()


@pytest.mark.parametrize("prepare", [lambda rows: rows, lambda rows: scale(rows, 1)], ids=["raw", "scaled"])
def test_hidden_targets_among_the_training_rows_are_refused(tmp_path, prepare):
    windows = prepare(forecast(2, rows=2 * ROWS))
    train, test = (select_rows(windows, slice(first, None, 2)) for first in (0, 1))
    with pytest.raises(Invalid, match=r"The training rows overlap the hidden ones, and give away about (99|100)%"):
        create_forecaster(tmp_path, data=train, test=test)


@pytest.mark.parametrize(("axis", "ordered"), [(0, None), (1, True)], ids=["each column", "each window"])
def test_scaled_windows_keep_their_order(tmp_path, axis, ordered):
    test = scale(TEST, axis)
    assert find(test).order is find(test | {"x": test["x"][:, ::-1]}).order is Order.OLDEST_FIRST
    draft = create_forecaster(tmp_path, test=test, ordered=ordered)
    shown = unseal_leaderboard(draft.artefacts.leaderboard, draft.leaderboard_labels)
    np.testing.assert_equal(shown["x"], test["x"][:250])
    np.testing.assert_equal(load(draft.test_set)["y"], test["y"][250:])
    assert not np.array_equal(load(draft.artefacts.leaderboard)["x"], test["x"][:250])
    assert draft.artefacts.spec.metadata.dataset.ordered is ordered


def create_detector(folder, *events, **changes):
    """Write a competition on windows in time order, of which these ranges are positive."""
    train, test = ({"x": rows["x"], "y": np.zeros(len(rows["x"]), int)} for rows in (TRAIN, TEST))
    train["y"][::2] = 1
    for start, stop in events:
        test["y"][start:stop] = 1
    return create(
        folder / "p", **{"data": train, "test": test, "module": nn.Linear(HISTORY, 1), "metric": "auc"} | changes
    )


@pytest.mark.parametrize(
    ("events", "metric", "cause"),
    [
        ([(400, 410), (800, 810)], "auc", "on its rows, the metric is undefined"),
        ([(100, 110), (800, 803)], "auc", "without its rows, the metric is undefined"),
        ([(0, 200)], "accuracy", "it would take all of the class 1"),
    ],
)
def test_leaderboard_is_dropped_if_the_order_leaves_a_part_without_a_class(tmp_path, events, metric, cause):
    draft = create_detector(tmp_path, *events, metric=metric)
    np.testing.assert_equal(load(draft.test_set)["x"], TEST["x"])
    assert cause in " ".join(draft.warnings)


def test_single_event_is_refused_unless_shuffling_is_accepted(tmp_path):
    for ordered in (None, True):
        with pytest.raises(Invalid, match="once a short period is left out"):
            create_detector(tmp_path, (505, 525), ordered=ordered)
    draft = create_detector(tmp_path, (505, 525), ordered=False)
    assert "overlap, but are shuffled" in draft.warnings[0]
    assert draft.artefacts.leaderboard == b""
