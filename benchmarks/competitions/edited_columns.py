"""Counts the models that `save` catches after their columns were edited, and the honest ones that it warns wrongly.

    python -m benchmarks.competitions.edited_columns [SEED]

Thirty edited and thirty honest models are fitted on three generated tables. Each is saved with and without `fitted_on`.
The seed chooses the rows, and which estimator and table each edit gets.
"""

import io
import sys
import warnings
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import redirect_stderr
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import pandas as pd
from lightgbm import LGBMClassifier, LGBMRegressor
from sklearn import ensemble, linear_model
from sklearn.impute import SimpleImputer
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from xgboost.sklearn import XGBClassifier, XGBRegressor

from zarathustra import Invalid, OpenFolder, create_competition

ROWS: Final = 1_500
EDITED: Final[Mapping[str, Callable[[Any], Any]]] = {
    "log1p": lambda x: x.assign(area=np.log1p(x.area)),
    "log1p from 0": lambda x: x.assign(age=np.log1p(x.age)),
    "square root": lambda x: x.assign(debt=np.sqrt(x.debt)),
    "standardized": lambda x: x.assign(area=(x.area - x.area.mean()) / x.area.std()),
    "from 0 to 1": lambda x: x.assign(age=x.age / x.age.max()),
    "thousands": lambda x: x.assign(debt=x.debt / 1000),
    "square feet": lambda x: x.assign(area=x.area * 10.76),
    "year for age": lambda x: x.assign(age=2024 - x.age),
    "ranks": lambda x: x.assign(area=x.area.rank(pct=True)),
    "bins": lambda x: x.assign(age=x.age // 16),
    "clipped": lambda x: x.assign(area=x.area.clip(upper=150)),
    "gaps filled": lambda x: x.assign(distance=x.distance.fillna(0)),
    "own codes": lambda x: x.assign(state=x.state.map({0: 1, 1: 2, 2: 0})),
    "mean encoding": lambda x: x.assign(state=x.groupby("state").area.transform("mean")),
    "ratio": lambda x: x.assign(area=x.area / x.rooms),
}
HONEST: Final[Mapping[str, Callable[[Any], Any]]] = {
    "all rows": lambda x: x,
    "a third": lambda x: x.sample(frac=1 / 3, random_state=0),
    "shuffled": lambda x: x.sample(frac=0.8, random_state=0, ignore_index=True),
    "bootstrap": lambda x: x.sample(frac=1, replace=True, random_state=0, ignore_index=True),
    "no outliers": lambda x: x[x.area < x.area.quantile(0.95)],
    "older rows": lambda x: x.sort_values("age", ignore_index=True)[len(x) // 5 :],
    "oversampled": lambda x: pd.concat([x, *[x[x.y > x.y.mean()]] * 2], ignore_index=True),
    "added rows": lambda x: pd.concat([x, x[:200].assign(area=x.area * 1.01, age=x.age + 0.5)], ignore_index=True),
    "some columns": lambda x: x[["state", "age", "debt", "y"]],
    "float64": lambda x: x.astype(float),
}


def main() -> None:
    random, counts = np.random.default_rng(int(sys.argv[1]) if sys.argv[1:] else 0), Counter[str]()
    with TemporaryDirectory() as scratch:
        for name, table in (tables := generate_tables(random)).items():
            create_competition(Path(scratch, name), table, target="y", deadline="30d", baseline="linear")
        print(f"{'':<40}{'alone':<10}with fitted_on")
        for kind, cases in (("edited", EDITED), ("honest", HONEST)):
            for name, number in zip([*cases] * (30 // len(cases)), random.permutation(30), strict=True):
                folder = Path(scratch, list(tables)[number % 3])
                library, model = list(build_models(has_classes=folder.name == "sold").items())[number % 5]
                x = cases[name](read_rows(folder)).copy()
                model.fit(x, x.pop("y"))
                alone, compared = save(folder, model, None), save(folder, model, x)
                print(f"{name:<16}{folder.name:<8}{library:<16}{alone:<10}{compared}")
                counts.update({f"{kind}, alone": int(alone != "-"), f"{kind}, with fitted_on": int(compared != "-")})
    for name, count in counts.items():
        print(f"{name}: {count} of 30 warned or refused")


def generate_tables(random: np.random.Generator) -> dict[str, Any]:
    """Return houses with a smooth target, with a skewed and noisy one, and with unbalanced classes."""
    state = random.integers(3, size=ROWS)
    x = pd.DataFrame(
        {
            "area": random.lognormal(4.5, 0.5, ROWS).round(),
            "age": random.uniform(0, 90, ROWS).round(1),
            "debt": (random.lognormal(9, 1, ROWS) * (random.random(ROWS) < 0.6)).round(),
            "rooms": random.integers(1, 7, ROWS),
            "distance": np.where(random.random(ROWS) < 0.15, np.nan, random.exponential(5, ROWS).round(1)),
            "state": np.array(["poor", "fair", "good"])[state],
        }
    )
    value = 2 * np.log(x.area) - x.age / 30 - np.sqrt(x.debt) / 120 + state * x.rooms / 4 - x.distance.fillna(9) / 9
    noisy = value + random.normal(0, 0.8, ROWS)
    targets = {"value": value + random.normal(0, 0.3, ROWS), "price": np.exp(noisy / 3)}
    targets["sold"] = np.where(noisy > noisy.quantile(0.7), "yes", "no")
    return {name: x.assign(y=y) for name, y in targets.items()}


def read_rows(folder: Path) -> Any:
    rows = pd.read_parquet(folder / "train.parquet")
    return rows.assign(**{name: rows[name].cat.codes for name in rows.select_dtypes("category")})


def build_models(*, has_classes: bool) -> dict[str, Any]:
    kind = "Classifier" if has_classes else "Regressor"
    linear = linear_model.LogisticRegression() if has_classes else linear_model.Ridge()
    return {
        "LightGBM": (LGBMClassifier if has_classes else LGBMRegressor)(n_estimators=50, n_jobs=1, verbose=-1),
        "XGBoost": (XGBClassifier if has_classes else XGBRegressor)(n_estimators=30, max_depth=4, n_jobs=1),
        "random forest": getattr(ensemble, f"RandomForest{kind}")(10, min_samples_leaf=2, random_state=0),
        "extra trees": getattr(ensemble, f"ExtraTrees{kind}")(10, max_depth=7, random_state=0),
        "linear": make_pipeline(SimpleImputer(), StandardScaler(), linear),
    }


def save(folder: Path, model: Any, table: Any) -> str:
    with warnings.catch_warnings(record=True, action="always") as caught, redirect_stderr(io.StringIO()):
        try:
            OpenFolder(folder).save(model, fitted_on=table)
        except Invalid:
            return "refused"
    return "warned" if caught else "-"


if __name__ == "__main__":
    main()
