"""Tests that pipelines with their own code, bins, splines and dummy columns predict as in scikit-learn."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from catboost import CatBoostRegressor
from lightgbm import LGBMRegressor
from sklearn.base import BaseEstimator, TransformerMixin
from sklearn.compose import TransformedTargetRegressor, make_column_transformer
from sklearn.ensemble import HistGradientBoostingRegressor, RandomForestRegressor, VotingRegressor
from sklearn.impute import SimpleImputer
from sklearn.linear_model import Ridge
from sklearn.pipeline import make_pipeline, make_union
from sklearn.preprocessing import (
    FunctionTransformer,
    KBinsDiscretizer,
    OneHotEncoder,
    SplineTransformer,
    StandardScaler,
    TargetEncoder,
)
from xgboost import XGBRegressor

from tests.kit.shops import CATBOOST, COLUMNS, LIGHTGBM, PLAIN, PUBLIC, SALES, TABLE, XGBOOST, X, enter, fit
from tests.kit.table_competitions import create
from zarathustra import OpenFolder
from zarathustra.core.errors import Invalid

pytestmark = pytest.mark.filterwarnings("ignore")
NUMBERS = ["price", "units"]


def add_features(rows: Any) -> Any:
    return rows.assign(
        revenue=rows.price * rows.units,
        ratio=rows.margin / (rows.units + 1),
        scaled=np.log1p(rows.price) * 0.3,
        weekday=rows.sold.dt.day_name().astype("category"),
        band=pd.cut(rows.price, [-1, 3, 6, 10], labels=["low", "middle", "high"]),
        hour=rows.sold.dt.hour,
        age=(rows.sold - rows.opened).dt.days,
    ).drop(columns=["sold", "opened"])


def add_text(rows: Any) -> Any:
    plan = rows.plan.astype(object).fillna("no plan")
    return rows[NUMBERS].assign(pair=rows.shop.astype(str) + plan, units=rows.units.astype(int), day=rows.sold.dt.day)


class ShopMeans(TransformerMixin, BaseEstimator):
    """A transformer as people write them. It does not record the columns that it was fitted on."""

    def fit(self, rows: Any, target: Any) -> ShopMeans:
        self.means_ = pd.Series(target, rows.index).groupby(rows["shop"]).mean()
        return self

    def transform(self, rows: Any) -> Any:
        rows = rows.copy()
        rows["shop_mean"] = rows.pop("shop").map(self.means_).astype(float)
        return rows


def featured(*steps: Any, function: Any = add_features) -> Any:
    return make_pipeline(FunctionTransformer(function), *steps)


def encoded(encoder: Any) -> Any:
    numbers = make_pipeline(SimpleImputer(), StandardScaler())
    return make_column_transformer((encoder, ["weekday", "band", "plan", "hour"]), (numbers, ["revenue", "age"]))


def on_numbers(*steps: Any) -> tuple[Any, Any]:
    return make_pipeline(*steps), TABLE[NUMBERS]


def lightgbm() -> Any:
    return LGBMRegressor(**LIGHTGBM)


def hours(dates: Any) -> Any:
    return dates.dt.hour.to_frame()


COMMON = {
    "lightgbm": lambda: (featured(lightgbm()), TABLE),
    "xgboost": lambda: (featured(XGBRegressor(**XGBOOST)), TABLE),
    "encoders": lambda: (featured(encoded(OneHotEncoder(handle_unknown="ignore")), Ridge()), TABLE),
    "custom transformer on some columns": lambda: (make_pipeline(ShopMeans(), lightgbm()), PLAIN[PLAIN.columns[::-1]]),
    "bins": lambda: on_numbers(KBinsDiscretizer(), Ridge()),
    "splines": lambda: on_numbers(SplineTransformer(), Ridge()),
    "dummies": lambda: (Ridge(), pd.get_dummies(PLAIN, drop_first=True, dummy_na=True)),
}
RARE = {
    "catboost": lambda: (
        featured(CatBoostRegressor(**CATBOOST, cat_features=["pair", "units", "day"]), function=add_text),
        TABLE,
    ),
    "histogram boosting": lambda: (featured(HistGradientBoostingRegressor(max_iter=6)), TABLE),
    "scaler before xgboost": lambda: (featured(encoded(TargetEncoder()), XGBRegressor(**XGBOOST)), TABLE),
    "strict encoder": lambda: (featured(encoded(OneHotEncoder()), RandomForestRegressor(4, random_state=0)), TABLE),
    "group that the code drops": lambda: (
        featured(lightgbm(), function=lambda rows: add_features(rows.drop(columns="group"))),
        TABLE.assign(group=7),
    ),
    "two functions": lambda: (
        featured(
            FunctionTransformer(lambda rows, by: rows.assign(sold=rows.sold.dt.hour // by), kw_args={"by": 3}),
            lightgbm(),
            function=lambda rows: rows.assign(sold=rows.sold + pd.Timedelta(hours=5)).drop(columns="opened"),
        ),
        TABLE,
    ),
    "one column and periodic splines": lambda: (
        make_pipeline(
            make_column_transformer(
                (featured(SplineTransformer(extrapolation="periodic"), function=hours), "sold"),
                ("passthrough", NUMBERS),
            ),
            Ridge(),
        ),
        TABLE,
    ),
    "pandas output": lambda: (
        make_pipeline(
            make_column_transformer(
                (SimpleImputer(), ["margin"]), remainder="passthrough", verbose_feature_names_out=False
            ).set_output(transform="pandas"),
            FunctionTransformer(add_features),
            XGBRegressor(**XGBOOST),
        ),
        TABLE,
    ),
    "array after a scaler": lambda: on_numbers(
        StandardScaler(), make_union("passthrough", FunctionTransformer(lambda a: a[:, :1] * a[:, 1:])), Ridge()
    ),
    "dense after sparse": lambda: (
        make_pipeline(OneHotEncoder(), FunctionTransformer(lambda a: a.toarray()), XGBRegressor(**XGBOOST)),
        TABLE[["shop", "plan"]],
    ),
    "fitted on an array": lambda: (featured(lightgbm(), function=lambda a: np.c_[a, a[:, 5] % 7]), X),
    "fitted on text and float64": lambda: (
        featured(lightgbm(), function=lambda t: t.assign(plan=t.plan.fillna("?") == "?", shop=t.price * t.units)),
        PLAIN.astype({"plan": object, "price": float}).round(1),
    ),
    "codes that the code passes on": lambda: (
        featured(XGBRegressor(**XGBOOST), function=lambda t: t.assign(revenue=t.price * t.units)),
        PLAIN.assign(shop=PLAIN.shop.cat.codes, plan=PLAIN.plan.cat.codes),
    ),
    "get_dummies as the function": lambda: (featured(Ridge(), function=pd.get_dummies), PLAIN),
    "voting": lambda: (VotingRegressor([("a", featured(lightgbm())), ("b", featured(XGBRegressor(**XGBOOST)))]), TABLE),
    "own inverse": lambda: (
        TransformedTargetRegressor(
            make_pipeline(ShopMeans(), lightgbm()), func=lambda y: np.log10(y + 9), inverse_func=lambda y: 10**y - 9
        ),
        PLAIN,
    ),
    "ordinal bins": lambda: on_numbers(StandardScaler(), KBinsDiscretizer(9, encode="ordinal"), lightgbm()),
    "bins of decimals": lambda: (make_pipeline(KBinsDiscretizer(20), Ridge()), TABLE[["price"]].astype(float).round(1)),
    "splines before trees": lambda: on_numbers(SplineTransformer(knots="quantile", include_bias=False), lightgbm()),
    "linear splines": lambda: on_numbers(
        SplineTransformer(knots=[[2, 1], [4, 3], [7, 5]], extrapolation="linear"), Ridge()
    ),
    "continued splines": lambda: on_numbers(
        SplineTransformer(degree=2, knots=[[2, 1], [7, 5]], extrapolation="continue", sparse_output=True), Ridge()
    ),
    "splines with gaps": lambda: (make_pipeline(SplineTransformer(handle_missing="zeros"), Ridge()), TABLE[["margin"]]),
    "dummies in lightgbm": lambda: (
        lightgbm(),
        pd.get_dummies(PLAIN, columns=["shop", "units"], dtype=int).loc[:, lambda t: t[:PUBLIC].nunique() > 1],
    ),
}


@pytest.mark.parametrize("name", [*COMMON, *(pytest.param(name, marks=pytest.mark.slow) for name in RARE)])
def test_imported_pipeline_predicts_the_same_for_unseen_rows(name: str) -> None:
    model, table = (COMMON | RARE)[name]()
    np.testing.assert_allclose(enter(fit(model, table)), model.predict(table), rtol=1e-4, atol=1e-4)


@pytest.mark.parametrize("is_parsed_outside", [False, True])
def test_fractional_days_of_an_older_competition_give_the_parts_that_they_hold(is_parsed_outside: bool) -> None:
    def parse(days: Any) -> Any:
        return pd.to_datetime(days.astype(float), unit="D", origin="2000-01-01")

    def add_parts(rows: Any) -> Any:
        sold = rows.sold if is_parsed_outside else parse(rows.sold)
        return pd.DataFrame({"weekday": sold.dt.weekday, "hour": sold.dt.round("5min").dt.hour})

    days = pd.Series(X[:, 5] + X[:, 6] // 3600 / 24, name="sold")
    table = (parse(days) if is_parsed_outside else days).to_frame()
    model = fit(featured(lightgbm(), function=add_parts), table)
    assert (add_parts(table).hour == X[:, 6] // 3600).all()
    found = enter(model, columns=(replace(COLUMNS[5], part=None),), x=days.to_numpy()[:, None])
    np.testing.assert_allclose(found, model.predict(table), rtol=1e-5)


@pytest.mark.parametrize(
    "model, table, message",
    [
        (Ridge(), TABLE[["sold"]].astype("int64"), "dates in 'sold' as numbers.*FunctionTransformer"),
        (Ridge(), TABLE[NUMBERS].assign(group=1), "does not have: 'group'.*not inputs"),
        (Ridge(), TABLE[["price"]].assign(units_2=TABLE.units**2), "does not have: 'units_2'"),
        (featured(Ridge(), function=lambda t: t[NUMBERS].add(t.sales, axis=0)), TABLE.assign(sales=SALES), "'sales'"),
    ],
)
def test_column_that_was_made_outside_the_pipeline_is_refused(model: Any, table: Any, message: str) -> None:
    with pytest.raises(Invalid, match=message):
        enter(fit(model, table))


@pytest.mark.slow
def test_traced_pipeline_predicts_the_same_from_raw_rows_and_as_exported_onnx(tmp_path: Path) -> None:
    competition = create(tmp_path, TABLE.assign(y=SALES), holdout=0.6)
    rows = competition.public
    model = featured(lightgbm()).fit(rows.drop(columns="y"), rows.pop("y"))
    OpenFolder(competition.folder).save(model, "initial.safetensors")
    for found in (competition.predictor.predict(rows).values, competition.run_onnx(rows)[0]):
        np.testing.assert_allclose(np.ravel(found), model.predict(rows), rtol=1e-5, atol=1e-5)
