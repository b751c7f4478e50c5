"""Tests for the rows that `project init --prize` sets aside for the public leaderboard."""

import json
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import load

from tests.kit.table_competitions import create
from zarathustra.core.errors import Invalid
from zarathustra.datasets.splits import Split, set_aside_leaderboard
from zarathustra.drafting.options import Options
from zarathustra.drafting.splitting import split_rows
from zarathustra.formats.metadata import parse_metadata
from zarathustra.relaying.public_split import build_public_split
from zarathustra.sdk.competitions.leaderboard_rows import predict_rows
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")


def split(rows: int, keys: Any = None, *, classes: Any = None, outputs: int = 1, **options: Any) -> Split:
    chosen = Options(**{"deadline": 1, "prize": "1 ETH", **options})
    distinct = np.arange(rows, dtype=np.uint64)
    return split_rows(np.arange(rows), keys, chosen, inputs=distinct, classes=classes, most=15_000, outputs=outputs)


@pytest.mark.parametrize(
    ("rows", "outputs", "expected"), [(1_999, 1, 0), (2_000, 1, 200), (100_000, 1, 5_000), (100_000, 500, 500)]
)
def test_leaderboard_takes_a_tenth_of_the_rows_within_limits(rows: int, outputs: int, expected: int) -> None:
    found, without_prize = split(rows, outputs=outputs), split(rows, prize=None)
    assert (len(found.leaderboard), len(without_prize.leaderboard)) == (expected, 0)
    assert found.hidden.tolist() == without_prize.hidden.tolist()
    assert sorted([*found.public, *found.leaderboard, *found.hidden]) == list(range(rows))


def test_random_leaderboard_is_stratified() -> None:
    classes = (np.arange(5_000) % 50 == 0).astype(int)
    assert classes[split(5_000, classes=classes).leaderboard].sum() == pytest.approx(10, abs=1)


@pytest.mark.parametrize("seed", range(5))
def test_leaderboard_shares_no_group_with_the_other_rows(seed: int) -> None:
    groups = np.random.default_rng(seed).integers(0, 600, 6_000).astype(float)
    found = split(6_000, groups, group="patient")
    assert 550 < len(found.leaderboard) <= 600
    assert not {*groups[found.leaderboard]} & {*groups[found.public], *groups[found.hidden]}


@pytest.mark.parametrize("seed", range(5))
def test_leaderboard_lies_between_training_and_test_rows_in_time(seed: int) -> None:
    times = np.random.default_rng(seed).integers(0, 90, 6_000).astype(float)
    found = split(6_000, times, time="day")
    assert times[found.public].max() < times[found.leaderboard].min()
    assert times[found.leaderboard].max() < times[found.hidden].min()


def test_coarse_times_give_no_leaderboard_and_keep_the_training_rows() -> None:
    found = split(6_000, np.arange(6_000.0) // 2_000, time="year")
    assert (len(found.public), len(found.leaderboard)) == (4_000, 0)


def test_folder_has_the_inputs_and_only_a_private_file_beside_it_has_the_labels(tmp_path: Path) -> None:
    rng = np.random.default_rng(0)
    table = pd.DataFrame({"a": rng.normal(size=2_400), "w": rng.uniform(1, 2, 2_400)})
    made = create(tmp_path, table.assign(y=2 * table.a + rng.normal(size=2_400) / 10), prize="1 ETH", weight="w")
    inputs, secret = made.folder / "leaderboard.safetensors", tmp_path / "project.leaderboard-labels.safetensors"
    entry = parse_metadata(load_project(made.folder).artefacts.metadata).leaderboard
    assert (entry.rows, entry.inputs, entry.labels) == (240, *(compute_cid(f.read_bytes()) for f in (inputs, secret)))
    assert secret.stat().st_mode & 0o077 == 0
    (x,), labels = load(inputs.read_bytes()).values(), load(secret.read_bytes())
    assert labels.keys() == {"target", "weight"}
    assert labels["target"] == pytest.approx(2 * x[:, 0], abs=0.5)
    assert not {*x[:, 0]} & {*made.public.a.astype("float32"), *load(made.draft.test_set)["x"][:, 0]}

    inputs.unlink()
    with pytest.raises(Invalid, match=r"leaderboard\.safetensors is missing"):
        load_project(made.folder)


@pytest.mark.parametrize("entry", ["yes", {"rows": 300}, {"rows": 300, "inputs": "../x", "labels": "../y"}])
def test_malformed_leaderboard_entry_counts_as_none(entry: object) -> None:
    document = {"format": "metadata/1", "title": "Houses", "leaderboard": entry}
    assert parse_metadata(json.dumps(document).encode()).leaderboard is None


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["images", "fixed architecture"])
def test_baseline_predicts_the_leaderboard_rows_far_better_than_chance(kind: str, tmp_path: Path) -> None:
    rng = np.random.default_rng(0)
    classes = rng.integers(0, 3, 2_000)
    pixels = (rng.integers(0, 80, (2_000, 8, 8)) + 80 * classes[:, None, None]).astype(np.uint8)
    np.savez(tmp_path / "images.npz", image=pixels, y=classes)
    data = tmp_path / "images.npz" if kind == "images" else pd.DataFrame({"a": pixels[:, 0, 0], "y": classes})
    draft = create(tmp_path, data, prize="1 ETH", metric="accuracy", has_classes=True, is_fixed=True, kept=["a"]).draft
    files = draft.artefacts
    rows = parse_metadata(files.metadata).leaderboard.rows  # equal rows stay together, so it can exceed 200
    predictions = predict_rows(files.spec, files.parameters, files.leaderboard, rows=rows)
    public = build_public_split(files.spec, draft.leaderboard_labels, rows)
    assert public.score(predictions) > 700_000


def test_equal_rows_that_cannot_add_up_to_the_smallest_leaderboard_give_a_larger_one() -> None:
    split = Split(public=np.arange(1_400), hidden=np.arange(1_400, 2_000))
    with_leaderboard = set_aside_leaderboard(split, outputs=1, equal=split.public // 7)
    assert len(with_leaderboard.leaderboard) == 203
