"""Tests that a pipeline's own pandas and numpy code computes the same columns in the graph, also for unseen rows."""

import math
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from types import ModuleType
from typing import Any

import numpy as np
import pandas as pd
import pytest

from tests.kit.shops import PUBLIC, SALES, TABLE, X
from tests.kit.tracing import Code, compute, find_wrong_rows, run_in_pandas
from zarathustra.core.errors import Invalid

pytestmark = pytest.mark.filterwarnings("ignore")

KNOWN = TABLE[:PUBLIC].assign(sales=SALES[:PUBLIC], hour=lambda rows: rows.sold.dt.hour)
MEANS = KNOWN.groupby("shop")["sales"].mean()
STATISTICS = KNOWN.groupby(["shop", "hour"], as_index=False)["sales"].agg(["mean", "size"])
HISTORY = pd.Series(np.arange(3000.0), pd.date_range("2019-01-01", periods=3000))
HOLIDAYS = TABLE.sold.dt.normalize()[::9]
CENTERS = KNOWN[["price", "margin"]].mean()


def assert_same(code: Code, *, is_exact: bool, x: np.ndarray = X) -> None:
    found, columns = compute(code, x)
    assert not find_wrong_rows(found, run_in_pandas(code, x), tolerance=0 if is_exact else 2e-5).any()
    assert columns.is_exact or not is_exact


def in_place(x: Any) -> Any:
    x = x.copy()
    x["total"] = x["price"] * x["units"]
    x.loc[x["margin"] < 0, "total"] = 0
    x.loc[x.units > 3, "bulk"] = x.loc[x.units > 3, "price"] / 2
    x["units"] += 1
    x.insert(0, "month", x.pop("sold").dt.month)
    x.drop(columns=["shop", "plan"], inplace=True)
    del x["opened"]
    x.columns = [name.upper() for name in x.columns]
    return x


def new_table(x: Any) -> Any:
    import pandas

    if not isinstance(x, pandas.DataFrame):
        raise TypeError
    out = pandas.DataFrame(index=x.index)
    for name in x.select_dtypes("number"):
        out[f"{name}_squared"] = x[name] ** 2
    out["one"], out["zero"] = 1, np.zeros(len(x))
    return pd.concat([out, pd.Series(np.where(out.price_squared > 9, 1, 0), index=x.index, name="dear")], axis=1)


def grade(row: Any) -> Any:
    if row["shop"] == "North" and row.units > 2:
        return "busy"
    if pd.isna(row.margin) or row.sold.weekday() in (5, 6):
        return "odd"
    return "cheap" if max(row.price, row.units) < 4.1 else "plain"


def on_array(x: Any) -> Any:
    a = np.array(x[["price", "units", "margin"]])
    a[:, 0] = a[:, 0] + 1
    a[np.isnan(a)] = -1
    return np.hstack([np.c_[a[:, 1:], a[:, 0] * a[:, 1]], (a[:, 1] / a[:, 0]).reshape(-1, 1), a[:, [2]] - [1, 2]])


def calendar(x: Any) -> Any:
    names = ("year", "quarter", "month", "day", "weekday", "day_of_year", "days_in_month", "hour", "minute", "second")
    parts = {f"{one} {name}": getattr(x[one].dt, name) for one in ("sold", "opened") for name in names}
    return pd.DataFrame(parts).join(x.sold.dt.isocalendar()).assign(name=x.opened.dt.day_name())


def spans(x: Any) -> Any:
    age, since = x.sold - x.opened, pd.Timestamp("2024-02-29 13:30:01") - x.sold
    return pd.DataFrame(
        {
            "days": age.dt.days,
            "seconds": since.dt.seconds,
            "weeks": since // pd.Timedelta(weeks=1),
            "is_old": age > pd.Timedelta(days=9000, hours=7),
            "is_late": x.sold >= "2024-02-29 13:30",
            "local hour": (x.sold - pd.Timedelta(hours=6, minutes=30)).dt.hour,
            "next month": (x.sold + pd.DateOffset(days=20)).dt.month,
        }
    )


EXACT: dict[str, Code] = {
    "ratios": lambda x: pd.DataFrame({"a": x.price / x.units, "b": (x.price - x.margin) * 0.1 + 3, "c": 1 / x.margin}),
    "remainders": lambda x: np.column_stack([x.price // 0.1, x.price % 0.3, x.margin // -0.5, x.price % x.units]),
    "comparisons": lambda x: np.c_[x.price > 0.3, (x.price <= x.units) & ~(x.margin == 0), x.price.between(1.1, 2.2)],
    "infinity": lambda x: (x.price / x.units).replace([np.inf, -np.inf], np.nan).fillna(x.margin).clip(-1, 5),
    "group statistics": lambda x: x.shop.map(MEANS).astype(float).to_frame().assign(plan=x.plan.map({"pro": 2})),
    "text": lambda x: x.shop.str.lower().str[:2] + "/" + x.plan.cat.add_categories("no").fillna("no").astype(str),
    "in place": in_place,
    "new table": new_table,
    "branches": lambda x: x.apply(grade, axis=1),
    "array": on_array,
    "dummies": lambda x: pd.get_dummies(x[["price", "shop", "plan"]], drop_first=True, dummy_na=True),
}
RARE_EXACT: dict[str, Code] = {
    "codes": lambda x: np.c_[x.plan.cat.codes, pd.Categorical(x.units, categories=[3, 1]).codes],
    "isin": lambda x: np.c_[x.plan.isin(["pro", "basic"]), x.units.isin({1, 2}), np.isin(x.units, [0]), x.plan.isna()],
    "map numbers": lambda x: pd.concat([x.units.map({1: "one", 2: "two"}), x.units.map({0: 5}.get)], axis=1),
    "cut": lambda x: pd.cut(x.price, [0, 0.3, 4, np.inf], labels=["low", "middle", "high"]),
    "digitize": lambda x: np.c_[np.digitize(x.price, [1.1, 5]), pd.cut(x.margin, [-1, 0, 1], labels=False)],
    "select": lambda x: np.select([x.margin > 1, x.shop == "East"], [x.price, -x.units], default=np.nan),
    "where": lambda x: x[["price", "margin"]].where(lambda t: t > 0.5, -1).mask(x.units == 2),
    "rounding": lambda x: np.c_[x.margin.round(1), np.floor(x.margin), np.ceil(x.margin), x.price.astype(int)],
    "signs": lambda x: np.c_[x.margin.abs(), -x.margin, np.sign(x.margin), np.sqrt(x.margin), x.units.astype(bool)],
    "extremes": lambda x: np.c_[np.maximum(x.margin, x.units), np.fmin(x.margin, 0.2), x.price.clip(upper=x.margin)],
    "across columns": lambda x: np.c_[
        x.isna().sum(axis=1), x[["price", "margin"]].max(axis=1), (x[["price", "units"]] > 4).any(axis=1)
    ],
    "fill by column": lambda x: x[["price", "margin"]].fillna(CENTERS.astype(np.float32)).add(x.units, axis=0),
    "nan_to_num": lambda x: np.nan_to_num(x.margin / x.units, nan=-9, posinf=99, neginf=-99),
    "merge": lambda x: (
        x[["shop"]].assign(hour=x.sold.dt.hour).merge(STATISTICS, on=["shop", "hour"], how="left").iloc[:, 1:]
    ),
    "join": lambda x: x[["price", "shop"]].join(MEANS, on="shop").drop(columns="shop"),
    "cells": lambda x: np.c_[x.price.apply(lambda v: 1 if v > 0.3 else -v), x.shop.map(len).astype(int)],
    "number as text": lambda x: (x.units.clip(upper=5).astype(int).astype(str) + "x").astype("category"),
    "month as text": lambda x: x.sold.dt.month.astype(str) + x.sold.dt.month_name().str[0],
    "holidays": lambda x: np.c_[x.sold.dt.normalize().isin(HOLIDAYS), x.sold.dt.date.isin(set(HOLIDAYS.dt.date))],
    "history": lambda x: (x["sold"].dt.floor("D") - pd.Timedelta(days=364)).map(HISTORY),
    "month ends": lambda x: np.c_[x.sold.dt.is_month_end, x.opened.dt.is_quarter_start, x.opened.dt.is_leap_year],
    "date choices": lambda x: pd.concat(
        [
            x.opened.fillna(x.sold).dt.year,
            x[["sold", "opened"]].min(axis=1).dt.day,
            x.sold.dt.round("15min").dt.minute,
            x.sold.dt.date < date(2024, 1, 1),
            (x.sold + pd.to_timedelta(x.units, unit="D")).dt.day,
            (x.opened - x.sold).abs().dt.days,
        ],
        axis=1,
    ),
    "date by category": lambda x: (x.sold - x.shop.astype(str).map(KNOWN.groupby("shop").sold.min())).dt.days,
    "cycles": lambda x: np.sin(2 * np.pi * (x.sold.dt.hour + x.sold.dt.minute / 60) / 24),
    "fixed dummies": lambda x: pd.get_dummies(x.sold.dt.month).reindex(columns=range(2, 14), fill_value=False),
    "split": lambda x: x.shop.str.extract(r"(\w)(\w+)").pipe(lambda t, name: t.add_prefix(name), "part"),
}
CLOSE: dict[str, Code] = {
    "logarithms": lambda x: np.c_[np.log(x.margin), np.log1p(x.price / x.units), np.log10(x.price), x.price**1.5],
    "deviation from the group": lambda x: (x.price - x.shop.map(MEANS).astype(float)) / np.exp(x.margin),
}
RARE_CLOSE: dict[str, Code] = {
    "trigonometry": lambda x: np.column_stack(
        [f(x.margin) for f in (np.sin, np.cos, np.arcsin, np.arccos, np.arctan, np.radians, np.tanh, np.sinh)]
        + [f(x.margin) for f in (np.cosh, np.arcsinh, np.arctanh, np.cbrt, np.expm1, np.exp2, np.square)]
        + [np.arctan2(x.margin, x.units - 2), np.hypot(x.margin, x.price), x.price**x.margin, 2**x.margin]
    ),
    "row statistics": lambda x: np.column_stack(
        [getattr(x[["price", "units", "margin"]], name)(axis=1) for name in ("sum", "mean", "std", "prod")]
        + [x[["price", "units"]] @ [0.5, 2], np.linalg.norm(x[["price", "units"]], axis=1)]
    ),
    "centered": lambda x: x[["price", "margin"]] - CENTERS,
    "math": lambda x: x.apply(lambda row: math.log(row.price + 1) * math.sqrt(row.units), axis=1),
    "elapsed time": lambda x: np.c_[
        (x.sold - x.opened).dt.total_seconds() / 3600,
        (x.sold - x.opened) / np.timedelta64(1, "D"),
        x.sold.astype("int64") // 10**6,
    ],
}


def list_cases(common: dict[str, Code], rare: dict[str, Code]) -> list[Any]:
    return [
        pytest.param(code, id=name, marks=[pytest.mark.slow] * (name in rare)) for name, code in (common | rare).items()
    ]


@pytest.mark.parametrize("code", list_cases(EXACT, RARE_EXACT))
def test_traced_columns_have_the_same_bits(code: Code) -> None:
    assert_same(code, is_exact=True)


@pytest.mark.parametrize("code", list_cases(CLOSE, RARE_CLOSE))
def test_traced_columns_are_close(code: Code) -> None:
    assert_same(code, is_exact=False)


@pytest.mark.parametrize("code", [calendar, spans])
def test_dates_are_exact_in_years_that_training_never_saw(code: Code) -> None:
    random, x = np.random.default_rng(1), np.resize(X, (20_000, X.shape[1]))
    days = 80_000 if pd.Timedelta(hours=1).unit == "ns" else 200_000  # pandas 2 overflows after the year 2262
    x[:, 5], x[:, 6] = random.integers(-days, days, len(x)), random.integers(86_400, size=len(x))
    x[:3, 5:7] = [[8825, 48_599], [8825, 48_600], [8825, 48_601]]  # around 2024-02-29 13:30
    assert_same(code, is_exact=True, x=x)


REFUSED: list[tuple[Code, str]] = [
    (lambda x: x.price - x.price.mean(), "`mean` looks at other rows.*as a constant"),
    (lambda x: x.groupby("shop").price.transform("median"), "`groupby` looks at other rows.*model-formats"),
    (lambda x: x.units.rolling(7).max(), "`rolling` looks at other rows.*neighbors are hidden"),
    (lambda x: x.price / np.std(x.price), "`std` looks at other rows"),
    (lambda x: x.price.rank(), "`rank` looks at other rows.*searchsorted"),
    (lambda x: pd.cut(x.price, 4), "edges of bins looks at other rows"),
    (lambda x: x.margin.ffill(), "`ffill` looks at other rows.*SimpleImputer"),
    (lambda x: x[x.price > 1], "filtering looks at other rows"),
    (lambda x: x.price / len(x), "the number of rows"),
    (lambda x: x.assign(trend=np.arange(len(x))), "by row position"),
    (lambda x: x.units.astype("category").cat.codes, "numbering the values that occur.*pd.Categorical"),
    (lambda x: x.margin.astype(str).str[0], "all values of a number"),
    (lambda x: x.price if x.price > 1 else x.units, "whole column.*np.where"),
    (lambda x: np.float32(x.price), r"actual values.*x\.map\(table\)"),
    (lambda x: x.sold.dt.strftime("%c"), "`%c` is not supported"),
    (lambda x: x["weight"], "raises KeyError"),
]


@pytest.mark.parametrize("code, message", REFUSED, ids=range(len(REFUSED)))
def test_code_that_cannot_be_converted_is_refused_with_its_line(code: Code, message: str) -> None:
    with pytest.raises(Invalid, match=rf"line {code.__code__.co_firstlineno} of test_tracing.py \(`.*{message}"):
        compute(code)


@pytest.mark.parametrize(
    "code, message",
    [
        (lambda x: x[["units"]].assign(share=x.price / (len(x) - 1)), "other values for 'share'"),
        (lambda x: (x.sold.astype("int64") // 10**6 % 60).to_frame("second"), "'second'.*seven digits"),
        (lambda x: pd.get_dummies(x.sold.dt.month), "depend on the rows.*reindex"),
    ],
)
def test_code_that_the_trace_gets_wrong_is_refused_by_the_comparison(code: Code, message: str) -> None:
    with pytest.raises(Invalid, match=message):
        compute(code)


def test_tracing_changes_pandas_for_no_other_thread_and_leaves_it_as_it_was() -> None:
    real, seen = pd.DataFrame, []

    def code(x: Any) -> Any:
        with ThreadPoolExecutor() as pool:
            seen.append(pool.submit(lambda: pd.DataFrame).result())
        return x.price.rank()

    with pytest.raises(Invalid):
        compute(code)
    assert set(seen) == {real}
    assert {type(sys.modules[name]) for name in ("pandas", "numpy", "math")} == {ModuleType}
