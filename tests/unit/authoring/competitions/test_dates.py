"""Tests that dates keep their meaning from `project init` to `train.parquet`, `predict` and the exported ONNX."""

import runpy
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import save
from sklearn.linear_model import Ridge
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer

from tests.kit.table_competitions import TableCompetition, create
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule
from zarathustra.datasets.sources import load_fitted_rows
from zarathustra.formats.preprocessing import (
    RawColumn,
    RawPreprocessing,
    Target,
    apply_preprocessing,
    encode_preprocessing,
    join_dates,
    parse_preprocessing,
)
from zarathustra.kinds.loading import load_table
from zarathustra.kinds.table.files import write_table
from zarathustra.sdk.evaluation.holdout import score_test_set

pytest_plugins = ["tests.kit.short_boosting"]

ROWS = 1_200


def draw_calls(*, seed: int = 0) -> pd.DataFrame:
    """Generate calls at random seconds of two years. Their number depends only on the hour and the weekday."""
    random = np.random.default_rng(seed)
    times = pd.Series(
        pd.Timestamp("2023-01-01") + pd.to_timedelta(np.sort(random.integers(63 * 10**6, size=ROWS)), "s")
    )
    calls = 50 * times.dt.hour.between(9, 16) + 30 * (times.dt.day_of_week >= 5) + random.normal(size=ROWS)
    return pd.DataFrame({"at": times, "y": calls})


@pytest.fixture(scope="module")
def calls(tmp_path_factory: pytest.TempPathFactory) -> TableCompetition:
    return create(tmp_path_factory.mktemp("calls"), draw_calls(), time="at", baseline="best")


def test_training_table_holds_dates_to_the_second(calls: TableCompetition) -> None:
    assert (calls.format, list(calls.public)) == ("preprocessing/3", ["at", "y"])
    assert calls.public["at"].tolist() == draw_calls()["at"][:700].tolist()


async def test_baseline_learns_from_the_hour_and_the_weekday(calls: TableCompetition) -> None:
    [scores] = await score_test_set(calls.draft.artefacts, calls.draft.test_set)
    assert calls.draft.measure.to_value(scores.champion_score) < 2


async def test_training_script_learns_from_the_hour_and_the_weekday(calls: TableCompetition) -> None:
    runpy.run_path(str(calls.folder / "train.py"))
    model = (calls.folder / "model.safetensors").read_bytes()
    [scores] = await score_test_set(calls.draft.artefacts, calls.draft.test_set, [model])
    assert calls.draft.measure.to_value(scores.challenger_score) < 6  # a constant has 27


def test_every_route_predicts_the_same_around_midnight_and_the_hour(calls: TableCompetition, tmp_path: Path) -> None:
    hours = pd.date_range("2031-02-28", periods=72, freq="h")
    rows = pd.DataFrame({"at": [*hours, *(hours - pd.Timedelta(seconds=1)), pd.NaT], "unused": 1})
    rows.to_csv(tmp_path / "rows.csv", index=False)
    rows.to_parquet(tmp_path / "rows.parquet")
    expected = calls.predictor.predict(rows).values
    assert expected[9] - expected[72 + 9] > 45  # 9:00:00 and 8:59:59
    in_tokyo = rows.assign(at=rows["at"].dt.tz_localize("UTC").dt.tz_convert("Asia/Tokyo"))
    as_digits = rows.assign(at=rows["at"].dt.strftime("%Y%m%d%H%M%S").astype(float))
    for source in (tmp_path / "rows.csv", tmp_path / "rows.parquet", in_tokyo, as_digits):
        np.testing.assert_array_equal(calls.predictor.predict(source).values, expected)
    np.testing.assert_allclose(calls.run_onnx(rows)[0], expected, atol=1e-3)
    own = calls.predictor.predict(calls.folder / "train.parquet").values
    np.testing.assert_array_equal(own, calls.predictor.predict(draw_calls()[:700]).values)


def test_random_moments_of_all_centuries_survive_float32() -> None:
    seconds = np.random.default_rng(0).integers(-62 * 10**9, 253 * 10**9, 20_000)
    moments, day = seconds.astype("datetime64[s]"), RawColumn("at", date_order="ymd", part="day")
    table = RawPreprocessing((day, replace(day, part="second")), Target("y"))
    assert parse_preprocessing(encode_preprocessing(table)) == table
    inputs = apply_preprocessing(table, load_fitted_rows({"at": moments + np.timedelta64(999, "ms")}, table))
    np.testing.assert_array_equal(join_dates(*inputs.T), moments)


@pytest.mark.parametrize("time", ["step", None])
@pytest.mark.usefixtures("short_boosting")
def test_daily_date_and_time_column_are_not_row_numbers(tmp_path: Path, time: str | None) -> None:
    days = pd.date_range("2018-01-01", periods=ROWS)
    rows = pd.DataFrame({"day": days.strftime("%Y-%m-%d"), "step": range(ROWS), "y": days.day_of_week + 0.1 * days.day})
    rows.insert(0, "serial", 43_101 + np.arange(ROWS))  # as a spreadsheet exports the same days
    assert list(create(tmp_path, rows, time=time).public) == [
        "serial",
        "day",
        *(["step"] if time == "step" else []),
        "y",
    ]


@pytest.mark.parametrize(
    ("name", "write", "unit"),
    [
        ("sold", lambda times: times.dt.strftime("%Y%m%d").astype(int), "D"),
        ("sold", lambda times: times.dt.strftime("%Y%m%d"), "D"),
        ("sold", lambda times: times.dt.strftime("%Y%m%d%H%M").astype(int), "min"),
        ("sold", lambda times: times.dt.strftime("%Y%m%d%H%M%S").astype(int), "s"),
        ("timestamp", lambda times: times.dt.as_unit("s").astype(int), "s"),
        ("createdAt", lambda times: times.dt.as_unit("ms").astype(int), "s"),
    ],
)
def test_numbers_that_spell_dates_are_read_as_dates(tmp_path: Path, name: str, write, unit: str) -> None:
    calls = draw_calls()
    rows, day = pd.DataFrame({name: write(calls["at"]), "y": calls["y"]}), pd.Timedelta(days=1)
    expected = (calls["at"].dt.floor(unit) - pd.Timestamp("2000-01-01")) / day
    rows.to_csv(tmp_path / "rows.csv", index=False)
    rows.to_parquet(tmp_path / "rows.parquet")
    for source in (rows, tmp_path / "rows.csv", tmp_path / "rows.parquet"):
        table = load_table(source, "y")
        fitted = RawPreprocessing((RawColumn(name, date_order=table.dates[name], part="day"),), Target("y"))
        for columns in (table.columns, load_fitted_rows(source, parse_preprocessing(encode_preprocessing(fitted)))):
            np.testing.assert_allclose(columns[name], expected, rtol=0, atol=1e-9)


def test_other_large_numbers_are_not_read_as_dates() -> None:
    columns = {
        "revenue": [1.7e9, 1.71e9],
        "order": [20240131, 20240132],
        "runtime": [2e7, 9e9],
        "y": [20240101, 20240102],
    }
    assert not load_table(columns, "y").dates


def test_number_that_is_no_date_is_rejected_with_its_line(calls: TableCompetition) -> None:
    with pytest.raises(Invalid, match="line 2: 'at' must hold dates, but has 20240230"):
        calls.predictor.predict({"at": [20240229, 20240230]})


def test_version_2_keeps_fractional_days_and_reads_its_own_training_table(tmp_path: Path) -> None:
    file = b"""{"format": "preprocessing/2", "kind": "table", "target": {"name": "y"},
        "columns": [{"type": "date", "name": "at", "origin": "2000-01-01", "order": "ymd"}]}"""
    table = parse_preprocessing(file)
    inputs = apply_preprocessing(table, load_fitted_rows({"at": ["2000-01-03 18:00"]}, table))
    assert inputs.tolist() == [[2.75]]
    written = write_table(save({"x": inputs, "target": np.zeros(1, np.float32)}), file)
    (tmp_path / "train.parquet").write_bytes(written["train.parquet"])
    assert load_fitted_rows(tmp_path / "train.parquet", table)["at"].tolist() == [2.75]


def test_owner_is_told_that_the_own_model_gets_local_times_in_utc(tmp_path: Path) -> None:
    rows = draw_calls()
    rows["at"] = rows["at"].dt.tz_localize("UTC").dt.tz_convert("Europe/London")
    hours = FunctionTransformer(lambda x: pd.DataFrame({"is_open": x["at"].dt.hour.between(9, 16)}))
    model = make_pipeline(hours, Ridge()).fit(rows[["at"]], rows["y"])
    marks = np.resize(["train", "test"], len(rows))
    draft = create(tmp_path, rows.assign(zarathustra_split=marks), model=model, baseline="best").draft
    assert draft.notes["converted to UTC"] == "at (from Europe/London)"
    assert any("tz_localize(None)" in str(one) for one in draft.findings if one.rule is Rule.LOCAL_TIMES)
    local = rows.assign(at=rows["at"].dt.tz_localize(None))
    assert "converted to UTC" not in load_table(local, "y").notes
