"""Tests that the rewrite in the error for code that reads other rows is right, and enters when it is pasted."""

import re
from pathlib import Path
from runpy import run_path
from textwrap import indent

import numpy as np
import pandas as pd
import pytest

from tests.kit.shops import PUBLIC, TABLE, X
from tests.kit.tracing import Code, compute, find_wrong_rows, run_in_pandas
from zarathustra.core.errors import Invalid

pytestmark = pytest.mark.filterwarnings("ignore")
ROWS = TABLE[:PUBLIC]


def load(folder: Path, body: str, setup: str = "") -> Code:
    path = folder / f"features_{len(setup)}.py"
    path.write_text(f"{setup}def add_features(df):\n    df = df.copy()\n{indent(body, '    ')}\n")
    return run_path(str(path), {"np": np, "pd": pd, "rows": ROWS})["add_features"]  # type: ignore[no-any-return]


def paste_rewrites(folder: Path, body: str, setup: str = "") -> Code:
    """Follow each error until the code enters, and check the conversion on all rows."""
    try:
        found, _ = compute(code := load(folder, body, setup))
    except Invalid as refusal:
        if not (match := re.search(r"Run `(.*)` once .* replace `(.*)` with `(.*)`", refusal.message)):
            raise
        once, old, new = match.groups()
        assert old in body
        return paste_rewrites(folder, body.replace(old, new), f"{setup}{once}\n")
    assert setup
    assert not find_wrong_rows(found, run_in_pandas(code, X), 1e-5).any()
    return code


EQUAL = [
    "return df.price - df.groupby(['shop', 'plan'])['price'].transform('median')",
    "df['hour'] = df.sold.dt.hour\nreturn df.groupby('hour').units.transform('max') / df['hour'].std(ddof=0)",
    "return df.groupby('shop')['margin'].transform(lambda s: s.fillna(s.median()) / s.std())",
    "keys = ['shop', 'units']\nreturn df.groupby(keys).price.transform('size')",
    "ratio = df.price / (df.units + 1)\nreturn pd.qcut(ratio, q=7, labels=False, duplicates='drop')",
    "return np.c_[pd.qcut(df.price, 3).cat.codes, pd.cut(df.margin, 5, labels=False, right=False)]",
    "return df.price.clip(df.price.quantile(0.05), df.price.quantile(0.9)) - np.nanpercentile(df.margin, 30)",
    "for c in ['price', 'margin']:\n    df[c] = df[c].fillna(df[c].median())\nreturn df.margin",
    "return df.plan.fillna(df.plan.mode()[0]).map(df.plan.value_counts(normalize=True)).astype(float)",
    "return np.c_[pd.factorize(df.plan)[0], df.units.astype('category').cat.codes]",
]


@pytest.mark.parametrize("body", EQUAL, ids=range(len(EQUAL)))
def test_rewrite_equals_the_original_on_the_training_rows(tmp_path: Path, body: str) -> None:
    found, expected = (np.asarray(one(tmp_path, body)(ROWS), float) for one in (paste_rewrites, load))
    np.testing.assert_allclose(found, expected, atol=1e-5)


@pytest.mark.parametrize(
    "expression, keys",
    [
        ("df.units.rolling(7, min_periods=1).max()", []),
        ("df.groupby('shop')['price'].shift(2)", ["shop"]),
        ("df.groupby(['shop', 'units'])['price'].shift(28)", ["shop", "units"]),  # few groups are that long
        ("df.groupby('shop').price.transform(lambda s: s.shift().rolling(3).mean())", ["shop"]),
    ],
)
def test_lag_becomes_its_value_a_year_earlier(tmp_path: Path, expression: str, keys: list[str]) -> None:
    original = load(tmp_path, f"return {expression}")
    with pytest.raises(Invalid, match=r"no rewrite is equal.*364 days earlier"):
        compute(original)
    expected = original(ROWS).groupby([ROWS.sold.dt.date, *map(ROWS.get, keys)]).transform("mean")
    later = ROWS.assign(sold=ROWS.sold + pd.Timedelta(days=364))
    np.testing.assert_allclose(paste_rewrites(tmp_path, f"return {expression}")(later), expected, rtol=1e-6)


@pytest.mark.parametrize(
    "body",
    [
        "df.loc[df.units > 2, 'price'] = 0\nreturn df.price - df.price.mean()",
        "return df.groupby('shop').price.transform('rank')",
        "def center(t, name):\n    return t[name] - t[name].mean()\nreturn center(df, 'price') + center(df, 'units')",
    ],
    ids=range(3),
)
def test_rewrite_that_would_be_wrong_is_not_shown(tmp_path: Path, body: str) -> None:
    with pytest.raises(Invalid, match=r"one row at a time\. Compute"):
        compute(load(tmp_path, body))
