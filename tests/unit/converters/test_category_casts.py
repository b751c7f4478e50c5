"""Tests that a number which feature code casts to "category" stays a number for the steps that read it as one."""

from typing import Any

import numpy as np
import pandas as pd
import pytest
from lightgbm import LGBMRegressor
from sklearn.compose import make_column_transformer
from sklearn.ensemble import HistGradientBoostingRegressor, RandomForestRegressor
from sklearn.linear_model import Ridge
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer, OneHotEncoder, StandardScaler

from tests.kit.shops import LIGHTGBM, TABLE, enter, fit

STEPS = {
    "forest": [RandomForestRegressor(3, random_state=0)],
    "scaler": [StandardScaler(), Ridge()],
    "to_numpy": [FunctionTransformer(lambda x: x.to_numpy()), Ridge()],
    "passthrough": [
        make_column_transformer((OneHotEncoder(handle_unknown="ignore"), ["units"]), remainder="passthrough"),
        LGBMRegressor(**LIGHTGBM),
    ],
    "native categories": [HistGradientBoostingRegressor(max_iter=3)],
    "some native categories": [HistGradientBoostingRegressor(max_iter=3, categorical_features=["hour"])],
}


def cast(x: Any) -> Any:
    return pd.DataFrame({"year": x.sold.dt.year, "hour": x.sold.dt.hour, "units": x.units}).astype("category")


@pytest.mark.parametrize("name", STEPS)
def test_later_years_are_predicted_as_by_the_original(name: str) -> None:
    model = fit(make_pipeline(FunctionTransformer(cast), *STEPS[name]))
    np.testing.assert_allclose(enter(model), model.predict(TABLE), rtol=1e-4, atol=1e-4)
