"""Tests for the library-independent parts of `import_model`: files, outputs, ceilings and the self-check."""

import pickle
import zlib
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd
import pytest
from lightgbm import LGBMRegressor
from safetensors.numpy import save
from scipy.special import expit
from sklearn.linear_model import Ridge
from sklearn.tree import DecisionTreeClassifier, DecisionTreeRegressor
from xgboost import XGBClassifier

from tests.kit.diamonds import CSV, NUMBERS, TARGETS, X, convert, describe, fit
from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import Signature, describe_model, import_model
from zarathustra.converters.loading import require_library
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input


class Capped(DecisionTreeRegressor):
    """A regressor that differs from its base class on a few rows, in a way that the converter cannot see."""

    def predict(self, rows: Any) -> Any:
        return np.minimum(super().predict(rows), 18_000)


@pytest.mark.parametrize(
    "content, message",
    [
        (pickle.dumps(Ridge()), "pickle.*save_model"),
        (zlib.compress(pickle.dumps(Ridge())), "pickle"),  # joblib's compressed format
        (save({"weight": np.ones(2)}), "weights without a graph"),
        (b"carat,depth\n1,2\n", "CSV"),
        (b"", "empty file"),
        (b"tree\nversion=v4\nnum_cl", "LightGBM cannot read"),
        (b'{"learner": {', "XGBoost cannot read"),
        (b"CBM1\xff\xff\x00\x00", "CatBoost cannot read"),
    ],
    ids=range(8),
)
def test_unusable_model_file_is_rejected_with_a_reason(content: bytes, message: str) -> None:
    with pytest.raises(Invalid, match=message):
        convert(content, "price")


def test_missing_library_error_shows_the_install_command() -> None:
    with pytest.raises(Invalid, match="pip install dogboost"):
        require_library("dogboost")


@pytest.mark.parametrize(
    "model, target, message",
    [
        (lambda: fit(Capped(), "numbers", "price"), "price", "differs from the original"),
        (lambda: fit(DecisionTreeRegressor(), "array", "price"), "cut", "needs a classifier"),
        (lambda: fit(DecisionTreeClassifier(), "array", "cut"), "price", "needs a regressor"),
        (lambda: fit(DecisionTreeClassifier(), "array", "cut"), "is_ideal", "has the classes 'Fair'"),
        (lambda: Ridge().fit(CSV[NUMBERS].fillna(0), TARGETS["price"]), "price", "must impute"),
        (lambda: Ridge().fit(pd.get_dummies(CSV.clarity), TARGETS["price"]), "price", "does not have: 'I1'"),
        (lambda: Ridge().fit(X[:, :1], TARGETS["price"]), "price", "takes 1 columns, but the project has 9"),
        (Ridge, "price", "not fitted"),
        (LGBMRegressor, "price", "not fitted"),
        (XGBClassifier, "cut", "not fitted"),
        (dict, "price", "dict is not a model"),
    ],
)
def test_mismatched_model_is_rejected_with_a_reason(model: Any, target: str, message: str) -> None:
    with pytest.raises(Invalid, match=message):
        convert(model(), target)


@pytest.mark.parametrize("ceiling", ["max_bytes", "max_work"])
def test_model_over_a_limit_is_rejected_with_numbers_and_advice(ceiling: str) -> None:
    project = replace(describe("price")[0], **{ceiling: 1000})
    with pytest.raises(Invalid, match=rf"{ceiling}: [\d,]+ against 1,000\. Use fewer"):
        import_model(fit(DecisionTreeRegressor(), "array", "price"), project)


def test_already_converted_file_is_returned_unchanged() -> None:
    project = describe("price")[0]
    content = import_model(fit(DecisionTreeRegressor(max_depth=3), "array", "price"), project)
    assert import_model(content, project) == content


def test_class_missing_from_training_gets_a_low_finite_logit() -> None:
    seen = TARGETS["cut"] != "Good"
    model = DecisionTreeClassifier(max_depth=3).fit(CSV[NUMBERS][seen], TARGETS["cut"][seen])
    found = convert(model, "cut")  # Very Good, Premium, Ideal, Good, Fair
    np.testing.assert_allclose(found[:, [4, 2, 1, 0]], model.predict_proba(CSV[NUMBERS]), atol=1e-6)
    assert 0 < found[:, 3].min() <= found[:, 3].max() < 1e-8


def test_binary_project_with_one_logit_gets_the_log_odds() -> None:
    model = fit(DecisionTreeClassifier(max_depth=3), "array", "is_ideal", codes=True)
    project = build_project([Input("x", X.shape[1:], False)])
    logits = predict(import_model(model, project, outputs="logits"), project, X)[:, 0]
    np.testing.assert_allclose(expit(logits), model.predict_proba(X)[:, 1], atol=1e-6)


def test_binary_classifier_is_described_with_one_logit_per_class() -> None:
    model = fit(XGBClassifier(n_estimators=2, enable_categorical=True), "categorical", "is_ideal")
    assert describe_model(model) == Signature((Input("x", (8,), False),), {"y": (2,)}, is_classifier=True)
