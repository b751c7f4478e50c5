"""Recovers the pandas expression that turned a column's values into the edited ones, for the usual edits."""

from collections.abc import Callable, Iterator
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array

FUNCTIONS: Final = ("log1p", "log", "log10", "log2", "sqrt", "square", "abs", "floor", "round")
MAX_MAPPED: Final = 12
MIN_PAIRS: Final = 20  # fewer would fit a formula by chance


def find_formula(column: str, before: Array, after: Array) -> str | None:
    """Return an expression of the numeric `column` that turns the values `before` into those `after`, if one fits."""
    is_known = np.isfinite(before) & np.isfinite(after)
    if is_known.sum() < MIN_PAIRS:
        return None
    fills, tolerance = after[np.isnan(before) & np.isfinite(after)], 1e-4 * after[is_known].std()
    for text, values in _list_formulas(column, before, after, is_known):
        filled = np.where(np.isnan(values), fills[0], values) if len(fills) else values
        if np.allclose(filled, after, rtol=1e-6, atol=tolerance, equal_nan=True):
            return f"{text}.fillna({fills[0]:.7g})" if len(fills) else text
    return None


def _list_formulas(column: str, before: Array, after: Array, is_known: Array) -> Iterator[tuple[str, Array]]:
    x, y = before[is_known], after[is_known]
    if np.array_equal(x, y):
        yield column, before
    yield from ((f"np.{name}({column})", getattr(np, name)(before)) for name in FUNCTIONS)
    bounds = []
    if x.min() < y.min():
        bounds.append(f"lower={y.min():.7g}")
    if x.max() > y.max():
        bounds.append(f"upper={y.max():.7g}")
    yield f"{column}.clip({', '.join(bounds)})", before.clip(y.min(), y.max())
    if len(lost := before[np.isfinite(before) & np.isnan(after)]):
        yield f"{column}.replace({lost[0]:.7g}, np.nan)", np.where(before == lost[0], np.nan, before)
    yield f"({column} * {x @ y / (x @ x):.7g})", before * (x @ y / (x @ x))
    slope = np.mean((x - x.mean()) * (y - y.mean())) / x.var()
    shift = y.mean() - slope * x.mean()
    yield f"({column} * {slope:.7g} {'-' if shift < 0 else '+'} {abs(shift):.7g})", before * slope + shift


def find_mapping(before: Array, after: Array, write: Callable[[float], str], *, are_texts: bool) -> str | None:
    """Return the source of a dict that maps the values `before` to those `after`, if a small one does."""
    keys, firsts, inverse = np.unique(before, return_index=True, return_inverse=True)
    if len(before) < MIN_PAIRS or len(keys) > MAX_MAPPED or not np.array_equal(after[firsts][inverse], after, True):
        return None
    values = [repr(one) if are_texts and one[-1].isdigit() else one for one in map(write, after[firsts])]
    return "{" + ", ".join(f"{write(key)}: {value}" for key, value in zip(keys, values, strict=True)) + "}"
