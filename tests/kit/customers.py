"""A generated table with 20 columns and large categories, and the boosted trees that a contributor would fit on it."""

from collections.abc import Mapping
from typing import Any, Final

import numpy as np
import pandas as pd
from catboost import CatBoostRegressor
from lightgbm import LGBMRegressor
from xgboost import XGBRegressor

TARGET: Final = "spend"
CATEGORIES: Final[Mapping[str, int]] = {"city": 400, "product": 60, "plan": 8, "channel": 3}


def generate_customers(rows: int, categories: Mapping[str, int] = CATEGORIES) -> Any:
    """Generate 16 numeric columns, the categorical ones, and a target whose noise has an RMSE of 3."""
    effects, random = np.random.default_rng(0), np.random.default_rng(rows)
    x = random.normal(size=(16, rows)).round(3)
    spend = 100 + 5 * x[0] + 3 * x[1] * x[2] + 4 * np.abs(x[3]) + 2 * np.sin(3 * x[4]) + random.normal(0, 3, rows)
    x[5, random.random(rows) < 0.1] = np.nan
    table = pd.DataFrame({f"x{number}": values for number, values in enumerate(x)})
    for (name, count), values in zip(categories.items(), x[6:], strict=False):
        codes = random.integers(count, size=rows)
        table[name] = pd.Categorical.from_codes(codes, [f"{name} {code:05}" for code in range(count)])
        spend += effects.normal(0, 3, count)[codes] + effects.normal(0, 1, count)[codes] * values
    return table.assign(**{TARGET: spend.round(2)})


def build_boosters(trees: int) -> dict[str, Any]:
    """Return a regressor of each library that treats the categories natively."""
    shared: dict[str, Any] = {"n_estimators": trees, "learning_rate": 0.03}
    quiet = {"verbose": False, "allow_writing_files": False}
    return {
        "LightGBM": LGBMRegressor(**shared, n_jobs=1, verbose=-1),
        "XGBoost": XGBRegressor(**shared, n_jobs=1, enable_categorical=True),
        "CatBoost": CatBoostRegressor(**shared, thread_count=1, cat_features=list(CATEGORIES), **quiet),
    }


def fit_blend(table: Any, *, trees: int, folds: int = 5) -> list[Any]:
    """Fit each library on each fold's training rows."""
    parts = (table[np.arange(len(table)) % folds != fold] for fold in range(folds))
    return [
        one.fit(part.drop(columns=TARGET), part[TARGET]) for part in parts for one in build_boosters(trees).values()
    ]
