"""scikit-learn baselines for a table with unscaled columns: boosted trees, and a linear model with preprocessing."""

import warnings
from typing import Any, Final

import numpy as np
from sklearn.compose import ColumnTransformer
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from sklearn.exceptions import ConvergenceWarning
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression, RidgeCV
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import MinMaxScaler, OneHotEncoder, StandardScaler

from zarathustra.formats.preprocessing import Array, RawPreprocessing
from zarathustra.sdk.baselines.network_training import ABSENT_LOGIT, has_classes
from zarathustra.sdk.datasets.features import MAX_FREQUENT

MAX_TREE_CATEGORIES: Final = 255  # scikit-learn's limit; rarer ones count as missing
# scikit-learn's early stopping makes a stratified split, which fails on a class with one row.
BOOSTING: Final = {"early_stopping": False, "l2_regularization": 1.0, "random_state": 0}
SMALL_TREES: Final = {
    "max_leaf_nodes": 16,
    "min_samples_leaf": 10,
    "max_features": 0.5,
}  # these overfit less than scikit-learn's defaults


def fit_boosted_trees(table: RawPreprocessing, inputs: Array, targets: Array, *, metric: str, **tuning: float) -> Any:
    """Fit gradient-boosted trees, which handle categories and missing values themselves.

    `tuning` holds extra hyperparameters for scikit-learn.
    """
    inputs, is_categorical = inputs.copy(), [bool(column.categories) for column in table.columns]
    for codes in (inputs[:, position] for position in np.flatnonzero(is_categorical)):
        codes[~np.isin(codes, _find_frequent_codes(codes, MAX_TREE_CATEGORIES))] = np.nan
    is_empty = np.isnan(inputs).all(axis=0)
    inputs[:, is_empty] = 0  # scikit-learn cannot bin a column without values
    options = {**BOOSTING, **tuning, "categorical_features": is_categorical}
    if has_classes(targets):
        return HistGradientBoostingClassifier(**options).fit(inputs, targets)
    loss = "absolute_error" if metric == "mae" else "squared_error"
    return HistGradientBoostingRegressor(loss=loss, **options).fit(inputs, targets)


def find_best_round(model: Any, inputs: Array, targets: Array, *, metric: str) -> int:
    """Return the number of boosting rounds with the lowest loss on these rows."""
    if has_classes(targets):
        is_label = targets[:, np.newaxis] == model.classes_
        losses = [-np.log(one[is_label].clip(1e-12)).sum() for one in model.staged_predict_proba(inputs)]
    else:
        losses = [
            (np.abs(one - targets) ** (1 if metric == "mae" else 2)).sum() for one in model.staged_predict(inputs)
        ]
    return int(np.argmin(losses)) + 1


def fit_linear_pipeline(table: RawPreprocessing, inputs: Array, targets: Array) -> Any:
    """Fit ridge or logistic regression.

    Inputs are clipped to their training range, so that one extreme typo cannot dominate the score.
    """
    numbers = [position for position, column in enumerate(table.columns) if not column.categories]
    texts = [position for position, column in enumerate(table.columns) if column.categories]
    imputer = SimpleImputer(strategy="median", keep_empty_features=True)
    categories = [_find_frequent_codes(inputs[:, position], MAX_FREQUENT) for position in texts]
    encoder = ColumnTransformer(
        [
            ("numbers", make_pipeline(imputer, MinMaxScaler(clip=True), StandardScaler()), numbers),
            ("categories", OneHotEncoder(categories=categories, handle_unknown="ignore"), texts),
        ]
    )
    model = LogisticRegression() if has_classes(targets) else RidgeCV(alphas=np.logspace(-1, 4, 11))
    with warnings.catch_warnings(action="ignore", category=ConvergenceWarning):  # nearly converged is good enough
        return make_pipeline(encoder, model).fit(inputs.astype(np.float64), targets)


def predict_outputs(model: Any, inputs: Array, outputs: int) -> Array:
    """Return a model's values, or a logit for each of the project's classes: rows × outputs."""
    if not hasattr(model, "classes_"):
        return np.asarray(model.predict(inputs))[:, np.newaxis]
    logits = np.full((len(inputs), outputs), ABSENT_LOGIT)
    logits[:, model.classes_] = np.log(model.predict_proba(inputs).clip(1e-12))
    return logits


def _find_frequent_codes(codes: Array, most: int) -> Array:
    """Return the most frequent category codes of a column, sorted: at least one, and at most `most`."""
    counts = np.bincount(codes[~np.isnan(codes)].astype(np.int64), minlength=1)
    return np.sort(np.argsort(-counts, kind="stable")[: np.clip(np.count_nonzero(counts), 1, most)]).astype(np.float64)
