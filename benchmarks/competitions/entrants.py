"""The entrants of `real_tables`: models from four libraries, with one fixed recipe each for all tables.

They get the training rows as `train.parquet` has them, and add the parts of each date, as `train.py` does. The boosted
ones stop early on the last fifth, and are then trained again on all rows. Nobody tunes, or knows what a column means.
"""

from typing import Any, Final

import catboost
import lightgbm
import pandas as pd
from sklearn.compose import ColumnTransformer
from sklearn.ensemble import RandomForestClassifier, RandomForestRegressor
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer, OrdinalEncoder
from xgboost.sklearn import XGBClassifier, XGBRegressor

from zarathustra.drafting.baselines.network_training import has_classes
from zarathustra.formats.preprocessing import Array
from zarathustra.kinds.table.script import DAY_PARTS

MAX_ROUNDS: Final = 1_000
PATIENCE: Final = 50
BOOSTERS: Final = ("LightGBM", "XGBoost", "CatBoost")


def train_entrants(rows: Any, targets: Array) -> dict[str, Any]:
    """Return each entrant's model, as `import_model` takes it."""
    dates, cut = list(rows.select_dtypes("datetime")), round(0.8 * len(rows))
    calendar = FunctionTransformer(add_calendar, kw_args={"dates": dates})
    rows = calendar.fit_transform(rows)
    models = {
        "LightGBM": fit_lightgbm(rows, targets, cut),
        "XGBoost": fit_xgboost(rows, targets, cut),
        "CatBoost": fit_catboost(rows, targets, cut),
        "random forest": fit_forest(rows, targets),
    }
    if dates:
        models = {name: make_pipeline(calendar, model) for name, model in models.items()}
    return {**models, "blend": [models[name] for name in BOOSTERS]}


def add_calendar(rows: Any, dates: list[str]) -> Any:
    rows = rows.copy()
    for name in dates:
        for part in DAY_PARTS:
            rows[f"{name}_{part}"] = getattr(rows[name].dt, part)
        rows[name] = (rows[name] - pd.Timestamp("2000-01-01")).dt.days
    return rows


def fit_lightgbm(rows: Any, targets: Array, cut: int) -> Any:
    """Use the tree settings of the `train.py` that `project pull` writes."""
    options: Any = {"learning_rate": 0.03, "num_leaves": 20, "min_child_samples": 10, "colsample_bytree": 0.6}
    kind = lightgbm.LGBMClassifier if has_classes(targets) else lightgbm.LGBMRegressor
    model = kind(n_estimators=MAX_ROUNDS, n_jobs=1, verbose=-1, **options)
    stop = lightgbm.early_stopping(PATIENCE, verbose=False)
    model.fit(rows[:cut], targets[:cut], eval_X=rows[cut:], eval_y=targets[cut:], callbacks=[stop])
    return model.set_params(n_estimators=model.best_iteration_).fit(rows, targets)


def fit_xgboost(rows: Any, targets: Array, cut: int) -> Any:
    options = {"learning_rate": 0.05, "max_depth": 5, "subsample": 0.8, "colsample_bytree": 0.6, "n_jobs": 1}
    kind = XGBClassifier if has_classes(targets) else XGBRegressor
    model = kind(n_estimators=MAX_ROUNDS, early_stopping_rounds=PATIENCE, enable_categorical=True, **options)
    model.fit(rows[:cut], targets[:cut], eval_set=[(rows[cut:], targets[cut:])], verbose=False)
    return kind(n_estimators=model.best_iteration + 1, enable_categorical=True, **options).fit(rows, targets)


def fit_catboost(rows: Any, targets: Array, cut: int) -> Any:
    texts = list(rows.select_dtypes("category"))
    rows = rows.assign(**{name: rows[name].astype(object).fillna("") for name in texts})  # CatBoost refuses NaN there
    options = {"learning_rate": 0.08, "one_hot_max_size": 255, "cat_features": texts, "thread_count": 1}
    options |= {"border_count": 64, "verbose": False, "allow_writing_files": False}
    kind = catboost.CatBoostClassifier if has_classes(targets) else catboost.CatBoostRegressor
    model = kind(iterations=MAX_ROUNDS, early_stopping_rounds=PATIENCE, **options)
    model.fit(rows[:cut], targets[:cut], eval_set=(rows[cut:], targets[cut:]))
    return kind(iterations=model.tree_count_, **options).fit(rows, targets)


def fit_forest(rows: Any, targets: Array) -> Any:
    encoder = OrdinalEncoder(handle_unknown="use_encoded_value", unknown_value=-1)
    columns = ColumnTransformer([("codes", encoder, list(rows.select_dtypes("category")))], remainder="passthrough")
    kind = RandomForestClassifier if has_classes(targets) else RandomForestRegressor
    return make_pipeline(columns, kind(100, max_features=0.5, min_samples_leaf=2, random_state=0)).fit(rows, targets)
