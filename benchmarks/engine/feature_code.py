"""Measures the CPU time to convert and check feature code on 1,000 rows of 80 columns.

python -m benchmarks.engine.feature_code
"""

import time
import warnings
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import pandas as pd
from lightgbm import LGBMRegressor
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer

from zarathustra import OpenFolder, create_competition

ROWS: Final = 1_500  # 500 are hidden
NUMBERS: Final = [f"number_{index}" for index in range(40)]
TEXTS: Final = [f"text_{index}" for index in range(40)]
GRADES: Final = {"poor": 1, "fair": 2, "typical": 3, "good": 4, "best": 5}


def add_columns(x: Any) -> Any:
    """Add three columns. As in many notebooks, a cast fails on gaps that the training rows lack."""
    return x.assign(total=x.number_0 + x.number_1, log=np.log1p(x.number_2), whole=x.number_3.astype(int))


def edit_every_column(x: Any) -> Any:
    x = x.astype(dict.fromkeys(TEXTS, object))
    for name in NUMBERS[4:]:
        x[name] = np.log1p(x[name].fillna(0))
    for name in TEXTS[:10]:
        x[name] = x[name].map(GRADES).fillna(0).astype(int)
    for name in TEXTS[10:]:
        x[name] = x[name].fillna("absent").astype("category")
    return add_columns(x)


def main() -> None:
    random = np.random.default_rng(0)
    numbers = pd.DataFrame(random.lognormal(5, 1, (ROWS, len(NUMBERS))).round(), columns=NUMBERS)
    table = numbers.join(pd.DataFrame(random.choice(list(GRADES), (ROWS, len(TEXTS))), columns=TEXTS))
    table = table.mask((random.random(table.shape) < 0.1) & (np.arange(80) % 5 == 4))
    table["y"] = np.log1p(numbers[NUMBERS[:8]]).sum(axis=1) + table.text_0.map(GRADES) + random.normal(size=ROWS)
    with TemporaryDirectory() as scratch, warnings.catch_warnings(action="ignore"):
        create_competition(folder := Path(scratch, "wide"), table, target="y", deadline="30d", baseline="linear")
        rows = pd.read_parquet(folder / "train.parquet")
        target = rows.pop("y")
        for function in (add_columns, edit_every_column):
            model = make_pipeline(FunctionTransformer(function), LGBMRegressor(n_jobs=1, verbose=-1)).fit(rows, target)
            start = time.process_time()
            OpenFolder(folder).save(model, fitted_on=rows)
            print(f"{function.__name__:<20}{time.process_time() - start:5.1f} CPU seconds")


if __name__ == "__main__":
    main()
