"""Tests that correcting a class's table hides no row whose label students already have."""

import json
from dataclasses import replace
from zipfile import ZipFile

import numpy as np
import pandas as pd
import pytest

from tests.kit.prediction_files import DEADLINE
from zarathustra.authoring.competitions.creation import build_competition, init_competition
from zarathustra.core.errors import Invalid
from zarathustra.datasets.tables.table import SPLIT_COLUMN
from zarathustra.drafting.options import Options
from zarathustra.drafting.split_column import ID_COLUMN

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

MODELS = Options(deadline=DEADLINE, target="rent", is_invited=True, baseline="linear", dropped=["tenant"])
PREDICTIONS = replace(MODELS, baseline="best", is_predictions=True)


def make_rents(rows):
    """Return flats with distinct areas, of which the third has no rent."""
    random = np.random.default_rng(0)
    area, house, week = random.permutation(rows) + 0.25, random.integers(0, 500, rows), random.integers(0, 200, rows)
    rent = np.where(np.arange(rows) == 2, np.nan, (area + random.normal(0, 300, rows)).round())
    return pd.DataFrame({"area": area, "house": house, "week": week, "tenant": "Zoë", "rent": rent})


def read_training(folder):
    if not (folder / "data.zip").exists():
        return pd.read_parquet(folder / "train.parquet")
    with ZipFile(folder / "data.zip") as archive:
        return pd.read_csv(archive.open("train.csv"))


@pytest.mark.parametrize("kind", [MODELS, PREDICTIONS], ids=["models", "predictions"])
@pytest.mark.parametrize("by", [{}, {"group": "house"}, {"time": "week"}], ids=["random", "group", "time"])
def test_corrected_table_keeps_its_split(tmp_path, kind, by):
    options, saved = replace(kind, **by), tmp_path / "rents.split.csv"
    make_rents(2_600).to_csv(tmp_path / "rents.csv", sep=";", decimal=",", index=False)
    first = init_competition(tmp_path / "rents", tmp_path / "rents.csv", options)
    table, published = pd.read_csv(saved, decimal=","), set(read_training(tmp_path / "rents").area)
    assert published == set(table.area[table[SPLIT_COLUMN] == "train"])
    assert not saved.stat().st_mode & 0o077

    table = table[40:].assign(rent=table.rent + 5, area=table.area * 2).sort_values("rent")
    table.to_csv(saved, sep=";", decimal=",", index=False)
    second = init_competition(tmp_path / "corrected", saved, options)
    training = read_training(tmp_path / "corrected")
    assert set(training.area / 2) == published & set(table.area / 2)
    assert SPLIT_COLUMN not in training
    assert second.measure.test_rows == sum(table[SPLIT_COLUMN] == "test")
    assert second.leaderboard_labels
    assert len({json.loads(one.artefacts.metadata)["title"] for one in (first, second)}) == 1
    assert list(tmp_path.glob("*.split.*")) == [saved]


def test_corrected_original_keeps_the_split_of_a_competition_beside_it(tmp_path):
    def init(name, table, **changes):
        draft = init_competition(tmp_path / name, table, replace(MODELS, **changes))
        return draft, pd.read_csv(tmp_path / f"{name}.split.csv").set_index("area")[SPLIT_COLUMN]

    table = make_rents(1_200).dropna()
    (tmp_path / "other.split.csv").write_text("a,b\n1,2\n")
    first, sides = init("first", table)
    assert "earlier split" not in first.notes

    corrected = table[5:].assign(rent=table.rent + 1).sort_values("rent")
    corrected.iloc[0, 0] = -1  # a changed input
    second, new_sides = init("second", corrected)
    assert new_sides.pop(-1) == "train"
    assert new_sides.equals(sides[new_sides.index])
    assert "first.split.csv" in second.notes["earlier split"]

    larger, _ = init("larger", table[9:], holdout=0.5)
    assert larger.measure.test_rows == pytest.approx(595, abs=2)


@pytest.mark.parametrize("kind", [MODELS, PREDICTIONS], ids=["models", "predictions"])
def test_unmarked_rows_are_for_training_and_unusable_marks_are_refused(kind):
    def build(mark, count, **by):
        marks = {SPLIT_COLUMN: [None] * (500 - count) + [mark] * count}
        return build_competition(make_rents(500).assign(**marks), replace(kind, **by))

    assert build(" Test", 120).measure.test_rows == 120
    for mark, count, by, cause in (
        ("tset", 120, {}, "line 381: .* 'tset'"),
        ("test", 0, {}, "marks 0 usable rows"),
        ("test", 120, {"group": "house"}, "whole groups"),
        ("test", 120, {"time": "week"}, "not the latest"),
    ):
        with pytest.raises(Invalid, match=cause):
            build(mark, count, **by)


def test_split_table_keeps_the_title_of_its_folder_if_the_target_is_the_same(tmp_path):
    def init(folder, data, **changes):
        init_competition(tmp_path / folder, tmp_path / data, replace(PREDICTIONS, **changes))
        return json.loads((tmp_path / folder / "metadata.json").read_bytes())["title"]

    make_rents(500).to_csv(tmp_path / "flats.csv", index=False)
    assert init("draft", "flats.csv") == "Rent of flats"
    assert init("corrected", "draft.split.csv") == "Rent of flats"
    assert init("other", "draft.split.csv", target="area") == "Area of draft"
    (tmp_path / "draft").rename(tmp_path / "moved")
    assert init("alone", "draft.split.csv") == "Rent of draft"


def test_hosts_corrections_are_never_overwritten(tmp_path):
    (saved := tmp_path / "rents.split.csv").write_text("corrected")
    with pytest.raises(Invalid, match="different split table"):
        init_competition(tmp_path / "rents", make_rents(500), PREDICTIONS)
    assert list(tmp_path.iterdir()) == [saved]
    assert saved.read_text() == "corrected"


def test_refused_run_saves_no_split_beside_an_earlier_test_set(tmp_path):
    init_competition(tmp_path / "rents", make_rents(500), PREDICTIONS)
    for name in ("rents", "rents.split.csv"):
        (tmp_path / name).rename(tmp_path / f"old-{name}")
    with pytest.raises(Invalid, match="different test set"):
        init_competition(tmp_path / "rents", make_rents(490), PREDICTIONS)
    assert not (tmp_path / "rents.split.csv").exists()


def test_saved_split_matches_a_query_without_a_fixed_order(tmp_path):
    pl = pytest.importorskip("polars")
    init_competition(tmp_path / "rents", pl.from_pandas(make_rents(500)).lazy().unique(), MODELS)
    table = pd.read_csv(tmp_path / "rents.split.csv")
    assert set(read_training(tmp_path / "rents").area) == set(table.area[table[SPLIT_COLUMN] == "train"])


@pytest.mark.parametrize(
    "extra",
    [
        {"walk": pd.to_timedelta(np.arange(500) % 50, "min")},
        {"rooms": [f"{number % 100},5" for number in range(500)]},
        {"floor": list("12345") * 100, "tags": [["quiet"]] * 500, "tenant": [[{}]] * 500},
        {"tenant ": "a second column with this name"},
    ],
    ids=["durations", "decimal commas beside floats", "lists", "dropped duplicates"],
)
def test_saved_table_gives_the_same_training_values(tmp_path, extra):
    table = make_rents(500).assign(area=lambda rents: rents.area + 1.125, **extra)
    init_competition(tmp_path / "a", table, MODELS)
    init_competition(tmp_path / "b", next(tmp_path.glob("a.split.*")), MODELS)
    pd.testing.assert_frame_equal(
        *(read_training(tmp_path / one).sort_values("area", ignore_index=True) for one in "ab")
    )


def publish_ids(folder, table, **options):
    """Create a class, and return the area of each published id."""
    init_competition(folder, table, replace(PREDICTIONS, **options))
    with ZipFile(folder / "data.zip") as archive:
        rows = pd.concat(pd.read_csv(archive.open(name)) for name in ("train.csv", "test.csv"))
    assert list(rows) == ["id", "area", "house", "week", "rent"]
    return dict(zip(rows.id, rows.area, strict=True))


@pytest.mark.parametrize("dropped", [["tenant"], ["tenant", "id"]])
def test_ids_keep_their_rows_through_two_corrections(tmp_path, dropped):
    first = publish_ids(tmp_path / "a", make_rents(600).assign(**dict.fromkeys(dropped, "x")), dropped=dropped)
    table = pd.read_csv(tmp_path / "a.split.csv")
    added = pd.DataFrame({"area": [-1, -2], "rent": 5, SPLIT_COLUMN: ["test", None]})
    table = pd.concat([table[table[ID_COLUMN] < 595], added]).sort_values("rent")
    table.rename(columns={SPLIT_COLUMN: "Teil"}).to_csv(tmp_path / "saved.csv", sep=";", decimal=",", index=False)
    second = publish_ids(tmp_path / "b", tmp_path / "saved.csv", dropped=dropped)
    assert {key: second[key] for key in first if key in second} == {key: first[key] for key in range(1, 595)}
    assert len(second) == 596
    assert publish_ids(tmp_path / "c", pd.read_csv(tmp_path / "b.split.csv")[::-1], dropped=dropped) == second


def test_split_table_without_ids_gets_ids_that_no_earlier_file_has(tmp_path):
    first = publish_ids(tmp_path / "a", make_rents(600))
    old = pd.read_csv(tmp_path / "a.split.csv").drop(columns=ID_COLUMN)  # as release 0.6.0 saved it
    second, third = publish_ids(tmp_path / "b", old), publish_ids(tmp_path / "c", old[::-1])
    assert len(first | second | third) == 3 * len(first)


@pytest.mark.parametrize(("value", "cause"), [(7, "already on line"), (1.5, "not a generated id")])
def test_edited_id_is_refused(value, cause):
    with pytest.raises(Invalid, match=f"(?s)line 500: .*{cause}.*leave it empty"):
        build_competition(make_rents(500).assign(**{ID_COLUMN: [*range(1, 500), value]}), PREDICTIONS)


def test_models_get_neither_saved_ids_nor_a_renamed_split_column(tmp_path):
    init_competition(tmp_path / "a", make_rents(500), PREDICTIONS)
    table = pd.read_csv(tmp_path / "a.split.csv").rename(columns={SPLIT_COLUMN: "part"})
    init_competition(tmp_path / "b", table, MODELS)
    assert set(read_training(tmp_path / "b")) == {"area", "house", "week", "rent"}
    assert set(read_training(tmp_path / "b").area) == set(read_training(tmp_path / "a").area)
