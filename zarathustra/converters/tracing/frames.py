"""Converts between the features of a pipeline's steps and the symbols of traced code."""

from dataclasses import dataclass, replace
from typing import Any

import numpy as np
import pandas as pd

from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import FILL, IGNORED, WIDEN, Feature
from zarathustra.converters.tracing.dates import DAY, get_parts, scale_unit
from zarathustra.converters.tracing.operations import to_choice
from zarathustra.converters.tracing.symbols import (
    TRACE,
    Absent,
    Choice,
    Moment,
    Number,
    Series,
    Symbol,
    Text,
    holds_numbers,
    is_wide,
    list_occurring,
    to_floats,
)


@dataclass(frozen=True)
class Form:
    """The dtypes of the table that a function was written for. The default is that of train.parquet.

    `parses_days` means that it gets dates where `preprocessing/2` has fractional days.
    """

    text: str = "category"
    parses_days: bool = False


def is_text(feature: Feature, columns: Columns) -> bool:
    """Return whether a feature holds one of the project's categorical columns by name, and not by code."""
    is_unchanged = all(one is WIDEN or (one is FILL and isinstance(value, str)) for one, value in feature.steps)
    return bool(columns.names and columns.get_labels(feature) and is_unchanged)


def is_fractional_days(feature: Feature, columns: Columns) -> bool:
    if not columns.described or not columns.is_input(feature) or feature.name is None or feature.index == IGNORED:
        return False
    return columns.described[feature.index].date_order is not None and not feature.is_date and not feature.steps


def to_symbol(feature: Feature, form: Form) -> Symbol:
    columns = TRACE.get().columns
    if isinstance(feature.symbol, Symbol):
        return feature.symbol
    if feature.index == IGNORED:
        return Absent(feature.name)
    if feature.is_date:
        second = columns.dates[feature.index]
        return Moment(feature.value, 0.0 if second is None else Feature(columns.x, second).value)
    if form.parses_days and is_fractional_days(feature, columns):
        columns.is_exact = False  # a second more or less, depending on how the days were converted
        return replace(scale_unit(feature.value, DAY), is_span=False)
    if not feature.is_discrete:
        return Number(feature, np.dtype(np.float64 if feature.is_wide else np.float32))
    if not is_text(feature, columns):
        values = pd.Series(feature.tabulate())
        return Choice(feature.encode(feature.values), values, values.dtype)
    labels = columns.get_labels(feature)
    values = pd.Series(feature.transform(np.array([*labels, np.nan, np.nan], object)), dtype=object)
    if feature.name is not None and not feature.steps and columns.dtypes.get(feature.index, form.text) == "category":
        values = values.astype(pd.CategoricalDtype(labels))
    return Choice(replace(feature, steps=()), values, values.dtype)


def to_feature(symbol: Symbol) -> Feature:
    match symbol:
        case Number(feature):
            return replace(feature, symbol=symbol)
        case Choice(dtype=dtype):
            categories = getattr(dtype, "categories", ())
            choice = to_choice(symbol, categories) if symbol.origin else symbol  # a new value is unknown, not missing
            encoded = choice.key.encode(_list_entries(choice.values, dtype))
            if isinstance(symbol.origin, Number):
                encoded = replace(encoded, uncast=to_feature(symbol.origin))
            return replace(encoded, symbol=symbol, categories=tuple(map(str, categories)), is_date=dtype.kind in "mM")
        case Text():
            return replace(to_feature(to_choice(symbol, list_occurring(symbol))), symbol=symbol)
        case Moment():
            return Feature(get_parts(symbol)[0], 0, is_date=True, symbol=symbol)
        case Absent():
            return Feature(TRACE.get().columns.x, IGNORED)


def _list_entries(values: Series, dtype: Any) -> Any:
    if holds_numbers(values):
        return to_floats(values).astype(np.float64 if is_wide(dtype) else np.float32)
    return np.array([np.nan if one is pd.NA else one for one in values], object)
