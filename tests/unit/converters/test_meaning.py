"""Tests that a model keeps its meaning: its classes, its missing categories, its threshold and its folds.

Each model is fitted as its users fit it, and compared with its own library by class name.
"""

import warnings
from collections.abc import Callable
from itertools import product
from typing import Any

import catboost
import lightgbm
import numpy as np
import pandas as pd
import pytest
import xgboost
from scipy.special import expit
from sklearn.ensemble import HistGradientBoostingClassifier, RandomForestClassifier, RandomForestRegressor
from sklearn.linear_model import LogisticRegression, Ridge
from sklearn.model_selection import FixedThresholdClassifier, TunedThresholdClassifierCV
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler
from sklearn.svm import LinearSVC

from tests.kit.shops import CATBOOST, LIGHTGBM, PLAIN, PUBLIC, SALES, TABLE, XGBOOST, enter, fit, rank
from zarathustra.core.errors import Invalid

pytestmark = pytest.mark.filterwarnings("ignore")
NUMBERS = TABLE[["price", "units"]].assign(shop=TABLE.shop.cat.codes)
NATIVE = {"num_threads": 1, "verbose": -1, "min_data_per_group": 5}


def list_cases(common: set[tuple[str, str]], *names: Any) -> list[Any]:
    return [pytest.param(*case, marks=[pytest.mark.slow] * (case not in common)) for case in product(*names)]


# ---- classes

# The project's classes in its order, and the labels that a user makes of the categorical column of train.parquet.
DIGITS = tuple(sorted(map(str, range(12))))
LABELS: dict[str, tuple[tuple[str, ...], Callable[[Any], Any]]] = {
    "strings": (("low", "high", "middle"), lambda y: y.astype(str)),
    "categorical": (("stay", "churn"), lambda y: y),
    "codes": (("low", "high", "middle"), lambda y: y.cat.codes),
    "booleans": (("True", "False"), lambda y: y == "True"),
    "integers": (("3", "1", "2"), lambda y: y.astype(int)),
    "zero and one in reverse": (("1", "0"), lambda y: y.astype(int)),
    "digits as codes": (DIGITS, lambda y: y.cat.codes),
    "digits as integers": (DIGITS, lambda y: y.astype(int)),
    "letter case": (("aa", "AA", "Aa"), lambda y: y.astype(str)),
}


def fit_wrapper(model: Any, y: Any) -> tuple[Any, Any, Any]:
    return fit(model, NUMBERS, y), model.predict_proba(NUMBERS), model.classes_


def fit_lightgbm_booster(y: Any) -> tuple[Any, Any, Any]:
    goal = {"objective": "binary"} if y.nunique() == 2 else {"objective": "multiclass", "num_class": y.nunique()}
    booster = lightgbm.train(NATIVE | goal, lightgbm.Dataset(NUMBERS[:PUBLIC], y[:PUBLIC]), 4)
    return booster, booster.predict(NUMBERS), sorted(y.unique())


def fit_xgboost_booster(y: Any) -> tuple[Any, Any, Any]:
    goal = (
        {"objective": "binary:logistic"}
        if y.nunique() == 2
        else {"objective": "multi:softprob", "num_class": y.nunique()}
    )
    booster = xgboost.train({"nthread": 1, **goal}, xgboost.DMatrix(NUMBERS[:PUBLIC], y[:PUBLIC]), 4)
    return booster, booster.predict(xgboost.DMatrix(NUMBERS)), sorted(y.unique())


def fit_catboost_pool(y: Any) -> tuple[Any, Any, Any]:
    loss = "Logloss" if y.nunique() == 2 else "MultiClass"
    model = catboost.train(catboost.Pool(NUMBERS[:PUBLIC], y[:PUBLIC]), {**CATBOOST, "loss_function": loss})
    return model, model.predict(NUMBERS, prediction_type="Probability"), model.classes_


CLASSIFIERS: dict[str, Callable[[Any], tuple[Any, Any, Any]]] = {
    "logistic": lambda y: fit_wrapper(make_pipeline(StandardScaler(), LogisticRegression()), y),
    "forest": lambda y: fit_wrapper(RandomForestClassifier(4, max_depth=4, random_state=0), y),
    "histogram": lambda y: fit_wrapper(HistGradientBoostingClassifier(max_iter=3), y),
    "lightgbm": lambda y: fit_wrapper(lightgbm.LGBMClassifier(**LIGHTGBM), y),
    "catboost": lambda y: fit_wrapper(catboost.CatBoostClassifier(**CATBOOST), y),
    "catboost.train": fit_catboost_pool,
}
CODED_CLASSIFIERS = {  # these only take labels from 0 on
    "xgboost": lambda y: fit_wrapper(xgboost.XGBClassifier(**XGBOOST), y),
    "xgboost.train": fit_xgboost_booster,
    "lightgbm.train": fit_lightgbm_booster,
}
CODED_LABELS = ("codes", "booleans", "zero and one in reverse", "digits as codes", "digits as integers")
COMMON = {("xgboost", "digits as codes"), ("lightgbm.train", "digits as integers"), ("lightgbm.train", "booleans")}


@pytest.mark.parametrize(
    "library, kind",
    list_cases({("catboost", "categorical"), ("logistic", "booleans")}, CLASSIFIERS, LABELS)
    + list_cases(COMMON, CODED_CLASSIFIERS, CODED_LABELS),
)
def test_classifier_gives_each_class_name_the_probability_of_its_library(library: str, kind: str) -> None:
    classes, make_labels = LABELS[kind]
    names = rank(classes).astype(pd.CategoricalDtype(classes))
    labels = make_labels(names)
    model, probabilities, own = (CLASSIFIERS | CODED_CLASSIFIERS)[library](labels)
    meanings = dict(zip(labels, names, strict=True))
    expected = np.c_[1 - probabilities, probabilities] if probabilities.ndim == 1 else probabilities
    np.testing.assert_allclose(enter(model, classes, names)[[meanings[one] for one in own]], expected, atol=1e-5)


def test_labels_that_may_be_names_or_codes_give_a_warning_without_targets() -> None:
    model = fit(LogisticRegression(), NUMBERS, rank([0, 1]))
    with pytest.warns(UserWarning, match="names or the codes"):
        enter(model, ("1", "0"))


# ---- missing categories

PLAN = PLAIN.plan
NUMBERED = {
    "cat.codes": PLAN.cat.codes,
    "a code of its own": PLAN.cat.add_categories("none").fillna("none").cat.codes,
    "-999": PLAN.cat.codes.astype(int).replace(-1, -999),
    "NaN": PLAN.cat.codes.replace(-1, np.nan),
}
NAMED = {
    "none": PLAN.cat.add_categories("none").fillna("none"),
    "a word of its own": PLAN.cat.add_categories("declined").fillna("declined"),
    "codes as categories": PLAN.cat.codes.replace(-1, 99).astype("category"),
}
REGRESSORS: dict[str, Callable[[], Any]] = {
    "lightgbm": lambda: lightgbm.LGBMRegressor(**LIGHTGBM),
    "xgboost": lambda: xgboost.XGBRegressor(**XGBOOST),
    "catboost": lambda: catboost.CatBoostRegressor(**CATBOOST),
    "forest": lambda: RandomForestRegressor(4, max_depth=5, random_state=0),
    "scaled lightgbm": lambda: make_pipeline(StandardScaler(), lightgbm.LGBMRegressor(**LIGHTGBM)),
}


@pytest.mark.parametrize(
    "library, encoding",
    [
        *list_cases(
            {("lightgbm", "cat.codes"), ("xgboost", "a code of its own"), ("forest", "NaN")}, REGRESSORS, NUMBERED
        ),
        *list_cases({("lightgbm", "none")}, ("lightgbm", "xgboost", "one-hot"), NAMED),
        ("ridge", "cat.codes"),
    ],
)
def test_missing_category_reaches_the_model_as_it_did_in_training(library: str, encoding: str) -> None:
    builders = {
        **REGRESSORS,
        "ridge": Ridge,
        "one-hot": lambda: make_pipeline(OneHotEncoder(handle_unknown="ignore"), Ridge()),
    }
    table = NUMBERS.assign(plan=(NUMBERED | NAMED)[encoding])
    table = table[["plan"]] if library == "one-hot" else table
    model = fit(builders[library](), table)
    np.testing.assert_allclose(enter(model), model.predict(table), rtol=1e-5, atol=1e-5)


@pytest.mark.parametrize(
    "column, message",
    [
        (NAMED["a word of its own"], "knows 'declined' for column 'plan'.*for a missing value"),
        (TABLE.margin.fillna(0), "missing values in 'margin', but the model was fitted without any"),
    ],
)
def test_guess_about_missing_values_gives_a_warning(column: Any, message: str) -> None:
    model = fit(REGRESSORS["lightgbm"](), column.to_frame())
    with pytest.warns(UserWarning, match=message):
        enter(model)


def test_model_that_saw_the_table_as_it_is_gives_no_warning() -> None:
    model = fit(REGRESSORS["lightgbm"](), TABLE.drop(columns=["sold", "opened"]))
    with warnings.catch_warnings(action="error"):
        enter(model)


def test_categories_that_were_encoded_with_other_numbers_are_refused() -> None:
    model = fit(REGRESSORS["lightgbm"](), NUMBERS.assign(shop=10 * NUMBERS.shop))
    with pytest.raises(Invalid, match="'shop' was encoded before `fit` with other numbers"):
        enter(model)


# ---- thresholds

CLASSES = ("stay", "churn")
CHURN = rank(["stay", "stay", "churn"])


def build_catboost_with_threshold() -> Any:
    model = fit(catboost.CatBoostClassifier(**CATBOOST), NUMBERS, CHURN)
    model.set_probability_threshold(0.8)
    return model


THRESHOLDS: dict[str, Callable[[], Any]] = {
    "catboost": build_catboost_with_threshold,
    "ties of a forest": lambda: fit(
        FixedThresholdClassifier(RandomForestClassifier(4, random_state=0), threshold=0.25, pos_label="churn"),
        NUMBERS,
        CHURN,
    ),
    "tuned in a pipeline": lambda: fit(
        make_pipeline(StandardScaler(), TunedThresholdClassifierCV(LogisticRegression(), cv=2)), NUMBERS, CHURN
    ),
    "decision function": lambda: fit(
        FixedThresholdClassifier(LinearSVC(), threshold=-0.4, pos_label="churn"), NUMBERS, CHURN
    ),
    "already fitted": lambda: FixedThresholdClassifier(fit(LogisticRegression(), NUMBERS, CHURN), threshold=0.8),
}


@pytest.mark.parametrize("name", THRESHOLDS)
def test_tuned_threshold_decides_the_class(name: str) -> None:
    model = THRESHOLDS[name]()
    assert enter(model, CLASSES).idxmax(axis=1).tolist() == model.predict(NUMBERS).tolist()


# ---- averages


def test_weighted_list_averages_probabilities_by_class_name() -> None:
    classes = ("low", "high", "middle")
    names = rank(classes)
    trees = fit(lightgbm.LGBMClassifier(**LIGHTGBM), PLAIN, names)
    coded = fit(LogisticRegression(), NUMBERS, names.map(classes.index))
    by_name = pd.DataFrame(trees.predict_proba(PLAIN), columns=trees.classes_)[list(classes)]
    expected = 0.75 * by_name + 0.25 * coded.predict_proba(NUMBERS)
    np.testing.assert_allclose(enter([(trees, 3), (coded, 1)], classes), expected, atol=1e-5)


def test_folds_with_a_threshold_apply_it_to_their_mean_probability() -> None:
    folds = [
        FixedThresholdClassifier(LogisticRegression(C=strength), threshold=0.8).fit(NUMBERS[rows], CHURN[rows])
        for strength, rows in ((0.001, slice(300)), (10, slice(300, 600)))
    ]
    stays = np.mean([fold.predict_proba(NUMBERS)[:, 1] for fold in folds], axis=0) >= 0.8
    assert enter(folds, CLASSES).idxmax(axis=1).tolist() == np.where(stays, "stay", "churn").tolist()


def test_cv_booster_averages_its_folds_at_the_best_iteration() -> None:
    options, rows = NATIVE | {"learning_rate": 0.6, "early_stopping_round": 2}, lightgbm.Dataset(PLAIN, SALES)
    folds = lightgbm.cv(options, rows, 50, nfold=3, stratified=False, return_cvbooster=True)["cvbooster"]
    assert folds.best_iteration < folds.boosters[0].num_trees()
    np.testing.assert_allclose(enter(folds), np.mean(folds.predict(PLAIN), axis=0), rtol=1e-5, atol=1e-5)


def test_sum_of_catboost_classifiers_keeps_their_classes_and_categories() -> None:
    table, options = PLAIN.drop(columns="plan"), {**CATBOOST, "cat_features": ["shop"]}
    folds = [catboost.CatBoostClassifier(**options).fit(table[start::2], CHURN[start::2]) for start in (0, 1)]
    model = catboost.sum_models(folds, [0.5, 0.5])
    np.testing.assert_allclose(enter(model, CLASSES)[model.classes_[1]], expit(model.predict(table)), atol=1e-5)


@pytest.mark.parametrize("models", [[], [(Ridge(), -1), (Ridge(), 2)], [(Ridge(), 1), Ridge()], [(Ridge(), np.nan)]])
def test_list_that_is_no_average_is_refused(models: list[Any]) -> None:
    with pytest.raises(Invalid, match="list of fitted models"):
        enter(models)
