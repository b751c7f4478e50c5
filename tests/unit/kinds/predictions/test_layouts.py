"""Tests of hosting data as it comes: one labelled table, ids of several columns, and small test sets."""

import io
import warnings
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner

from tests.kit.prediction_files import DEADLINE, build, get_template, make_solution, write_data
from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.cli.owner.init import init
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.formats.archives import iter_members
from zarathustra.kinds.predictions.entries import convert_predictions
from zarathustra.kinds.predictions.table_split import split_table
from zarathustra.kinds.table.files import write_table
from zarathustra.sdk.evaluation.holdout import score_as_operators
from zarathustra.sdk.publishing.check_report import CheckReport
from zarathustra.sdk.publishing.folders import load_project

CLASS = Options(deadline=DEADLINE, target="y", is_invited=True, is_predictions=True)
MODELS = replace(CLASS, is_predictions=False, baseline="linear")


def make_table(rows):
    """Return passengers, who are sorted by their label."""
    random = np.random.default_rng(0)
    columns = {"day": random.integers(0, 9, rows), "cabin": [f'C/{one}, "S"' for one in random.permutation(rows)]}
    return pd.DataFrame(columns | {"family": random.integers(0, rows // 5, rows), "y": 2 * np.arange(rows) // rows})


def read_files(artefacts):
    return [pd.read_csv(io.BytesIO(content)) for _, content in iter_members(artefacts.attachments["data.zip"])]


async def score(draft, entry):
    model = convert_predictions(entry, get_template(draft))
    (opening,) = await score_as_operators(draft.artefacts, draft.artefacts.data, [])
    (scores,) = await score_as_operators(draft.artefacts, draft.test_set, [model])
    assert opening.code.name == "VALID"
    return draft.measure.to_value(scores.challenger_score)


async def test_id_of_several_columns_is_matched_by_value(tmp_path):
    ids = pd.MultiIndex.from_product([["sj", "iq"], pd.date_range("2008-01-10", periods=5), range(10)])
    solution = pd.DataFrame({"cases": np.arange(100) * 37 % 11}, ids.set_names(["city", "day", "ward"]))
    solution.assign(rain=1)[["rain"]].to_csv(write_data(tmp_path) / "features.csv")
    draft = build(tmp_path, solution, id_column=["city", "day", "ward"], metric="mae", is_invited=True)
    assert draft.artefacts.attachments["sample_submission.csv"].startswith(b"city,day,ward,cases\nsj,2008-01-10,0,")
    assert await score(draft, solution["cases"][::-1] + 2) == pytest.approx(2, abs=1e-4)
    entry = solution.reset_index()
    assert await score(draft, entry.assign(day=entry["day"].dt.strftime("%d.%m.%Y"), city=entry.city.str.upper())) == 0
    with pytest.raises(Invalid, match="such as 'sj, 2008-01-10, 0'"):
        await score(draft, entry[1:])


async def test_table_is_split_repeatably_with_all_columns_and_without_its_order():
    table = make_table(890)
    draft, again = (build_competition(table, CLASS) for _ in range(2))
    test, training = read_files(draft.artefacts)
    assert (len(training), len(test), list(test)) == (534, 356, ["id", "day", "cabin", "family"])
    assert sorted([*test["cabin"], *training["cabin"]]) == sorted(table["cabin"])
    assert await score(draft, test.merge(table)[["id", "y"]]) == 1
    assert abs(test.merge(table)["y"].autocorr()) < 0.2
    assert not draft.warnings
    assert draft.artefacts.attachments == again.artefacts.attachments


def test_order_of_the_test_rows_reveals_no_label(tmp_path):
    """A stratified sample ends with a run of one class, and anybody can undo a shuffle with a known seed."""
    runs = 0
    for rows in range(890, 910):
        labels = split_table(make_table(rows), tmp_path, CLASS).solution.cells["y"].to_numpy()[rows // 10 :]
        _training, order = map(np.random.default_rng(1).permutation, (rows - len(labels), len(labels)))
        unshuffled = labels[np.argsort(order)]
        runs += len(set(unshuffled[-6:])) == 1
    assert runs < 5


@pytest.mark.parametrize("option", ["group", "time"])
def test_table_is_split_by_group_or_time_with_a_leaderboard(option):
    table = make_table(2_500)
    draft = build_competition(table, replace(CLASS, dropped=["day", "family"], **{option: "family"}))
    test, training = (one.merge(table) for one in read_files(draft.artefacts))
    assert not set(test["family"]) & set(training["family"])
    assert (test["family"].min() > training["family"].max()) == (option == "time")
    assert draft.leaderboard_labels
    assert list(map(list, read_files(draft.artefacts))) == [["id", "cabin"], ["id", "cabin", "y"]]


def test_class_may_have_a_test_set_of_under_500_rows(tmp_path):
    drafts = [build(tmp_path, make_solution(rows), is_invited=True) for rows in (499, 555)]
    drafts += [build_competition(make_table(rows), CLASS) for rows in (300, 1_667)]
    assert [one.measure.test_rows for one in drafts] == [499, 500, 100, 500]


def test_command_takes_further_columns_of_the_id(tmp_path):
    make_table(400).to_csv(tmp_path / "rows.csv", index=False)
    line = f"{tmp_path}/class --data {tmp_path}/rows.csv --target y --predictions --invited --deadline 9d"
    assert "needs --id" in CliRunner().invoke(init, f"{line} --extra-id cabin").output
    assert CliRunner().invoke(init, f"{line} --id day --extra-id cabin").exit_code == 0
    assert load_project(tmp_path / "class").spec.prediction_files.id_columns == ("day", "cabin")


def test_prize_cannot_be_added_to_a_small_class(tmp_path):
    make_table(1_000).to_csv(tmp_path / "prize.csv", index=False)
    make_table(400).to_csv(tmp_path / "class.csv", index=False)
    for name, more in (("prize", ["--prize", "2 ETH"]), ("class", [])):
        line = f"{tmp_path}/{name} --data {tmp_path}/{name}.csv --target y --predictions --invited --deadline 9d"
        assert CliRunner().invoke(init, [*line.split(), *more], catch_exceptions=False).exit_code == 0
        report = CheckReport(load_project(tmp_path / name), Reason.EVALUATOR_UNREACHABLE, 12)
        assert ("prize" in str(report)) == bool(more)
    (tmp_path / "prize" / "terms.toml").replace(tmp_path / "class" / "terms.toml")
    with pytest.raises(Invalid, match="fewer than 500 hidden rows"):
        load_project(tmp_path / "class")


def test_dropped_text_suggests_predictions():
    table = make_table(300).drop(columns="family")
    told = " ".join(build_competition(table.assign(RowId=[f"r{n}" for n in range(len(table))]), MODELS).warnings)
    assert "in 'cabin' is left out" in told
    assert "add `predictions=True` (--predictions)" in told


def test_booleans_with_gaps_are_numbers(tmp_path):
    table = make_table(300).assign(asleep=np.resize(["True", "FALSE", "", "NA"], 300))
    table.to_csv(path := tmp_path / "table.csv", index=False)
    artefacts = build_competition(path, MODELS).artefacts
    rows = pd.read_parquet(io.BytesIO(write_table(artefacts.data, artefacts.preprocessing)["train.parquet"]))
    assert set(rows["asleep"].fillna(-1)) == {-1, 0, 1}


def test_baseline_raises_no_warning_about_a_pipeline():
    x = np.random.default_rng(0).random(600)
    table = pd.DataFrame(
        {"x": np.where(np.arange(600) % 20, x, np.nan), "y": 5.0 * (x > 0.9) * (np.arange(600) % 20 > 0)}
    )
    with warnings.catch_warnings(action="error", category=UserWarning):
        build_competition(table, replace(MODELS, baseline="best", metric="log-loss"))


@pytest.mark.parametrize("name", ["test.csv", "test.txt"])
def test_public_table_that_is_not_unicode_is_refused_because_it_could_hide_a_leak(tmp_path, name):
    (write_data(tmp_path) / "notes.txt").write_bytes("Made in Zürich, by us.\n".encode("cp1252"))
    build(tmp_path, make_solution())

    make_solution().assign(city="Zürich").to_csv(write_data(tmp_path) / name, index=False, encoding="cp1252")
    with pytest.raises(Invalid, match=f"line 2 is not valid UTF-8.*{name}"):
        build(tmp_path, make_solution())
