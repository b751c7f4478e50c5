"""Tests that a competition's public files reveal no hidden label, and that its release key fits its test set."""

import shutil
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load

from zarathustra.authoring.competitions.creation import Options, build_competition, init_competition
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import mean_score
from zarathustra.datasets.tables.table import SPLIT_COLUMN
from zarathustra.drafting.options import Secrets
from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.release_key import find_private_key
from zarathustra.sdk.competitions.sealing import unseal_leaderboard
from zarathustra.sdk.projects.folder import locate_test_set
from zarathustra.sdk.publishing.folders import NO_RELEASE_KEY, load_project

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

ROWS = 2_400
RANDOM = np.random.default_rng(0)
PRICES = np.sort(RANDOM.normal(size=ROWS))
SORTED = {"size": PRICES + RANDOM.normal(size=ROWS), "day": np.arange(ROWS) // 12, "price": PRICES}
OPTIONS = Options(deadline=4_000_000_000, target="price", baseline="linear", is_invited=True)


@pytest.mark.parametrize("split", [{}, {"group": "day"}, {"time": "day"}], ids=["random", "group", "time"])
def test_order_of_the_leaderboard_cannot_be_repeated_without_the_salt(split: dict[str, str]) -> None:
    drafts = [build_competition(SORTED, replace(OPTIONS, secrets=Secrets(labels_salt=salt), **split)) for salt in "ab"]
    published = [load(one.leaderboard_labels)["target"] for one in drafts]
    restored = [unseal_leaderboard(one.artefacts.leaderboard, one.leaderboard_labels) for one in drafts]

    assert abs(np.corrcoef(published)[0, 1]) < 0.2
    np.testing.assert_equal(*restored)


def test_each_project_gets_its_own_secrets_and_only_the_test_set_has_the_key(tmp_path: Path) -> None:
    first, second = (init_competition(tmp_path / name, SORTED, OPTIONS) for name in "ab")
    key = find_private_key(first.test_set, parse_metadata(first.artefacts.metadata).release_key)

    np.testing.assert_equal(load(first.test_set), load(second.test_set))
    assert first.test_set != second.test_set
    assert first.leaderboard_labels != second.leaderboard_labels
    holders = [path for path in tmp_path.rglob("*.*") if key.hex().encode() in path.read_bytes()]
    assert holders == [locate_test_set(tmp_path / "a")]
    with pytest.raises(Invalid, match="lacks this project's release key"):
        load_project(tmp_path / "a", locate_test_set(tmp_path / "b"))

    metadata = tmp_path / "b" / "metadata.json"
    metadata.write_text(metadata.read_text().replace("releaseKey", "unknown"))
    assert [NO_RELEASE_KEY in load_project(tmp_path / name).findings for name in "ab"] == [False, True]


def test_repeated_run_keeps_the_secret_files_and_other_rows_never_get_their_key(tmp_path: Path) -> None:
    first = init_competition(tmp_path / "a", SORTED, OPTIONS)
    shutil.rmtree(tmp_path / "a")

    with pytest.raises(Invalid, match="a different test set has this name"):
        init_competition(tmp_path / "a", SORTED, replace(OPTIONS, holdout=0.4))
    assert init_competition(tmp_path / "a", SORTED, OPTIONS).artefacts == first.artefacts


def test_published_score_of_baseline_predictions_is_no_checksum_of_the_labels(tmp_path: Path) -> None:
    (tmp_path / "inputs.txt").write_text("The inputs.")
    ids = np.arange(ROWS)
    tables = {"solution": {"id": ids, "price": PRICES}, "model": {"id": ids, "price": SORTED["size"] / 2}}
    draft = build_competition(tmp_path, replace(OPTIONS, baseline="best", **tables))
    published = parse_metadata(draft.artefacts.metadata).baseline_score

    assert published % 1_000 == 0
    assert published == pytest.approx(mean_score(draft.validation.runs[draft.validation.baseline]), rel=0.01)


def list_hidden_days(labels: np.ndarray) -> set[float]:
    table = {"day": np.arange(len(labels)) + 0.5, "price": labels}
    return set(load(build_competition(table, OPTIONS).test_set)[INPUT].ravel())


@pytest.mark.parametrize("has_classes", [True, False], ids=["stratified", "sorted within groups"])
def test_split_that_would_reveal_labels_cannot_be_repeated_without_them(has_classes: bool) -> None:
    values = np.random.default_rng(0).normal(size=(2, 400, 5))
    truth, guess = (values > 0 if has_classes else np.sort(values)).reshape(2, -1)
    hidden = list_hidden_days(truth)

    assert hidden == list_hidden_days(truth if has_classes else np.nextafter(truth, 9))  # CSV parsers differ this much
    assert len(hidden & list_hidden_days(guess)) < 0.4 * len(hidden)  # 0.3 by chance


def test_class_sizes_do_not_reveal_the_split_of_a_sorted_table() -> None:
    def list_hidden_positions(seed: int) -> set[int]:
        days = np.sort(np.random.default_rng(seed).permutation(2_000).reshape(2, -1)).ravel() + 0.5
        draft = build_competition({"day": days, "price": np.arange(2_000) // 1_000}, OPTIONS)
        return set(np.flatnonzero(np.isin(days, load(draft.test_set)[INPUT][:, 0])))

    hidden = list_hidden_positions(0)
    assert hidden == list_hidden_positions(0)
    assert len(hidden & list_hidden_positions(1)) < 0.4 * len(hidden)


def test_split_of_a_table_without_any_order_is_secret_too() -> None:
    first, second = (list_hidden_days(np.random.default_rng(seed).normal(size=2_000)) for seed in range(2))
    assert len(first & second) < 0.4 * len(first)


@pytest.mark.parametrize("kind", ["table", "sentences", "images"])
def test_public_files_do_not_depend_on_hidden_rows(kind: str) -> None:
    def make_inputs(seed: int) -> np.ndarray:
        values = np.random.default_rng(seed).integers(0, 99 + 99 * seed, (1_000, 8, 8), np.uint8)
        texts = np.array([" ".join(f"word{one}" for one in row[: 1 + seed].flat) for row in values], object)
        return {"table": values.mean(axis=(1, 2)), "sentences": texts, "images": values}[kind]

    inputs, labels = make_inputs(0), np.random.default_rng(2).normal(size=1_000)
    options = replace(OPTIONS, secrets=Secrets())
    labels = np.sort(1 * (labels > 0)) if kind == "images" else labels
    hidden = np.arange(1_000) % 2 == 1
    marks = {SPLIT_COLUMN: np.where(hidden, "test", "train").tolist()}
    first = build_competition({"x": inputs, "price": labels, **marks}, options)
    inputs[hidden] = make_inputs(1)[hidden]
    labels[hidden] += kind != "images"
    second = build_competition({"x": inputs, "price": labels, **marks}, options)

    assert (first.artefacts, first.terms) == (second.artefacts, second.terms)
    assert first.test_set != second.test_set
