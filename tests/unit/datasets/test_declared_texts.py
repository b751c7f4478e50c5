"""Tests which text columns of a DataFrame stay text, and which are quantities or dates that have the wrong type."""

from typing import Any

import pandas as pd
import pytest

from tests.kit.prediction_files import DEADLINE
from zarathustra.core.errors import Invalid
from zarathustra.drafting.options import Options
from zarathustra.kinds.loading import load_table
from zarathustra.kinds.predictions.solution import read_solution

PRICES = [f"${number * 1.5}" for number in range(1, 100)]
COUNTS = [str(number) for number in range(100)]
DAYS = ["2024-01-05", "2024-02-01"]


def load(values: list[Any], *, name: str = "x", **options: Any) -> Any:
    table = pd.DataFrame({"x": range(len(values)), "y": range(len(values))} | {name: pd.Series(values, dtype=object)})
    return load_table(table, "y", options=Options(deadline=DEADLINE, target="y", **options))


@pytest.mark.parametrize(
    "texts",
    [
        ["1", "2", None],
        ["True", "False"],
        ["NA", None],
        ["1.2.10", "1.3.11"],
        [*DAYS, "2024-1-5"],
        [*COUNTS, "7.0"],
        [*COUNTS, "0100"],
        [str(number) for number in range(10_000, 10_100)],
    ],
    ids=["levels", "booleans", "marker", "versions", "one date twice", "one number twice", "padded", "postcodes"],
)
def test_codes_stay_text(texts: list[str | None]) -> None:
    assert load(texts).columns["x"].tolist() == texts


def test_padded_code_among_numbers_makes_the_column_text() -> None:
    assert load([94110, "02134"]).columns["x"].tolist() == ["94110", "02134"]
    assert load([1, 2, "n/a"]).columns["x"][:2].tolist() == [1, 2]


@pytest.mark.parametrize("texts", [PRICES, [*COUNTS, "?"]], ids=["prices", "with a marker"])
def test_quantity_is_parsed_with_a_note(texts: list[str]) -> None:
    table = load(texts)
    assert table.columns["x"].dtype == float
    assert table.notes["stored as text, but read as numbers"] == "x"


def test_typo_in_a_quantity_is_reported_with_its_line() -> None:
    with pytest.raises(Invalid, match="line 100: 'free'"):
        load([*PRICES, "free"])


def test_dates_are_inputs_but_classes_of_a_target() -> None:
    assert "x" in load(DAYS).dates
    assert load(DAYS, name="y").columns["y"].tolist() == DAYS


def test_options_decide_whether_a_column_holds_numbers_or_classes() -> None:
    assert load(["1", "10"], name="y", metric="rmse").columns["y"].tolist() == [1, 10]
    assert load(["1", "10"], weight="x").columns["x"].tolist() == [1, 10]
    assert load(["2023", "2024"], time="x").columns["x"].tolist() == [2023, 2024]
    assert load(PRICES, name="y", has_classes=True).columns["y"].tolist() == PRICES


@pytest.mark.parametrize(("is_numeric", "labels"), [(False, {"007", "8"}), (True, {7, 8})])
def test_labels_of_a_solution_are_parsed_only_for_a_numeric_metric(is_numeric: bool, labels: set[Any]) -> None:
    table = pd.DataFrame({"id": ["a", "b"], "y": ["007", "8"]})
    solution = read_solution(table, id_columns=["id"], targets=[], weight=None, decimal=None, is_numeric=is_numeric)
    assert set(solution.labels["y"]) == labels
