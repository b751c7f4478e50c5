"""Tests that the calendar arithmetic of a model's graph equals pandas', in the operators' engine."""

import numpy as np
import pandas as pd

from tests.kit.sizes import sizes
from zarathustra.converters.graph.builder import declare_input, write_model
from zarathustra.converters.graph.calendar import DATE_PARTS, extract_date_part
from zarathustra.converters.graph.shaping import concatenate, take
from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture, parse_open_architecture
from zarathustra.formats.preprocessing import join_dates
from zarathustra.scoring.float32.graph import Graph

FIRST, LAST = -730_119, 2_921_939  # 0001-01-01 and 9999-12-31


def compute_parts(days: np.ndarray, seconds: np.ndarray) -> np.ndarray:
    item, output = Input("x", (2,), False), Output("y", (len(DATE_PARTS),))
    x = declare_input(item)
    model = write_model({"y": concatenate([extract_date_part(one, take(x, [0]), take(x, [1])) for one in DATE_PARTS])})
    architecture = encode_open_architecture([item], [output], max_bytes=2**20, max_work=10**7)
    graph = Graph(*read_model(parse_open_architecture(architecture), model))
    rows = np.column_stack([days, seconds]).astype(np.float32)
    return np.concatenate([next(iter(graph.compute({"x": part}).values())) for part in np.array_split(rows, 64)])


@sizes("step", 101, 1)
def test_every_part_of_a_date_equals_that_of_pandas(step: int) -> None:
    days = np.concatenate([np.arange(FIRST, LAST, step), np.arange(-37_000, 37_000), [LAST]]).astype(float)
    seconds = np.resize(np.arange(86_400.0), len(days))
    dates = pd.Series(join_dates(days, seconds)).dt
    for part, found in zip(DATE_PARTS, compute_parts(days, seconds).T, strict=True):
        expected = dates.isocalendar()["week"] if part == "week" else getattr(dates, part)
        np.testing.assert_array_equal(found, expected.to_numpy(float), err_msg=part)


def test_every_part_of_a_missing_date_is_missing() -> None:
    assert np.isnan(compute_parts(np.resize([np.nan, 1], 64), np.resize([1, np.nan], 64))).all()
