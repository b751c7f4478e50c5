"""Tests that `train.csv` and `train.parquet` reproduce the raw rows from before preprocessing."""

import csv
import io
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import save

from services.portal.derived.tables import write_csv
from zarathustra.core.errors import Invalid
from zarathustra.formats.preprocessing import (
    CategoryColumn,
    NumberColumn,
    RawColumn,
    RawPreprocessing,
    TablePreprocessing,
    Target,
    apply_preprocessing,
    encode_preprocessing,
    encode_target,
    parse_preprocessing,
)
from zarathustra.kinds.table.files import build_frame, write_table

HOUSES = TablePreprocessing(
    (
        NumberColumn("size, m²", median=98.5, mean=104.2, scale=41.7, limit=10),
        CategoryColumn("area", ("east", '"north"', "ខ្ញុំ")),
        CategoryColumn("garden", ("yes",), reference="no"),
        NumberColumn("sold", median=8000, mean=8100.3, scale=412.9, limit=10, date_order="ymd"),
    ),
    Target("price", mean=291_000.7, scale=118_000.1),
)
COLUMNS = {
    "size, m²": np.array([31.25, np.nan, 3]),
    "area": np.array(['"north"', None, "ខ្ញុំ"], object),
    "garden": np.array(["no", "yes", "no"], object),
    "sold": np.array([8766.0, 7305.0, 8000.0]),
}
PRICES = np.array([99_999.0, 1_250_000.0, 0.0])


def build_data(table: TablePreprocessing, targets: np.ndarray) -> bytes:
    return save({"x": apply_preprocessing(table, COLUMNS), "target": encode_target(table, targets)})


def read_back(table: TablePreprocessing, data: bytes) -> list[list[str]]:
    return list(csv.reader(write_table(data, encode_preprocessing(table))["train.csv"].decode().splitlines()))


def test_every_column_type_is_restored_to_its_original_unit() -> None:
    assert read_back(HOUSES, build_data(HOUSES, PRICES)) == [
        ["size, m²", "area", "garden", "sold", "price"],
        ["31.25", '"north"', "no", "2024-01-01", "99999"],
        ["98.5", "", "yes", "2020-01-01", "1250000"],
        ["3", "ខ្ញុំ", "no", "2021-11-26", "0"],
    ]


def test_classes_are_restored_by_name() -> None:
    table = replace(HOUSES, target=Target("status", ("bad", "good")))
    rows = read_back(table, build_data(table, np.array(["good", "bad", "good"], object)))
    assert [row[-1] for row in rows] == ["status", "good", "bad", "good"]


def test_rows_with_a_formula_are_exact_in_parquet_and_escaped_on_the_website() -> None:
    table = replace(HOUSES, target=Target("status", ("=cmd|' /C calc'!A0", "good")))
    files = build_data(table, np.array(table.target.classes, object)[[1, 0, 1]]), encode_preprocessing(table)
    assert pd.read_parquet(io.BytesIO(write_table(*files)["train.parquet"]))["status"][1] == "=cmd|' /C calc'!A0"
    assert pd.read_csv(io.BytesIO(write_csv(*files)))["status"][1] == "'=cmd|' /C calc'!A0"


def test_raw_columns_load_in_pandas_as_the_model_sees_them() -> None:
    columns = (
        RawColumn("size, m²"),
        RawColumn("area", ("west", "east", '"north"')),
        RawColumn("sold", date_order="ymd"),
    )
    table = RawPreprocessing(columns, Target("price"))
    assert parse_preprocessing(encode_preprocessing(table)) == table
    inputs = apply_preprocessing(table, COLUMNS)
    np.testing.assert_array_equal(inputs, [[31.25, 2, 8766], [np.nan, np.nan, 7305], [3, np.nan, 8000]])
    written = write_table(build_data(table, PRICES), encode_preprocessing(table))
    frame = pd.read_parquet(io.BytesIO(written["train.parquet"]))
    assert frame.pop("price").tolist() == PRICES.tolist()
    assert list(frame["area"].cat.categories) == ["west", "east", '"north"']
    pd.testing.assert_frame_equal(frame, build_frame(table, inputs))


@pytest.mark.parametrize(
    "other", [replace(HOUSES, columns=HOUSES.columns[1:]), replace(HOUSES, target=Target("status", ("bad", "good")))]
)
def test_preprocessing_of_another_data_set_is_rejected(other: TablePreprocessing) -> None:
    with pytest.raises(Invalid, match=r"^bad_data:"):
        read_back(other, build_data(HOUSES, PRICES))
