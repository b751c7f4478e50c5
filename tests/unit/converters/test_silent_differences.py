"""Tests that feature code which the converted model would get wrong, even on a few rows, is refused or reported."""

import re
import warnings
from contextlib import nullcontext
from dataclasses import replace
from fractions import Fraction
from typing import Any

import numpy as np
import pandas as pd
import pytest
from lightgbm import LGBMRegressor
from sklearn.base import BaseEstimator
from sklearn.cluster import KMeans
from sklearn.impute import SimpleImputer
from sklearn.linear_model import Ridge
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer, LabelEncoder, OneHotEncoder, StandardScaler

from tests.kit.shops import COLUMNS, LIGHTGBM, PUBLIC, TABLE, X, enter, fit
from tests.kit.tracing import Code, compute
from zarathustra.core.errors import Invalid

pytestmark = pytest.mark.filterwarnings("ignore")


def swallows_in_a_cell(x: Any) -> Any:
    def read(value: float) -> float:
        try:
            return f"{value:.2f}" == "777.77"
        except:  # noqa: E722
            return False

    return x.price.apply(read)


def swallows_on_a_column(x: Any) -> Any:
    try:
        return x.price.fillna(x.price.median())
    except BaseException:  # noqa: BLE001
        return x.price


def swallows_a_library_error(x: Any) -> Any:
    def read(value: float) -> float:
        try:
            return Fraction(value) > 12
        except TypeError:
            return False

    return x.price.apply(read)


def clips_in_place(x: Any) -> Any:
    values = x.price.to_numpy(copy=True)
    np.clip(values, 0, 1e9, out=values)
    return values


def writes_through_a_view(x: Any) -> Any:
    values = np.array(x[["price", "units"]])
    units = values[:, 1]
    units[units == 999] = 0
    return values


@pytest.mark.parametrize(
    "code, message",
    [
        (swallows_in_a_cell, "777.77.*actual values"),
        (swallows_on_a_column, "fillna.*`median` looks at other rows"),
        (swallows_a_library_error, "True against False on a row that the training set lacks"),
        (clips_in_place, "out=values.*existing array"),
        (writes_through_a_view, "0.0 against 999.0"),
        (lambda x: (x.sold.dt.year * 10_000 + x.sold.dt.day).isin([29_000_025]), "seven digits"),
        (lambda x: x.sold.apply(lambda date: date is pd.NaT), "sold=NaT"),
        (lambda x: x.price * any(value > 1e9 for value in x.units), "ends early"),
        (lambda x: x.price.astype("float16"), "float16 is not supported"),
        (lambda x: x.units.astype(float) * 10_000 + x.sold.dt.day == 29_000_025, "seven digits"),
    ],
    ids=range(10),
)
def test_code_that_is_right_on_the_training_rows_only_is_refused_with_its_line(code: Code, message: str) -> None:
    with pytest.raises(Invalid, match=rf"line \d+ of test_silent_differences.py .*{message}"):
        compute(code)


def test_rounding_that_changes_some_training_rows_is_reported() -> None:
    _, columns = compute(lambda x: (x.price.astype(float) * x.units >= 9).to_frame("large"))
    assert re.search(r"line \d+.*changes 'large' on \d of 600 training rows", columns.warnings[0])


def test_trees_that_split_on_rounding_noise_are_refused_with_advice_that_works() -> None:
    def wave(x: Any) -> Any:
        return np.sin(2 * np.pi * (x.sold - pd.Timestamp("2020")).dt.days / 7).to_frame()

    def train(code: Code) -> Any:
        return fit(make_pipeline(FunctionTransformer(code), LGBMRegressor(**LIGHTGBM)))

    with pytest.raises(Invalid, match=r"last digits of line \d+ .*np.sin.*`round`"):
        enter(train(wave))
    rounded = train(lambda x: wave(x).round(4))
    np.testing.assert_allclose(enter(rounded), rounded.predict(TABLE), rtol=1e-5)


def enter_latitudes(code: Code, offset: float) -> None:
    """Enter a linear model of latitudes within a few streets, whose logarithms differ only in their last digits."""
    north = np.random.default_rng(0).normal(size=PUBLIC)
    table = pd.DataFrame({"price": 40.7 + north / 2000}, dtype=np.float32)
    model = fit(make_pipeline(FunctionTransformer(code), StandardScaler(), Ridge()), table, north + offset)
    enter(model, columns=COLUMNS[:1], x=table.to_numpy())


def test_rounding_that_a_scaler_magnifies_is_reported_with_advice_that_works() -> None:
    cause = r"last digits of line \d+ .*np.log1p.*subtract a typical value"
    with pytest.raises(Invalid, match=cause):
        enter_latitudes(lambda x: np.log1p(x.astype(float)), 0)
    with pytest.warns(UserWarning, match=rf"of 600 rows of the project, by up to 0\.0\d+ times the spread.*{cause}"):
        enter_latitudes(lambda x: np.log1p(x.astype(float)), 10_000)
    with warnings.catch_warnings(action="error"):
        enter_latitudes(lambda x: np.log1p(x - 40.7), 10_000)


def test_code_that_skips_categoricals_is_reported_with_advice_that_works() -> None:
    def fill_texts(x: Any) -> Any:
        return x.fillna(dict.fromkeys(x.select_dtypes(object), "pro"))[["plan"]] == "pro"

    assert "'plan' depends on whether texts are strings or categoricals" in compute(fill_texts)[1].needs_categoricals[0]
    (found,), columns = compute(lambda x: fill_texts(x.astype(dict.fromkeys(x.select_dtypes("category"), object))))
    assert (found.tolist(), columns.needs_categoricals) == (list(TABLE.plan.fillna("pro") == "pro"), [])


def list_cabins(step: int = 5) -> Any:
    """Return a column in which one row of every `step` has a cabin of its own."""
    return pd.Categorical([f"{'ABC'[row % 3]}/{row if row % step == 0 else 1}" for row in range(PUBLIC)])


def enter_cabins(code: Code, step: int = 5) -> None:
    cabins = list_cabins(step)
    model = fit(make_pipeline(FunctionTransformer(code), LGBMRegressor(**LIGHTGBM)), pd.DataFrame({"shop": cabins}))
    enter(
        model,
        columns=(replace(COLUMNS[3], categories=tuple(cabins.categories)),),
        x=cabins.codes[:, None].astype(np.float32),
    )


@pytest.mark.parametrize(
    "code",
    [
        lambda x: x.shop.str[0].astype("category").to_frame("deck"),
        lambda x: x.shop.notna().to_frame("deck"),
        lambda x: x.shop.isin(["A/1", "Z/9"]).to_frame("deck"),
    ],
)
def test_code_that_would_use_a_new_text_is_refused_with_the_share_of_rows(code: Code) -> None:
    with pytest.raises(Invalid, match=r"Line \d+ .*column 'shop'.*'deck' on about 20.0% of the test rows"):
        enter_cabins(code)


def take_deck(x: Any) -> Any:
    return x.shop.str[0].astype("category").to_frame("deck")


def test_few_new_texts_give_only_a_warning() -> None:
    with pytest.warns(UserWarning, match=r"about 0\.7% of the test rows"):
        enter_cabins(take_deck, step=151)


@pytest.mark.filterwarnings("error:.*no training row")
def test_advice_on_new_texts_works() -> None:
    with pytest.raises(Invalid) as refusal:
        enter_cabins(take_deck)
    outside, inside = re.findall("`((?:common|x) = .*?)`", refusal.value.message)
    names = {"rows": pd.DataFrame({"shop": list_cabins()}), "take_deck": take_deck}
    exec(f"{outside}\ndef fixed(x):\n    {inside}\n    return take_deck(x)", names)  # noqa: S102
    enter_cabins(names["fixed"])


@pytest.mark.parametrize("is_split_by_time", [True, False])
def test_texts_that_drift_are_new_only_after_a_split_by_time(is_split_by_time: bool) -> None:
    days = np.arange(PUBLIC) if is_split_by_time else np.random.default_rng(0).permutation(PUBLIC)
    campaigns = pd.Categorical([f"{'ABC'[day // 30 % 3]}/{day // 30}" for day in days])
    table = pd.DataFrame({"shop": campaigns, "sold": pd.to_datetime(days, unit="D")})
    model = fit(make_pipeline(FunctionTransformer(take_deck), LGBMRegressor(**LIGHTGBM)), table)
    sold = next(column for column in COLUMNS if column.name == "sold")
    columns = (replace(COLUMNS[3], categories=tuple(campaigns.categories)), sold)
    with pytest.raises(Invalid, match="no training row") if is_split_by_time else nullcontext():
        enter(model, columns=columns, x=np.column_stack([campaigns.codes, days]).astype(np.float32))


@pytest.mark.filterwarnings("error:.*no training row")
def test_lookup_of_known_texts_gets_no_warning() -> None:
    enter_cabins(lambda x: x.shop.map({"A/1": 1, "B/1": 2}).astype(float).to_frame())


class Districts(BaseEstimator):
    def fit(self, rows: Any, _: Any) -> Districts:
        self.labels_ = {"shop": LabelEncoder().fit(rows.shop)}
        self.clusters_ = KMeans(4, n_init=1, random_state=0).fit(rows[["price", "units"]])
        return self

    def transform(self, rows: Any) -> Any:
        return np.c_[self.labels_["shop"].transform(rows.shop), self.clusters_.predict(rows[["price", "units"]])]


@pytest.mark.parametrize(
    "step",
    [
        FunctionTransformer(lambda x: x.sold.dt.strftime("%Y-%m").to_frame()),
        FunctionTransformer(lambda x: x.sold.dt.year.astype("category").to_frame()),
        Districts(),
    ],
)
def test_computed_category_that_is_new_in_later_rows_is_unknown_and_not_missing(step: Any) -> None:
    model = fit(
        make_pipeline(step, SimpleImputer(strategy="most_frequent"), OneHotEncoder(handle_unknown="ignore"), Ridge())
    )
    np.testing.assert_allclose(enter(model, x=X), model.predict(TABLE), rtol=1e-4)
    assert "__getattribute__" not in vars(BaseEstimator)
