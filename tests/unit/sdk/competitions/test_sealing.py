"""Tests that a competition's public files reveal no hidden label, and that its release key fits its test set."""

import shutil
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import mean_score
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.release_key import find_private_key
from zarathustra.sdk.competitions.creation import Options, build_competition, init_competition
from zarathustra.sdk.competitions.sealing import Secrets, unseal_leaderboard
from zarathustra.sdk.projects.folder import locate_test_set
from zarathustra.sdk.publishing.folders import NO_RELEASE_KEY, load_project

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
    assert [load_project(tmp_path / name).warnings for name in "ab"] == [[], [NO_RELEASE_KEY]]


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
