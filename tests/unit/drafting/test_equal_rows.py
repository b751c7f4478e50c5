"""Tests that no hidden row is a copy of a public one, for each kind of data and of split."""

from dataclasses import replace
from zipfile import ZipFile

import numpy as np
import pandas as pd
import pytest
from PIL import Image
from safetensors.numpy import load

from tests.kit.media import build_reviews
from tests.kit.prediction_files import DEADLINE, get_template
from zarathustra.authoring.competitions.creation import build_competition, init_competition
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.core.errors import Invalid
from zarathustra.datasets.class_folders import SPLIT_FILE
from zarathustra.datasets.splits import split_at_random
from zarathustra.datasets.tables.table import SPLIT_COLUMN
from zarathustra.drafting.options import Options

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

CLASS = Options(deadline=DEADLINE, target="y", baseline="linear", is_invited=True)
PAID = replace(CLASS, is_invited=False)


def make_table(rows, seed=0):
    x, noise = np.random.default_rng(seed).normal(size=(2, rows))
    return pd.DataFrame({"x": x, "y": x + noise})


def repeat(table):
    return pd.concat([table, table[: len(table) * 2 // 5]], ignore_index=True)


def list_sides(draft):
    """Return the distinct inputs of the training rows, the leaderboard and the test set."""
    files = (draft.artefacts.data, draft.artefacts.leaderboard, draft.test_set)
    return [{row.tobytes() for row in load(content)["x"]} for content in files if content]


def are_disjoint(sides):
    return sum(map(len, sides)) == len(set().union(*sides))


@pytest.mark.parametrize("kind", ["table", "ids", "sentences", "images"])
def test_random_split_keeps_equal_rows_together(tmp_path, kind):
    data = repeat(make_table(500))
    if kind == "ids":
        data = data.assign(id=range(700), code=[f"c{row}" for row in range(700)])
    elif kind == "sentences":
        data = repeat(pd.DataFrame(build_reviews(500)).drop_duplicates("review").rename(columns={"label": "y"}))
    elif kind == "images":
        images = np.random.default_rng(0).integers(0, 255, (500, 8, 8), np.uint8)[np.arange(700) % 500]
        data = {"image": images, "y": np.arange(700) % 2}
    draft = init_competition(tmp_path / "first", data, CLASS)
    (saved,) = tmp_path.glob("first.split.*")

    assert len(list_sides(draft)) == 3
    assert are_disjoint(list_sides(draft))
    assert "duplicates" not in draft.notes
    assert list(map(len, list_sides(build_competition(saved, CLASS)))) == list(map(len, list_sides(draft)))


def test_groups_of_equal_rows_give_the_exact_count_and_leave_each_class_for_training():
    equal, classes = np.repeat(np.arange(400), np.resize([1, 2, 7], 400)), np.repeat([0, 1], [1_327, 4])
    classes = classes[: len(equal)]
    split = split_at_random(np.arange(len(equal)), classes, 501, equal=equal)
    assert len(split.hidden) == 501
    assert not set(equal[split.public]) & set(equal[split.hidden])
    assert set(classes[split.public]) == {0, 1}
    pairs = split_at_random(np.arange(1_000), None, 501, equal=np.arange(1_000) // 2, min_rows=501)
    assert len(pairs.hidden) == 502


SPLITS = {
    "random": ({}, {}),
    "group": ({"shop": np.arange(1_400) // 10}, {"group": "shop"}),
    "time": ({"day": np.random.default_rng(0).permutation(1_400) + 0.5}, {"time": "day", "dropped": ["day"]}),
    "saved": ({SPLIT_COLUMN: np.random.default_rng(0).choice(["train", "train", "test", "leaderboard"], 1_400)}, {}),
}


@pytest.mark.parametrize("by", SPLITS)
@pytest.mark.parametrize("kind", [{}, {"is_predictions": True, "baseline": "best"}], ids=["models", "predictions"])
def test_copies_that_cannot_move_are_not_scored(tmp_path, by, kind):
    columns, options = SPLITS[by]
    options = replace(CLASS, **options, **kind)
    draft = init_competition(tmp_path / "p", repeat(make_table(1_000)).assign(**columns), options)
    if kind:
        with ZipFile(tmp_path / "p" / "data.zip") as archive:
            training, test = (pd.read_csv(archive.open(name), index_col="id").x for name in ("train.csv", "test.csv"))
        ids = np.array(get_template(draft).ids, int)
        scored = (ids[load(content)["x"].ravel()] for content in (draft.artefacts.leaderboard, draft.test_set))
        sides = [set(training), *(set(test[rows]) for rows in scored)]
    else:
        sides = list_sides(draft)

    assert are_disjoint(sides)
    assert ("duplicates" in draft.notes) == (by != "random")
    if by != "saved":
        assert build_competition(tmp_path / "p.split.csv", options).measure.test_rows == draft.measure.test_rows


def test_inputs_that_are_equal_by_chance_are_no_copies():
    random = np.random.default_rng(0)
    table = pd.DataFrame(random.integers(0, 7, (1_200, 3)), columns=[*"abc"])
    table = table.assign(y=table.a + random.normal(0, 2, 1_200) > 3, **{SPLIT_COLUMN: ["train", "test"] * 600})
    assert build_competition(table, PAID).measure.test_rows == 600


def test_test_set_of_copies_is_refused_unless_it_is_for_a_class():
    table = pd.concat([make_table(500)] * 2).assign(**{SPLIT_COLUMN: np.repeat(["train", "test"], 500)})
    with pytest.raises(Invalid, match="100% of the rows to hide are copies"):
        build_competition(table, PAID)
    assert "are copies" in build_competition(table, CLASS).warnings[0]


def test_next_round_scores_only_new_rows_and_saves_its_split(tmp_path):
    first = build_competition(make_table(500), CLASS)
    last = FinishedRound(first.artefacts, first.test_set, has_winner=False)
    repeat(pd.concat([make_table(500)[:100], make_table(400, seed=1)])).to_csv(tmp_path / "new.csv", index=False)
    options = Options(deadline=DEADLINE, holdout=0.5, is_invited=True)
    second = init_next_round(tmp_path / "second", last, tmp_path / "new.csv", options)
    assert are_disjoint(list_sides(second))
    corrected = init_next_round(tmp_path / "third", last, tmp_path / "second.split.csv", options)
    assert list_sides(corrected) == list_sides(second)


def test_corrected_folder_keeps_its_split(tmp_path):
    for number, pixels in enumerate(np.random.default_rng(0).integers(0, 255, (200, 8, 8), np.uint8)):
        (folder := tmp_path / "photos" / "ab"[number % 2]).mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels).save(folder / f"{number}.png")
    options = replace(CLASS, target=None, holdout=0.6)
    first = init_competition(tmp_path / "first", tmp_path / "photos", options)
    (tmp_path / "first.split.csv").rename(tmp_path / "photos" / SPLIT_FILE)
    (tmp_path / "photos" / "a" / "0.png").unlink()
    second = init_competition(tmp_path / "second", tmp_path / "photos", options)

    assert all(new <= old for new, old in zip(list_sides(second), list_sides(first), strict=True))
    assert "not images" not in second.notes


def test_hidden_text_lacks_the_passages_of_the_public_text(tmp_path):
    lines = [f"{number} is followed by {number + 1}.\n" for number in range(2_000)]
    (tmp_path / "a.txt").write_text("".join(lines[:1_600] + lines[100:200] + lines[1_600:]))
    draft = build_competition(tmp_path / "a.txt", Options(deadline=1))
    hidden = bytes(load(draft.test_set)["text"].tolist()).decode()
    assert sum(f"\n{line}" in hidden for line in lines[100:200]) <= 4
    assert lines[1_900] in hidden

    (tmp_path / "twice.txt").write_text(2 * "".join(lines))
    with pytest.raises(Invalid, match="100% of the hidden text"):
        build_competition(tmp_path / "twice.txt", Options(deadline=1))
