"""Test data for pipelines: seeded sales with dates, categories and gaps, as a contributor reads them."""

from typing import Any

import numpy as np
import pandas as pd
from scipy.special import softmax

from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import import_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target
from zarathustra.kinds.table.files import build_frame

ROWS, PUBLIC = 900, 600  # the converter never sees the later rows, whose dates lie in later years
COLUMNS = (
    RawColumn("price"),
    RawColumn("units"),
    RawColumn("margin"),
    RawColumn("shop", ("North", "East", "old town", "West")),  # not in the order in which pandas sorts them
    RawColumn("plan", ("basic", "family", "pro")),
    RawColumn("sold", date_order="", part="day"),
    RawColumn("sold", date_order="", part="second"),
    RawColumn("opened", date_order="", part="day"),
)
LIGHTGBM = {"n_estimators": 8, "min_child_samples": 5, "min_data_per_group": 5, "n_jobs": 1, "verbose": -1}
XGBOOST = {"n_estimators": 8, "enable_categorical": True, "n_jobs": 1}
CATBOOST = {"iterations": 12, "depth": 4, "verbose": 0, "allow_writing_files": False, "thread_count": 1}


def _generate() -> tuple[np.ndarray, np.ndarray]:
    random = np.random.default_rng(0)
    price, units, margin = random.uniform(0, 9, ROWS).round(1), random.poisson(3, ROWS), random.normal(size=ROWS)
    shop, plan = random.integers(4, size=ROWS), random.choice([0, 1, 2, np.nan], ROWS)
    day, second = np.sort(random.integers(7000, 11_000, ROWS)), random.integers(86_400, size=ROWS)
    opened = np.where(random.random(ROWS) < 0.1, np.nan, random.integers(-9000, 7000, ROWS))
    sales = price * units / 9 + shop + 3 * np.isnan(plan) - (plan == 0) + 2 * (day % 7 < 2) + second / 40_000 + margin
    margin[random.random(ROWS) < 0.1] = np.nan
    return np.column_stack([price, units, margin, shop, plan, day, second, opened]).astype(np.float32), sales


X, SALES = _generate()
TABLE = build_frame(RawPreprocessing(COLUMNS, Target("sales")), X)
PLAIN = TABLE[["price", "units", "shop", "plan"]]


def rank(classes: Any) -> pd.Series:
    """Return a label for each row: these classes, of equal size, from the lowest sales to the highest."""
    return pd.Series(np.array(classes)[pd.qcut(SALES, len(classes), labels=False)])


def fit(model: Any, table: Any = TABLE, labels: Any = SALES) -> Any:
    return model.fit(table[:PUBLIC].copy(), labels[:PUBLIC])


def enter(model: Any, classes: tuple[str, ...] = (), labels: Any = None, columns: Any = COLUMNS, x: Any = X) -> Any:
    """Import a model, and return its values for all rows, or its probabilities as a DataFrame by class name."""
    project = build_project([Input("x", x.shape[1:], False)], (len(classes) or 1,))
    targets = None if labels is None else labels[:PUBLIC].astype(str).map(classes.index).to_numpy()
    table = RawPreprocessing(columns, Target("sales", classes))
    outputs = predict(import_model(model, project, rows=x[:PUBLIC], preprocessing=table, targets=targets), project, x)
    return pd.DataFrame(softmax(outputs, axis=1), columns=classes) if classes else outputs[:, 0]
