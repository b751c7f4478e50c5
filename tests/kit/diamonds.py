"""Test data for model import: the diamonds table in several common forms, and a check of imported predictions."""

from typing import Any

import numpy as np
import pandas as pd
from scipy.special import softmax

from devnet.diamonds import TABLE
from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import import_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target
from zarathustra.kinds.table.files import build_frame

ROWS, TRAINING = 900, 600  # the later rows have categories and values that the model has not seen
TEXTS = ["color", "clarity", "mine"]
NUMBERS = ["carat", "depth", "table size", "x", "flaws"]


def _load() -> tuple[pd.DataFrame, dict[str, pd.Series]]:
    table, random = pd.read_csv(TABLE, nrows=ROWS).rename(columns={"table": "table size"}), np.random.default_rng(0)
    table["mine"] = [f"mine {number}" for number in table.price % 97 // random.integers(1, 3, ROWS)]
    table["flaws"], table["is_deep"] = random.poisson(table.z / 3), table.z > 3.5
    targets = {"price": table.price + 500.0 * table.flaws, "cut": table.cut, "is_ideal": table.cut == "Ideal"}
    for name in ("depth", "color"):
        table.loc[random.random(ROWS) < 0.1, name] = np.nan
    return table[[*NUMBERS, *TEXTS, "is_deep"]], targets


CSV, TARGETS = _load()
# Codes are in descending order, unlike those of pandas and of every library.
COLUMNS = tuple(
    RawColumn(name, () if name in NUMBERS else tuple(sorted(map(str, CSV[name].dropna().unique()), reverse=True)))
    for name in CSV
)
X = np.column_stack(
    [
        CSV[one.name].astype(str).map({label: code for code, label in enumerate(one.categories)}.get)
        if one.categories
        else CSV[one.name]
        for one in COLUMNS
    ]
).astype(np.float32)
CATEGORICAL = CSV.astype(dict.fromkeys(TEXTS, "category"))
TABLES = {
    "csv": CSV,
    "numbers": CSV[NUMBERS],
    "filled": CSV.fillna({"color": "missing"}),
    "categorical": CATEGORICAL[CSV.columns[:0:-1]],  # a subset of the columns, in a different order
    "ordered": CATEGORICAL.assign(clarity=CATEGORICAL.clarity.cat.as_ordered(), flaws=CSV.flaws.astype("category")),
    "pulled": build_frame(RawPreprocessing(COLUMNS, Target("price")), X),
    "array": X,
    "float64 array": X.astype(np.float64),
    "with an id": CSV.assign(id=range(ROWS)),
}


def describe(target: str) -> tuple[OpenArchitecture, RawPreprocessing]:
    classes = () if target == "price" else tuple(sorted(map(str, TARGETS[target].unique()), reverse=True))
    project = build_project([Input("x", (len(COLUMNS),), False)], (len(classes) or 1,))
    return project, RawPreprocessing(COLUMNS, Target(target, classes))


def fit(model: Any, table: str, target: str, *, codes: bool = False, **options: Any) -> Any:
    """Fit a model on the training rows. Labels are class names, or the project's class codes if `codes` is set."""
    labels, classes = TARGETS[target], describe(target)[1].target.classes
    labels = labels.astype(str).map(classes.index) if codes and classes else labels
    if options:
        options["eval_set"] = [(TABLES[table][TRAINING:], labels[TRAINING:])]
    return model.fit(TABLES[table][:TRAINING], labels[:TRAINING], **options)


def convert(source: Any, target: str, **options: Any) -> np.ndarray:
    """Import a model, and return its values or probabilities for all rows."""
    project, preprocessing = describe(target)
    outputs = predict(
        import_model(source, project, **{"rows": X, "preprocessing": preprocessing, **options}), project, X
    )
    return outputs[:, 0] if target == "price" else softmax(outputs, axis=1)


def assert_same(model: Any, table: str, target: str, source: Any = None) -> None:
    """Assert that an imported model, or its saved file `source`, predicts the same as the original model."""
    found, rows = convert(source or model, target), TABLES[table]
    if target == "price":
        np.testing.assert_allclose(found, np.ravel(model.predict(rows)), rtol=1e-4, atol=0.1)
        return
    if hasattr(model, "predict_proba"):
        expected = model.predict_proba(rows)
    else:
        scores = model.decision_function(rows)
        expected = softmax(np.column_stack([0 * scores, scores]) if scores.ndim == 1 else scores, axis=1)
    classes = describe(target)[1].target.classes
    order = [classes.index(str(one)) if str(one) in classes else one for one in model.classes_]
    np.testing.assert_allclose(found[:, order], expected / expected.sum(axis=1, keepdims=True), atol=1e-4)
