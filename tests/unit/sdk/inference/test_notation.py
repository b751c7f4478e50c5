"""Tests that `predict` notices another notation or unit than that of training, and keeps id columns."""

from dataclasses import replace
from io import BytesIO
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from tests.kit.table_competitions import create
from zarathustra import Invalid, Predictor
from zarathustra.sdk.inference.streaming import write_predictions

ROW = {"price": "1.5", "income": "2500", "share": "0.12", "percent": "12"}


@pytest.fixture(scope="module")
def predictor(tmp_path_factory: pytest.TempPathFactory) -> Predictor:
    random = np.random.default_rng(0)
    table = pd.DataFrame(random.uniform([1.4, 900, 0, 0], [2.1, 5000, 1, 100], (1000, 4)), columns=list(ROW))
    table["y"] = (table / table.std()).sum(axis=1) + random.normal(size=1000)
    return create(tmp_path_factory.mktemp("fuel"), table).predictor


def write(folder: Path, delimiter: str = ";", **cells: str) -> Path:
    row = {**ROW, "price": "2", "share": "0", **cells}  # no other cell shows the decimal mark
    pd.DataFrame([row] * 30).to_csv(path := folder / "new.csv", sep=delimiter, index=False)
    return path


@pytest.mark.parametrize(
    ("delimiter", "name", "cell"),
    [(";", "price", "1,659"), (",", "price", "1,659"), (";", "income", "2.500"), (",", "share", "12%")],
)
def test_notation_that_training_lacked_is_refused(
    predictor: Predictor, tmp_path: Path, delimiter: str, name: str, cell: str
) -> None:
    with pytest.raises(Invalid, match=f"{name}: '{cell}' can mean"):
        write_predictions(predictor, write(tmp_path, delimiter, **{name: cell}), BytesIO(), batch_bytes=99)


@pytest.mark.parametrize(
    ("name", "cell", "plain"), [("income", "2,500", "2500"), ("percent", "12%", "12"), ("price", "1.659", "1.6590")]
)
def test_notation_that_the_training_values_confirm_is_read(
    predictor: Predictor, name: str, cell: str, plain: str
) -> None:
    found, expected = (predictor.predict(pd.DataFrame([ROW | {name: one}])) for one in (cell, plain))
    assert (found.values.tolist(), found.warnings) == (expected.values.tolist(), [])


def test_ambiguous_number_gives_a_warning_without_the_training_rows(predictor: Predictor, tmp_path: Path) -> None:
    (warning,) = replace(predictor, ranges={}).predict(write(tmp_path, price="1,659")).warnings
    assert "can mean 1659 or 1.659, and was read as 1659" in warning


@pytest.mark.parametrize("income", ["250000", "3"])
def test_other_unit_gives_a_warning_and_ids_stay_as_written(predictor: Predictor, tmp_path: Path, income: str) -> None:
    path, output = write(tmp_path, income=income, Id="007", shop="a,b"), BytesIO()
    whole = predictor.predict(path, keep=["id", "shop"])
    assert whole.warnings[0].startswith("income: 30 of 30 rows are far outside the training range, 9")
    assert whole.to_csv().startswith('Id,shop,y\n007,"a,b",')
    assert write_predictions(predictor, path, output, keep=["id", "shop"], batch_bytes=99) == (30, whole.warnings)
    assert output.getvalue().decode() == whole.to_csv()


@pytest.mark.parametrize(("name", "cause"), [("id", "cannot keep.*'id'"), ("y", "named like")])
def test_column_that_cannot_be_kept_is_refused(predictor: Predictor, tmp_path: Path, name: str, cause: str) -> None:
    with pytest.raises(Invalid, match=cause):
        predictor.predict(write(tmp_path, y="1"), keep=name)


def test_error_advises_no_option_of_init(predictor: Predictor, tmp_path: Path) -> None:
    with pytest.raises(Invalid, match=r"use one decimal mark$"):
        predictor.predict(write(tmp_path, price="1,5", share="0.5"))
