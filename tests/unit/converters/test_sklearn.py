"""Tests that imported scikit-learn estimators and pipelines predict the same as the originals."""

from typing import Any

import numpy as np
import pytest
from lightgbm import LGBMClassifier, LGBMRegressor
from sklearn import ensemble, linear_model, preprocessing, svm
from sklearn.calibration import CalibratedClassifierCV
from sklearn.compose import ColumnTransformer, TransformedTargetRegressor
from sklearn.decomposition import PCA, TruncatedSVD
from sklearn.feature_selection import SelectKBest
from sklearn.impute import SimpleImputer
from sklearn.model_selection import GridSearchCV
from sklearn.multiclass import OneVsRestClassifier
from sklearn.naive_bayes import GaussianNB
from sklearn.neighbors import KNeighborsRegressor
from sklearn.neural_network import MLPClassifier
from sklearn.pipeline import make_pipeline
from xgboost import XGBRegressor

from tests.kit.diamonds import NUMBERS, TEXTS, assert_same, convert, fit
from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import import_model
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input

pytestmark = pytest.mark.filterwarnings("ignore")
SMALL = {"n_estimators": 6, "random_state": 0}
LIGHT = {**SMALL, "n_jobs": 1, "verbose": -1}


def pipeline(*steps: Any, scaler: Any = None, encoder: Any = None) -> Any:
    """Return a pipeline of typical preprocessing and then `steps`. One-hot encoding passes them a sparse matrix."""
    numbers = make_pipeline(
        SimpleImputer(strategy="median", add_indicator=True), scaler or preprocessing.StandardScaler()
    )
    texts = encoder or preprocessing.OneHotEncoder(handle_unknown="ignore")
    return make_pipeline(ColumnTransformer([("numbers", numbers, NUMBERS), ("texts", texts, TEXTS)]), *steps)


def ordinal() -> Any:
    encoder = preprocessing.OrdinalEncoder(handle_unknown="use_encoded_value", unknown_value=-1)
    return make_pipeline(SimpleImputer(strategy="constant"), encoder)


def boost() -> Any:
    return XGBRegressor(**SMALL, n_jobs=1)


def logistic() -> Any:
    return linear_model.LogisticRegression()


COMMON = {
    "histogram boosting": (ensemble.HistGradientBoostingClassifier(max_iter=4), "categorical", "cut"),
    "forest with missing values": (ensemble.RandomForestClassifier(**SMALL), "numbers", "is_ideal"),
    "logistic regression": (pipeline(logistic()), "with an id", "cut"),
    "sparse zeros are missing": (pipeline(boost(), scaler=preprocessing.RobustScaler()), "csv", "price"),
    "ties in float64": (pipeline(boost(), encoder=ordinal()), "csv", "price"),
    "ties in float32": (pipeline(preprocessing.StandardScaler(), boost(), encoder=ordinal()), "pulled", "price"),
    "target encoder and log target": (
        TransformedTargetRegressor(
            pipeline(LGBMRegressor(**LIGHT), encoder=preprocessing.TargetEncoder()),
            func=np.log1p,
            inverse_func=np.expm1,
        ),
        "csv",
        "price",
    ),
}
RARE = {
    "ties in a widened array": (make_pipeline(preprocessing.StandardScaler(), boost()), "float64 array", "price"),
    "numbers as categories": (
        ensemble.HistGradientBoostingRegressor(loss="poisson", max_iter=9, categorical_features=[4, 5, 7]),
        "array",
        "price",
    ),
    "gradient boosting": (
        pipeline(ensemble.GradientBoostingClassifier(**SMALL), scaler=preprocessing.QuantileTransformer()),
        "csv",
        "cut",
    ),
    "extra trees": (
        pipeline(ensemble.ExtraTreesRegressor(**SMALL), scaler=preprocessing.FunctionTransformer(np.log1p)),
        "csv",
        "price",
    ),
    "adaboost": (pipeline(ensemble.AdaBoostClassifier(**SMALL)), "csv", "cut"),
    "bagging": (pipeline(ensemble.BaggingClassifier(**SMALL, max_features=0.5)), "csv", "cut"),
    "network": (pipeline(MLPClassifier(hidden_layer_sizes=(16, 8), max_iter=20, random_state=0)), "pulled", "cut"),
    "gamma": (pipeline(linear_model.GammaRegressor(), scaler=preprocessing.PowerTransformer()), "csv", "price"),
    "infrequent categories": (
        pipeline(
            linear_model.SGDClassifier("log_loss", random_state=0),
            scaler=preprocessing.MinMaxScaler(clip=True),
            encoder=preprocessing.OneHotEncoder(handle_unknown="infrequent_if_exist", min_frequency=8, drop="first"),
        ),
        "csv",
        "cut",
    ),
    "naive bayes": (pipeline(GaussianNB(), encoder=ordinal()), "csv", "cut"),
    "support vectors": (pipeline(svm.SVC()), "csv", "cut"),
    "linear kernel": (pipeline(svm.SVR(kernel="linear")), "csv", "price"),
    "derived features": (
        pipeline(
            PCA(5, whiten=True),
            preprocessing.PolynomialFeatures(),
            SelectKBest(k=8),
            preprocessing.Normalizer(),
            logistic(),
            encoder=ordinal(),
        ),
        "csv",
        "is_ideal",
    ),
    "trees on components": (pipeline(TruncatedSVD(4, random_state=0), boost()), "csv", "price"),
    "voting": (
        ensemble.VotingClassifier(
            [("a", pipeline(logistic())), ("b", pipeline(LGBMClassifier(**LIGHT)))], voting="soft", weights=[1, 3]
        ),
        "csv",
        "cut",
    ),
    "stacking": (
        pipeline(ensemble.StackingClassifier([("a", svm.LinearSVC()), ("b", LGBMClassifier(**LIGHT))], cv=2)),
        "csv",
        "is_ideal",
    ),
    "search": (GridSearchCV(pipeline(linear_model.Ridge()), {"ridge__alpha": [1, 9]}, cv=2), "csv", "price"),
    "one versus rest": (pipeline(OneVsRestClassifier(logistic())), "csv", "cut"),
    "sigmoid calibration": (CalibratedClassifierCV(pipeline(svm.LinearSVC()), cv=2), "csv", "is_ideal"),
    "isotonic calibration": (
        CalibratedClassifierCV(pipeline(ensemble.RandomForestClassifier(**SMALL)), method="isotonic", cv=2),
        "csv",
        "cut",
    ),
}


@pytest.mark.parametrize("name", [*COMMON, *(pytest.param(name, marks=pytest.mark.slow) for name in RARE)])
def test_imported_estimator_predicts_the_same(name: str) -> None:
    model, table, target = (COMMON | RARE)[name]
    assert_same(fit(model, table, target), table, target)


def test_xgboost_after_a_scaler_sends_threshold_ties_to_the_right_branch() -> None:
    rows = np.random.default_rng(0).normal(3, 2, (200, 3))  # so few that nearly every value is a threshold
    model = make_pipeline(preprocessing.StandardScaler(), boost()).fit(rows, np.sin(rows).sum(axis=1))
    project = build_project([Input("x", (3,), False)])
    found = predict(import_model(model, project), project, rows)[:, 0]
    assert np.isclose(found, model.predict(rows), atol=1e-5).mean() > 0.95  # some round to six digits by chance


def test_strict_encoder_treats_unseen_categories_as_unknown_after_import() -> None:
    strict = fit(pipeline(linear_model.Ridge(), encoder=preprocessing.OneHotEncoder()), "csv", "price")
    lenient = fit(pipeline(linear_model.Ridge()), "csv", "price")
    np.testing.assert_array_equal(convert(strict, "price"), convert(lenient, "price"))
    assert strict[0].named_transformers_["texts"].handle_unknown == "error"


@pytest.mark.parametrize(
    "name, model",
    [
        ("KNeighborsRegressor", pipeline(KNeighborsRegressor())),
        ("Binarizer", pipeline(linear_model.Ridge(), scaler=preprocessing.Binarizer())),
        ("spacing", pipeline(linear_model.Ridge(), scaler=preprocessing.FunctionTransformer(np.spacing))),
    ],
)
def test_unsupported_pipeline_step_is_rejected_by_name(name: str, model: Any) -> None:
    with pytest.raises(Invalid, match=name):
        convert(fit(model, "csv", "price"), "price")
