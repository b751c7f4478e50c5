"""scikit-learn baselines for a table with unscaled columns: boosted trees, and a linear model with preprocessing."""

import warnings
from typing import Any, Final

import numpy as np
from scipy import sparse
from sklearn.compose import ColumnTransformer
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression, Ridge, RidgeCV
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import MinMaxScaler, OneHotEncoder, StandardScaler

from zarathustra.drafting.baselines.network_training import has_classes
from zarathustra.drafting.baselines.objectives import MEDIAN_OBJECTIVES, choose_loss
from zarathustra.drafting.baselines.problem import LARGE_TABLE, sample_rows
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import Array, RawPreprocessing
from zarathustra.kinds.table.calendar_columns import list_calendar_steps
from zarathustra.kinds.table.fitting import MAX_FREQUENT

MAX_TREE_CATEGORIES: Final = 255  # scikit-learn's limit; rarer ones count as missing
# scikit-learn's early stopping makes a stratified split, which fails on a class with one row.
BOOSTING: Final = {"early_stopping": False, "l2_regularization": 1.0, "random_state": 0}
CLIPPING_MARGIN: Final = 0.5  # of a column's training range, on each side
ALPHAS: Final = np.logspace(-1, 4, 11)


def fit_boosted_trees(
    table: RawPreprocessing,
    inputs: Array,
    targets: Array,
    *,
    metric: str,
    weights: Array | None = None,
    **tuning: float,
) -> Any:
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
        return HistGradientBoostingClassifier(**options).fit(inputs, targets, sample_weight=weights)
    return HistGradientBoostingRegressor(loss=choose_loss(metric), **options).fit(
        inputs, targets, sample_weight=weights
    )


def find_best_round(model: Any, inputs: Array, targets: Array, *, metric: str, weights: Array | None = None) -> int:
    """Return the number of boosting rounds with the lowest loss on these rows."""
    if has_classes(targets):
        is_label = targets[:, np.newaxis] == model.classes_
        losses = (-np.log((one * is_label).sum(axis=1).clip(1e-12)) for one in model.staged_predict_proba(inputs))
    else:
        power = 1 if get_metric(metric).objective in MEDIAN_OBJECTIVES else 2
        losses = (np.abs(one - targets) ** power for one in model.staged_predict(inputs))
    return int(np.argmin([np.average(one, weights=weights) for one in losses])) + 1


def fit_linear_pipeline(table: RawPreprocessing, inputs: Array, targets: Array, *, weights: Array | None = None) -> Any:
    """Fit ridge or logistic regression, with indicators for the month, weekday and hour of each date.

    Inputs far outside their training range are clipped, so that one extreme typo cannot dominate the score.
    """
    encoder = _build_linear_encoder(table, inputs)
    with warnings.catch_warnings(action="ignore"):  # nearly converged is good enough, and a column may be empty
        if len(inputs) <= LARGE_TABLE:
            features, regressor = encoder.fit_transform(inputs.astype(np.float64)), RidgeCV(ALPHAS)
        else:  # a dense matrix, and the copies that RidgeCV makes of it, would take gigabytes
            encoder.fit(inputs[sample_rows(np.arange(len(inputs)), LARGE_TABLE)].astype(np.float64))
            parts = np.array_split(inputs, len(inputs) // LARGE_TABLE)
            features = sparse.vstack([sparse.csr_matrix(encoder.transform(one.astype(np.float64))) for one in parts])
            regressor = Ridge(tol=1e-6, max_iter=200)
        model = LogisticRegression() if has_classes(targets) else regressor
        return make_pipeline(encoder, model.fit(features, targets, sample_weight=weights))


def _build_linear_encoder(table: RawPreprocessing, inputs: Array) -> Any:
    numbers = [position for position, column in enumerate(table.columns) if not column.categories]
    texts = [position for position, column in enumerate(table.columns) if column.categories]
    imputer = SimpleImputer(strategy="median", keep_empty_features=True)
    scaling = make_pipeline(_Center(with_std=False), imputer, _Clip(clip=True), StandardScaler())
    categories = [_find_frequent_codes(inputs[:, position], MAX_FREQUENT) for position in texts]
    one_hot = OneHotEncoder(categories=categories, handle_unknown="ignore")
    calendar = list_calendar_steps(table, is_one_hot=True)
    return ColumnTransformer([("numbers", scaling, numbers), ("categories", one_hot, texts), *calendar])


class _Center(StandardScaler):  # type: ignore[misc]
    """Subtracts a mean that float32 holds exactly, so that conversion keeps the last digits of large numbers."""

    def fit(self, inputs: Array, _targets: Any = None) -> Any:
        super().fit(inputs)
        self.mean_: Array = np.nan_to_num(self.mean_).astype(np.float32).astype(np.float64)
        return self


class _Clip(MinMaxScaler):  # type: ignore[misc]
    """Clips beyond the training range. Ordinary new rows exceed it a little, and would dominate a good fit's error."""

    def fit(self, inputs: Array, _targets: Any = None) -> Any:
        low, high = inputs.min(axis=0), inputs.max(axis=0)
        margin = CLIPPING_MARGIN * (high - low)
        return super().fit(np.stack([low - margin, high + margin]))


def _find_frequent_codes(codes: Array, most: int) -> Array:
    """Return the most frequent category codes of a column, sorted: at least one, and at most `most`."""
    counts = np.bincount(codes[~np.isnan(codes)].astype(np.int64), minlength=1)
    return np.sort(np.argsort(-counts, kind="stable")[: np.clip(np.count_nonzero(counts), 1, most)]).astype(np.float64)
