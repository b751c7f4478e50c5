"""Traces feature code on the public rows of `shops`, and compares its columns with those of pandas on other rows."""

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pandas as pd

from tests.kit.shops import COLUMNS, PUBLIC, TABLE, X
from zarathustra.converters.graph.builder import declare_input
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.libraries.sklearn_code import trace
from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import Feature, compute_features
from zarathustra.converters.tracing.symbols import locate
from zarathustra.formats.nodes import Input
from zarathustra.formats.preprocessing import RawPreprocessing, Target
from zarathustra.kinds.table.files import build_frame

Code = Callable[[Any], Any]


def draw_unseen(seed: int, count: int = 400) -> np.ndarray:
    """Return rows with larger numbers than the public ones, and with dates from 1975 to 2070."""
    random = np.random.default_rng(seed)
    x = random.choice(X, count)
    x[:, 0], x[:, 1] = random.uniform(0, 25, count).round(2), random.integers(30, size=count)
    x[:, 2] *= random.uniform(0.5, 3, count)
    x[:, 5], x[:, 6] = random.integers(-9000, 25_000, count), random.integers(86_400, size=count)
    x[:, 7] += random.integers(9000, size=count)
    return np.concatenate([x, X[PUBLIC:]])


def compute(code: Code, x: np.ndarray = X, names: Sequence[str] = tuple(TABLE)) -> tuple[list[np.ndarray], Columns]:
    """Trace code on these columns of the public rows. Return its columns for `x`, and the converter's notes."""
    with np.errstate(all="ignore"):
        columns = Columns(declare_input(Input("x", X.shape[1:], False)), COLUMNS, names, rows=X[:PUBLIC])
        features, runner = trace(code, "code", columns.frame, columns).features, Runner({"x": x})

        def run(feature: Feature) -> np.ndarray:
            if feature.values.dtype == object:
                return feature.values[locate(feature, runner.run(feature.value)[:, 0])]
            return runner.run(compute_features([feature]))[:, 0]

        return list(map(run, features)), columns


def run_in_pandas(code: Code, x: np.ndarray) -> list[np.ndarray]:
    table = pd.DataFrame(code(build_frame(RawPreprocessing(COLUMNS, Target("sales")), x)))
    return [column.astype(object).where(column.notna(), np.nan).to_numpy() for _, column in table.items()]


def find_wrong_rows(found: Sequence[np.ndarray], expected: Sequence[np.ndarray], tolerance: float) -> np.ndarray:
    def is_same(ours: np.ndarray, theirs: np.ndarray) -> Any:
        if ours.dtype == object:
            return ours.astype(str) == theirs.astype(str)
        return np.isclose(ours, theirs.astype(np.float32), tolerance, tolerance, equal_nan=True)

    return np.asarray(~np.all([is_same(*pair) for pair in zip(found, expected, strict=True)], axis=0))
