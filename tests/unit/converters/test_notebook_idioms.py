"""Tests that the row-wise idioms of public notebooks are converted, and hold on rows that training lacks."""

import datetime
import math
import re
from calendar import monthrange
from math import asin, cos, radians, sin, sqrt
from typing import Any

import numpy as np
import pandas as pd
import pytest
from scipy import special, stats
from scipy.spatial.distance import cdist
from sklearn.cluster import KMeans
from sklearn.decomposition import PCA
from sklearn.feature_extraction.text import CountVectorizer
from sklearn.linear_model import Ridge
from sklearn.preprocessing import LabelEncoder, OneHotEncoder, StandardScaler

from tests.kit.shops import PUBLIC, TABLE, X
from tests.kit.sizes import slow_except
from tests.kit.tracing import Code, compute, draw_unseen, find_wrong_rows, run_in_pandas

pytestmark = pytest.mark.filterwarnings("ignore")

KNOWN, UNSEEN = TABLE[:PUBLIC], draw_unseen(0)
PAIR, NUMBERS = ["price", "units"], ["price", "units", "margin"]
INDEX = {f"{year}-{month}": year % 7 + month for year in range(1990, 2060) for month in range(1, 13)}
RATES = {"North": 1.5, "East": 2.0, "old town": 0.5, "West": 1.0}
HOLIDAYS = pd.date_range("2000-01-01", "2050-01-01", freq="11D")
HOLIDAY_DATES = set(HOLIDAYS.date)
MEDIANS = KNOWN.groupby(["shop", "units"]).price.median()
BY_SHOP = KNOWN.groupby("shop")[PAIR].mean()
SEASONS = np.arange(1, 13) % 12 // 3
SPARSE = pd.DataFrame({"a": np.arange(2500), "b": np.arange(2500) * 7 % 900, "value": np.arange(2500.0)})


def locate(x: Any) -> Any:
    return pd.DataFrame({"lat": 40.6 + x.price / 30, "lon": -74 + x.units / 40})


LABELS, WORDS = LabelEncoder().fit(KNOWN.shop), CountVectorizer().fit(KNOWN.shop)
SCALER, COMPONENTS = StandardScaler().fit(KNOWN[NUMBERS]), PCA(1).fit(KNOWN[PAIR])
DUMMIES, LINE = OneHotEncoder(handle_unknown="ignore").fit(KNOWN[["plan"]]), Ridge().fit(KNOWN[PAIR], KNOWN.price)
CLUSTERS = KMeans(7, n_init=1, random_state=0).fit(KNOWN[PAIR].astype(float))
DISTRICTS = KMeans(7, n_init=1, random_state=0).fit(locate(KNOWN))


def guarded(row: Any) -> Any:
    try:
        return int(row.margin) + row.price / row.units + math.log(row.price)
    except ZeroDivisionError:
        return -1
    except ValueError:
        return -2


def distance(lat: float, lon: float) -> float:
    lat, lon = map(radians, [lat, lon])
    return 2 * asin(sqrt(sin(lat / 2) ** 2 + cos(lat) * sin(lon / 2) ** 2))


def bearing(x: Any) -> Any:
    start, end, turn = np.radians(x.price), np.radians(x.margin), np.radians(x.units)
    north = np.cos(start) * np.sin(end) - np.sin(start) * np.cos(end) * np.cos(turn)
    return np.degrees(np.arctan2(np.sin(turn) * np.cos(end), north))


def title(row: Any) -> Any:
    match = re.search(r"([A-Z])\w+t$", row["shop"])
    return row.price if match is None else len(match.group(0)) + ("W" in row.shop.upper())


def appended(x: Any) -> Any:
    bands = []
    for _, row in x.iterrows():
        bands.append("low" if row["price"] < 3 else "high" if row.units > 2 else "middle")
    return x[PAIR].assign(band=bands, sum=[row.price + row.units for row in x.itertuples()])


def filled(x: Any) -> Any:
    score = alias = np.zeros(len(x))
    score[x.price > 3] = 2
    score += x.units.values
    return alias


def changed_row(row: Any) -> Any:
    if row["margin"] < 0:
        row["price"] = 0
    return row


def side_by_side(*columns: Any) -> Any:
    return pd.DataFrame(dict(enumerate(columns)))


IDIOMS: dict[str, Code] = {
    "key of a lookup": lambda x: (x.sold.dt.year.astype(str) + "-" + x.units.astype(int).astype(str)).map(INDEX),
    "key without a separator": lambda x: (x.units.astype(int).astype(str) + x.sold.dt.day.astype(str)).isin(
        ["111", "212"]
    ),
    "key with gaps": lambda x: (x.margin.abs().round().astype(str).fillna("no") + x.plan.astype(str)).map(
        {"nopro": 1, "5.0basic": 2}
    ),
    "category and back": lambda x: (
        x.units.astype("category").astype(float) + x.sold.dt.year.astype("category").isin([2050])
    ),
    "days to Christmas": lambda x: (pd.to_datetime(x.sold.dt.year.astype(str) + "-12-25") - x.sold).dt.days,
    "date from text": lambda x: (
        pd.to_datetime(
            x.sold.dt.year.astype(str) + "-" + x.sold.dt.month_name() + "-" + (x.units + 1).astype(int).astype(str),
            errors="coerce",
        ).dt.weekday
    ),
    "date from columns": lambda x: (
        pd.to_datetime(
            {"year": x.sold.dt.year, "month": x.sold.dt.month, "day": x.units + 2}, errors="coerce"
        ).dt.dayofyear
    ),
    "strftime": lambda x: side_by_side(
        *(x.sold.dt.strftime(one).astype(int) for one in ("%Y%m", "%U", "%y", "%H%M")), x.opened.dt.strftime("%a %b")
    ),
    "date as a key": lambda x: x.sold.dt.strftime("%Y-%m-%d").isin(HOLIDAYS.astype(str)),
    "slice of a date": lambda x: side_by_side(x.sold.astype(str).str[11:13], x.sold.apply(lambda d: int(str(d)[:4]))),
    "month end": lambda x: (x.sold + pd.offsets.MonthEnd(0) - x.sold).dt.days,
    "offsets": lambda x: side_by_side(
        *(
            (x.opened - one - x.sold).dt.days
            for one in (
                pd.DateOffset(years=18, months=1),
                pd.offsets.BDay(3),
                pd.offsets.QuarterBegin(),
                pd.offsets.Day(2),
            )
        )
    ),
    "periods": lambda x: side_by_side(
        (x.sold.dt.to_period("Q").dt.end_time - x.sold).dt.days,
        x.sold.dt.to_period("W").dt.start_time.dt.day,
        x.sold.dt.to_period("M").astype(str) == "2028-03",
    ),
    "business days": lambda x: np.busday_count(x.sold.values.astype("datetime64[D]"), np.datetime64("2030-06-01")),
    "ordinal": lambda x: side_by_side(
        x.sold.map(pd.Timestamp.toordinal) % 9,
        x.sold.dt.date.apply(lambda d: d.toordinal()),
        x.sold.map(datetime.datetime.toordinal),
    ),
    "timestamp methods": lambda x: x.sold.apply(
        lambda d: (
            d.replace(day=1).weekday()
            + d.isocalendar()[1]
            + d.timetuple().tm_yday
            + (datetime.date(d.year, 12, 25) - d.date()).days
        )
    ),
    "time of day": lambda x: x.sold.dt.time > datetime.time(9, 30),
    "weekly wave": lambda x: np.cos(2 * np.pi * 3 * (x.sold - pd.Timestamp("1970")).dt.days / 7),
    "int": lambda x: x.price.apply(lambda v: int(v * 10) % 3 + round(v) + int(v > 2) + math.floor(v / 0.3)),
    "except": lambda x: x.apply(guarded, axis=1),
    "isinstance": lambda x: x.apply(
        lambda row: isinstance(row.plan, str) + 2 * isinstance(row.margin, (int, float)) + (type(row.plan) is float),
        axis=1,
    ),
    "imported functions": lambda x: x.apply(lambda row: distance(row.price, row.units), axis=1),
    "dict of a cell": lambda x: x.apply(
        lambda row: RATES[row.shop] * MEDIANS.get((row.shop, row.units), row.price), axis=1
    ),
    "literals": lambda x: x.sold.apply(
        lambda d: {1: 5, 2: 6}.get(d.quarter, 0) + (d.date() in HOLIDAY_DATES) + (d.weekday() in {5, 6})
    ),
    "loc of a cell": lambda x: x.apply(lambda row: row.price / BY_SHOP.loc[row.shop, "price"], axis=1),
    "f-string": lambda x: x.apply(lambda row: f"{row.shop}_{row.plan}", axis=1),
    "regex": lambda x: x.apply(title, axis=1),
    "several results": lambda x: x.apply(
        lambda row: pd.Series({"a": (row.price > 1) + (row.units > 1), "b": min(row.price, 3)}), axis=1
    ),
    "changed row": lambda x: x[NUMBERS].apply(changed_row, axis=1),
    "comprehensions": lambda x: x[PAIR].assign(
        a=[1 if v > 2 else 0 for v in x.price],
        b=[v if s == "East" else -v for v, s in zip(x.units, x.shop, strict=True)],
        c=[d.hour for d in x.sold],
    ),
    "iterrows": appended,
    "vectorize": lambda x: np.vectorize(distance)(x.price, x.units),
    "filled array": filled,
    "transposed": lambda x: np.c_[np.vstack([x.price, x.units]).T, np.array([x.margin, x.units]).T],
    "label encoder": lambda x: LABELS.transform(x.shop),
    "clusters": lambda x: np.c_[CLUSTERS.predict(x[PAIR].astype(float)), CLUSTERS.transform(x[PAIR].astype(float))],
    "clusters of coordinates": lambda x: DISTRICTS.predict(locate(x)),
    "fitted steps": lambda x: np.c_[
        SCALER.transform(x[NUMBERS]),
        COMPONENTS.transform(x[PAIR]),
        DUMMIES.transform(x[["plan"]]).toarray(),
        LINE.predict(x[PAIR]),
        WORDS.transform(x.shop).toarray(),
    ],
    "bearing": bearing,
    "box-cox": lambda x: np.c_[
        special.boxcox1p(x.price, 0.15), stats.boxcox(x.units + 1, 0), stats.yeojohnson(x.margin, 0.4)
    ],
    "median": lambda x: np.c_[
        x[NUMBERS].median(axis=1), np.median(x[NUMBERS], axis=1), x[NUMBERS].quantile(0.3, axis=1)
    ],
    "order in a row": lambda x: np.c_[
        np.sort(x[NUMBERS].values, axis=1),
        x[NUMBERS].values.argmax(axis=1),
        x[NUMBERS].idxmin(axis=1) == "units",
        x[NUMBERS].round().nunique(axis=1),
    ],
    "moments": lambda x: x[NUMBERS].assign(other=x.price * 2).agg(["skew", "kurt"], axis=1),
    "along a row": lambda x: np.c_[
        x[NUMBERS].cumsum(axis=1),
        x[NUMBERS].diff(axis=1),
        np.diff(x[PAIR]),
        np.average(x[PAIR], axis=1, weights=[1, 3]),
    ],
    "eval": lambda x: x[NUMBERS].eval("a = sqrt(`price`) / (units + 1)\nb = 1 < a < 2 | margin > 0 & units in [1, 2]"),
    "two integer keys": lambda x: pd.DataFrame(
        {"a": (x.price * 100).astype(int), "b": (x.price * 700).astype(int) % 900}
    ).merge(SPARSE, how="left"),
    "index of two keys": lambda x: x.set_index(["shop", "units"]).index.map(MEDIANS),
    "joined texts": lambda x: side_by_side(
        x.shop.str.cat(x.plan, sep="_", na_rep="?"),
        x[["shop"]].assign(day=x.sold.dt.day).astype(str).agg("-".join, axis=1),
    ),
    "tags": lambda x: x.shop.str.get_dummies(" ").reindex(columns=["old", "East"], fill_value=0),
    "curves": lambda x: np.c_[
        np.interp(x.price, [1, 4, 9], [0, 5, 6]),
        np.polyval([1, -2, 3], x.margin),
        np.modf(x.price)[0],
        divmod(x.units, 4)[1],
    ],
    "rows of a table": lambda x: np.c_[
        BY_SHOP.loc[x.shop],
        BY_SHOP.price[x.shop],
        MEDIANS.reindex(pd.MultiIndex.from_frame(x[["shop", "units"]])),
        SEASONS[x.sold.dt.month - 1],
    ],
    "pieces of a date": lambda x: side_by_side(
        x.sold.astype(str).str.split("-").str[1], x.sold.apply(lambda d: str(d).split()[1].split(":")[0])
    ),
    "bins of dates": lambda x: np.c_[
        pd.cut(x.opened, HOLIDAYS[::99], labels=False), HOLIDAYS[::9].searchsorted(x.sold)
    ],
    "months and spans": lambda x: np.c_[
        x.sold.apply(lambda d: monthrange(d.year, d.month)[1]),
        x.sold.dt.to_period("M").astype(int),
        (x.sold - x.opened).dt.components.hours,
    ],
    "distances": lambda x: np.c_[
        cdist(x[PAIR], CLUSTERS.cluster_centers_), np.minimum.reduce([x.price, x.margin, x.units])
    ],
    "ranks and gaps in a row": lambda x: np.c_[x[NUMBERS].rank(axis=1), x[NUMBERS].ffill(axis=1)],
    "lookup in float64": lambda x: (x.price.astype(float) * 100).isin(range(1, 2500, 2)),
    "rounded curves": lambda x: np.c_[np.tanh(x.units).astype(int), np.floor(np.log1p(x.margin).fillna(5))],
    "cents": lambda x: (x.price - x.price.astype(int)) * 1000 // 1,
    "some rows": lambda x: x.margin.fillna(x[x.margin.isna()].shop.map(RATES).astype(float)),
    "overflow": lambda x: np.c_[x.units.astype("int8") * 10, x.units.astype("uint8") - 3],
}
WITHIN_A_RANGE: dict[str, Code] = {
    "digits": lambda x: (x.units * 31).astype(int).astype(str).str.zfill(4).str[:2].astype(int),
    "any function": lambda x: x.units.apply(lambda v: bin(int(v)).count("1")),
    "any function of a row": lambda x: x.apply(lambda row: len(f"{row.shop}{row.units:.0f}"), axis=1),
    "easter": lambda x: (x.sold + pd.offsets.Easter() - x.sold).dt.days,
}


def check(code: Code, x: np.ndarray = UNSEEN) -> list[str]:
    found, columns = compute(code, x)
    assert not find_wrong_rows(found, run_in_pandas(code, x), tolerance=1e-4).any()
    return columns.warnings


@pytest.mark.parametrize(
    "name",
    slow_except(
        IDIOMS,
        "key of a lookup",
        "days to Christmas",
        "month end",
        "int",
        "comprehensions",
        "clusters",
        "median",
        "eval",
    ),
)
def test_idiom_holds_on_unseen_rows_without_a_warning(name: str) -> None:
    assert check(IDIOMS[name]) == []


@pytest.mark.parametrize("name", slow_except(WITHIN_A_RANGE, "digits"))
def test_function_that_needs_a_table_holds_within_the_range_that_its_warning_names(name: str) -> None:
    (warning,) = set(check(WITHIN_A_RANGE[name]))
    assert re.search(r"line \d+ of test_notebook_idioms.py .* from [-\d]+ to [-\d]+ only", warning)


@pytest.mark.parametrize(
    "zone", slow_except(["America/New_York", "Australia/Sydney", "Asia/Kolkata"], "America/New_York")
)
def test_time_zone_is_exact_in_every_hour_of_a_past_and_a_distant_year(zone: str) -> None:
    def code(x: Any) -> Any:
        local = x.sold.dt.tz_localize("UTC").dt.tz_convert(zone)
        utc = x.sold.dt.tz_localize(zone, ambiguous="NaT", nonexistent="shift_forward").dt.tz_convert(None)
        return side_by_side(local.dt.day, local.dt.hour, utc.dt.hour, utc.dt.minute)

    hours = np.add.outer([-24 * 5000, 24 * 80_000], np.arange(24 * 366)).ravel()
    x = np.resize(X, (2 * len(hours), X.shape[1]))
    x[:, 5], x[:, 6] = np.divmod(np.append(3600 * hours, 3600 * hours - 1), 86_400)
    check(code, x)
