"""Finds code that would make use of a text that no training row has, such as the deck of a new cabin.

A project encodes such a text as a missing value before any model sees it, so no conversion can be correct for it.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.tabular.columns import Columns, format_first_values
from zarathustra.converters.tracing.comparison import Comparison, Table
from zarathustra.converters.tracing.symbols import TRACE, Choice, holds_numbers

TRIED_ROWS: Final = 64
MANY_CATEGORIES: Final = 32  # a column with more is unlikely to be complete, even if all of its texts repeat
LATEST_SHARE: Final = 0.2
MAX_NEW_SHARE: Final = 0.01  # of the test rows; code that loses more is refused


def find_losses_on_new_texts(comparison: Comparison) -> Iterator[tuple[float, str]]:
    """Yield the expected share of test rows and a description, for each column whose new texts the code would use."""
    trace = TRACE.get()
    for position, symbol in enumerate(comparison.given.symbols):
        if (
            not isinstance(symbol, Choice)
            or not trace.columns.is_input(symbol.key)
            or symbol.key.index not in trace.read
        ):
            continue
        share = _estimate_new_share(trace.columns, symbol.key.index)
        if (share or len(symbol.key.keys) > MANY_CATEGORIES) and (
            affected := _find_affected(comparison, position, symbol)
        ):
            amount = f"about {share:.1%}" if share >= 0.001 else "under 0.1%"
            name = trace.columns.described[symbol.key.index].label
            description = (
                f"{comparison.get_line(affected[0])} depends on the text in {trace.columns.describe(symbol.key)}, "
                "but a text that no training row has reaches the model as a missing value. That changes "
                f"{format_first_values(comparison.usual.columns[affected])} on {amount} of the test rows, judging "
                "by the training rows. Let the model learn that case: compute "
                f"`common = rows[{name!r}].value_counts().loc[lambda n: n > 1].index` outside the function, and start "
                f"it with `x = x.assign(**{{{name!r}: x[{name!r}].where(x[{name!r}].isin(common))}})`"
            )
            yield share, description


def _estimate_new_share(columns: Columns, index: int) -> float:
    """Return the share of rows whose text occurs once (Good-Turing), or that of the latest rows with a new text.

    The latest rows count only after a split by time, which is the only one that leaves the rows sorted by a date.
    """
    codes = columns.rows[:, index]
    shares = [np.sum(np.unique(codes[~np.isnan(codes)], return_counts=True)[1] == 1) / len(codes)]
    for day in columns.dates:
        if not (np.diff(columns.rows[:, day]) >= 0).all():
            continue
        earlier, latest = np.split(codes, [int((1 - LATEST_SHARE) * len(codes))])
        shares.append(np.mean(~np.isin(latest, earlier) & ~np.isnan(latest)))
    return float(max(shares) if max(shares) > 2 * shares[0] else shares[0])  # less is no sign of a drift


def _find_affected(comparison: Comparison, position: int, text: Choice) -> list[int]:
    """Return the results in which new texts in one input column differ from a missing value."""
    trace, known = TRACE.get(), set(text.values.dropna())
    rows = trace.columns.rows[~np.isnan(trace.columns.rows[:, text.key.index])].astype(np.float32)
    if not len(rows) or not all(isinstance(one, str) for one in known):
        return []
    rows = rows[np.linspace(0, len(rows) - 1, TRIED_ROWS).astype(int)]
    inputs, usual = comparison.decode(rows), comparison.compute(rows)
    rows[:, text.key.index] = np.nan
    found, olds = comparison.compute(rows), list(map(str, inputs.iloc[:, position]))
    named = sorted(one for one in trace.constants if isinstance(one, str) and one not in known)
    variants = [[_invent_text(old, place, known) for old in olds] for place in (0, 0.5, 1)]
    differences = []
    for new in (*variants, np.resize(named or variants[0], TRIED_ROWS).tolist()):
        is_category = isinstance(text.dtype, pd.CategoricalDtype)
        dtype = pd.CategoricalDtype([*text.dtype.categories, *sorted(set(new))]) if is_category else object
        inputs.isetitem(position, pd.Series(new, dtype=dtype))
        with suppress(Exception):  # the code may reject an invented text
            real = comparison.call(inputs).reindex(columns=comparison.usual.columns)
            differences.append(comparison.find_differences(found, real) & _is_familiar(real, comparison.usual))
    return list(np.flatnonzero(np.any(differences or [comparison.find_differences(found, usual)], axis=(0, 1))))


def _invent_text(text: str, place: float, known: set[str]) -> str:
    """Repeat one character, from the first (place 0) to the last (place 1), until the text is new."""
    at = int(place * (len(text) - 1))
    while text in known:
        text = text[:at] + (text[at : at + 1] or "x") + text[at:]
    return text


def _is_familiar(real: Table, usual: Table) -> Array:
    """Return which results mean something to the model: numbers, and the texts that it was fitted on."""
    pairs = zip(real.items(), usual.items(), strict=True)
    return np.column_stack([new.isin(old) | holds_numbers(old) for (_, new), (_, old) in pairs])
