"""Tests of classes on small or untidy tables: their sizes, their decimal commas, and the advice about leaks."""

import io
from dataclasses import replace
from zipfile import ZipFile

import numpy as np
import pandas as pd
import pytest

from tests.kit.prediction_files import DEADLINE, build, get_template, make_solution, write_data
from zarathustra.authoring.competitions.creation import build_competition, init_competition
from zarathustra.core.errors import Invalid
from zarathustra.drafting.options import Options
from zarathustra.relaying.public_split import build_public_split

CLASS = Options(deadline=DEADLINE, target="y", is_invited=True, is_predictions=True)
MODELS = replace(CLASS, is_predictions=False, baseline="linear")


def make_table(rows):
    x, noise = np.random.default_rng(0).normal(size=(2, rows)).round(6)
    return pd.DataFrame({"x": x, "patient": np.arange(rows) % 42, "y": (x + noise).round(2)})


def read_training(draft):
    return pd.read_csv(ZipFile(io.BytesIO(draft.artefacts.attachments["data.zip"])).open("train.csv"))


def count_rows(draft):
    """Return the size of the test set, and that of the leaderboard as a relayer loads it."""
    spec = draft.artefacts.spec
    board = spec.metadata.leaderboard
    return draft.measure.test_rows, build_public_split(spec, draft.leaderboard_labels, board.rows).rows if board else 0


@pytest.mark.parametrize("kind", [CLASS, MODELS], ids=["predictions", "models"])
@pytest.mark.parametrize(
    ("rows", "options", "expected"),
    [
        (150, {"holdout": 0.67}, (100, 0)),
        (244, {}, (100, 0)),
        (891, {}, (267, 89)),
        (1_070, {}, (321, 107)),
        (840, {"group": "patient"}, (240, 80)),
    ],
)
def test_class_fits_a_small_table(kind, rows, options, expected):
    assert count_rows(build_competition(make_table(rows), replace(kind, **options))) == expected


def test_prize_keeps_the_higher_minimums():
    prize = replace(CLASS, prize="1 ETH")
    assert count_rows(build_competition(make_table(1_070), prize)) == (500, 0)
    with pytest.raises(Invalid, match=r"at least 700\. A class"):
        build_competition(make_table(244), prize)
    with pytest.raises(Invalid, match="at least 32 groups"):
        build_competition(make_table(2_100), replace(prize, group="patient"))


@pytest.mark.parametrize("marks", [("Public", "Private"), ("leaderboard", "test")])
def test_solution_may_name_its_usage_split(tmp_path, marks):
    solution = make_solution(400).assign(split=np.repeat(marks, [150, 250]), fold=1)
    draft = build(tmp_path, solution, target="churn", is_invited=True)
    assert (count_rows(draft), draft.notes["unused in the solution"]) == ((250, 150), "'fold'")


@pytest.mark.parametrize("delimiter", ",;")
def test_decimal_commas_are_found_in_any_column_and_published_as_points(tmp_path, delimiter):
    table = make_table(300).assign(y=["1,659", "1,459"] * 150, tank="1.200,5", town="Ulm, Donau")
    table.to_csv(tmp_path / "fuel.csv", sep=delimiter, decimal=",", index=False)
    draft = build_competition(tmp_path / "fuel.csv", CLASS)
    training = read_training(draft)
    assert [set(training[name]) for name in ("y", "tank", "town")] == [{1.659, 1.459}, {1200.5}, {"Ulm, Donau"}]
    assert get_template(draft).setup.target.classes[:2] == ("1.459", "1.659")


def test_solution_takes_its_decimal_mark_from_the_training_table(tmp_path):
    make_table(300).to_csv(write_data(tmp_path) / "train.csv", decimal=",", index=False)
    make_solution(y=[f"1,{100 + row}" for row in range(800)]).to_csv(tmp_path / "solution.csv", index=False)
    assert get_template(build(tmp_path, tmp_path / "solution.csv", kept=["id"])).typical == (1.5,)


@pytest.mark.parametrize(
    ("spoil", "advice", "remedy"),
    [
        (lambda rows: rows.assign(cents=100 * rows.y), "Remove it with `drop`", {"dropped": ["cents"]}),
        (lambda rows: rows.sort_values("y").assign(id=range(900)), "Remove them with `drop`", {"dropped": ["id"]}),
    ],
)
def test_leak_warning_names_a_remedy_that_works(spoil, advice, remedy):
    table = spoil(make_table(900))
    (warning,) = build_competition(table, CLASS).warnings
    assert advice in warning
    assert not build_competition(table, replace(CLASS, **remedy)).warnings


def test_generated_ids_of_a_time_series_are_no_leak():
    table = make_table(900).assign(day=range(900), y=lambda rows: rows.y + rows.day / 50)
    assert not build_competition(table, replace(CLASS, time="day")).warnings


def test_host_is_told_to_remove_test_rows_from_the_training_file(tmp_path):
    table, data = make_table(1_500).assign(id=range(1_500)), write_data(tmp_path)
    table[500:].to_csv(data / "train.csv", index=False)
    table[:600].drop(columns="y").to_csv(data / "test.csv", index=False)
    (warning,) = build(tmp_path, table[:600][["id", "y"]], is_invited=True).warnings
    assert warning.startswith("100 test rows also occur in train.csv")


def test_lack_of_memory_is_explained(tmp_path):
    with pytest.raises(Invalid, match="not enough memory"):
        init_competition(tmp_path / "class", make_table(300), replace(CLASS, progress=lambda _: bytes(2**62)))
