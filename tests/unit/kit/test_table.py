"""`train.csv` gives back the rows that the preprocessing was applied to."""

import csv
from dataclasses import replace

import numpy as np
import pytest
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.formats.preprocessing import (
    CategoryColumn,
    NumberColumn,
    TablePreprocessing,
    Target,
    apply_preprocessing,
    encode_preprocessing,
    encode_target,
)
from zarathustra.kit.table import write_table

HOUSES = TablePreprocessing(
    (
        NumberColumn("size, m²", median=98.5, mean=104.2, scale=41.7, limit=10),
        CategoryColumn("area", ("east", '"north"', "=cmd|' /C calc'!A0")),
        CategoryColumn("garden", ("yes",), reference="no"),
        NumberColumn("sold", median=8000, mean=8100.3, scale=412.9, limit=10, date_order="ymd"),
    ),
    Target("price", mean=291_000.7, scale=118_000.1),
)
COLUMNS = {
    "size, m²": np.array([31.25, np.nan, 3]),
    "area": np.array(['"north"', None, "=cmd|' /C calc'!A0"], object),
    "garden": np.array(["no", "yes", "no"], object),
    "sold": np.array([8766.0, 7305.0, 8000.0]),
}
PRICES = np.array([99_999.0, 1_250_000.0, 0.0])


def build_data(table: TablePreprocessing, targets: np.ndarray) -> bytes:
    return save({"x": apply_preprocessing(table, COLUMNS), "target": encode_target(table.target, targets)})


def read_back(table: TablePreprocessing, data: bytes) -> list[list[str]]:
    return list(csv.reader(write_table(data, encode_preprocessing(table)).decode().splitlines()))


def test_table__every_kind_of_column__comes_back_in_its_own_unit() -> None:
    assert read_back(HOUSES, build_data(HOUSES, PRICES)) == [
        ["size, m²", "area", "garden", "sold", "price"],
        ["31.25", '"north"', "no", "2024-01-01", "99999"],
        ["98.5", "", "yes", "2020-01-01", "1250000"],
        ["3", "'=cmd|' /C calc'!A0", "no", "2021-11-26", "0"],
    ]


def test_table__classes__come_back_by_name() -> None:
    table = replace(HOUSES, target=Target("status", ("bad", "good")))
    rows = read_back(table, build_data(table, np.array(["good", "bad", "good"], object)))
    assert [row[-1] for row in rows] == ["status", "good", "bad", "good"]


@pytest.mark.parametrize(
    "other", [replace(HOUSES, columns=HOUSES.columns[1:]), replace(HOUSES, target=Target("status", ("bad", "good")))]
)
def test_table__preprocessing_of_another_data_set__is_refused(other: TablePreprocessing) -> None:
    with pytest.raises(Invalid, match=r"^bad_data:"):
        read_back(other, build_data(HOUSES, PRICES))
