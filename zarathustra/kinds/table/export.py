"""A table's preprocessing as ONNX nodes."""

from collections.abc import Container, Sequence
from itertools import groupby
from typing import Final
from unicodedata import normalize

import numpy as np

from zarathustra.formats.preprocessing import (
    DATE_ORIGIN,
    CategoryColumn,
    Column,
    NumberColumn,
    RawColumn,
    Tabular,
    fold_text,
    list_case_sensitive,
    list_labels,
    normalize_category,
)
from zarathustra.formats.preprocessing.dates import ROUNDING
from zarathustra.scoring.onnx_export.graph import ML_DOMAIN, GraphBuilder

DAY_SECONDS: Final = np.array(86_400.0)
ORIGIN_SECONDS: Final = np.array(np.datetime64(DATE_ORIGIN, "s"), np.float64)
# RE2 syntax for what `clean_text` treats as white space: separators, controls and changes of direction.
SPACE: Final = r"[\p{Z}\p{Cc}\x{202a}-\x{202e}\x{2066}-\x{2069}]"
PATTERN_CATEGORIES: Final = 64  # RE2 limits the size of a compiled pattern


def list_dates(table: Tabular) -> list[str]:
    """Return the names of the inputs that take Unix times."""
    numbers = (one for one in table.columns if not isinstance(one, CategoryColumn))
    return list(dict.fromkeys(one.name for one in numbers if one.date_order is not None))


def add_table_preprocessing(graph: GraphBuilder, table: Tabular) -> str:
    inputs: dict[str, str] = {}
    for column in table.columns:
        if column.name not in inputs:
            inputs[column.name] = _add_column_input(graph, column)
    features: list[str] = []
    for name, group in groupby(table.columns, lambda column: column.name):  # an array column is scaled in one step
        columns = list(group)
        if numbers := [one for one in columns if isinstance(one, NumberColumn)]:
            features.append(_add_standardization(graph, inputs[name], numbers))
        if raw := [one for one in columns if isinstance(one, RawColumn) and not one.categories]:
            features.append((_add_date_parts if raw[0].part else _add_raw_numbers)(graph, inputs[name], raw))
        features += [_add_one_hot(graph, inputs[name], one) for one in columns if isinstance(one, CategoryColumn)]
        features += [
            (_add_identifier_encoding if one.is_numeric else _add_category_encoding)(graph, inputs[name], one)
            for one in columns
            if isinstance(one, RawColumn) and one.categories
        ]
    return graph.add("Concat", *features, axis=1)


def _add_column_input(graph: GraphBuilder, column: Column) -> str:
    """Declare the input for a raw column. Return it as rows × values, with dates as days since DATE_ORIGIN."""
    is_identifier = isinstance(column, RawColumn) and column.is_numeric
    if isinstance(column, CategoryColumn) or (list_labels(column) and not is_identifier):
        return graph.add("Unsqueeze", graph.add_input(column.name, object, doc="category, empty if missing"), [1])
    if column.index is not None:
        return graph.add_input(column.name, np.float64, [None], doc="array of numbers, NaN if missing")
    doc = "number, NaN if missing" if column.date_order is None else "Unix time in seconds, NaN if missing"
    values = graph.add("Unsqueeze", graph.add_input(column.name, np.float64, doc=doc), [1])
    if column.date_order is None:
        return values
    return graph.add("Div", graph.add("Sub", values, ORIGIN_SECONDS), DAY_SECONDS)


def _add_standardization(graph: GraphBuilder, values: str, columns: Sequence[NumberColumn]) -> str:
    """Append ONNX nodes that impute, standardize and clip a numeric column.

    They compute in float64, so that small differences survive a large mean.
    """
    median, mean, scale, limit = np.array([(one.median, one.mean, one.scale, one.limit) for one in columns], float).T
    chosen = graph.add("Gather", values, [one.index or 0 for one in columns], axis=1)
    is_finite = graph.add("Less", graph.add("Abs", chosen), np.array(np.inf))
    scaled = graph.add("Div", graph.add("Sub", graph.add("Where", is_finite, chosen, median), mean), scale)
    return graph.cast(graph.add("Min", graph.add("Max", scaled, -limit), limit), np.float32)


def _add_raw_numbers(graph: GraphBuilder, values: str, columns: Sequence[RawColumn]) -> str:
    return _add_rounding(graph, graph.add("Gather", values, [one.index or 0 for one in columns], axis=1))


def _add_rounding(graph: GraphBuilder, values: str) -> str:
    """Append ONNX nodes that round to float32, and treat infinity as missing."""
    rounded = graph.cast(values, np.float32)
    return graph.add("Where", graph.add("IsInf", rounded), np.nan, rounded)


def _add_date_parts(graph: GraphBuilder, days: str, columns: Sequence[RawColumn]) -> str:
    """Append ONNX nodes that split fractional days into whole days and seconds, as `split_dates` does."""
    seconds = graph.add("Floor", graph.add("Add", graph.add("Mul", days, DAY_SECONDS), np.array(ROUNDING)))
    # The half second keeps midnight in its day, even if a runtime multiplies by the divisor's rounded reciprocal.
    day = graph.add("Floor", graph.add("Div", graph.add("Add", seconds, np.array(0.5)), DAY_SECONDS))
    second = graph.add("Sub", seconds, graph.add("Mul", day, DAY_SECONDS))
    return _add_rounding(graph, graph.add("Concat", *(day if one.part == "day" else second for one in columns), axis=1))


def _add_identifier_encoding(graph: GraphBuilder, values: str, column: RawColumn) -> str:
    """Append ONNX nodes that map whole numbers to category indices, or to NaN if they are unknown."""
    keys, codes = list(map(int, column.categories)), list(map(float, range(len(column.categories))))
    whole = graph.cast(values, np.int64)
    found = graph.add(
        "LabelEncoder", whole, domain=ML_DOMAIN, keys_int64s=keys, values_floats=codes, default_float=np.nan
    )
    return graph.add("Where", graph.add("Equal", graph.cast(whole, np.float64), values), found, np.nan)


def _add_category_encoding(graph: GraphBuilder, values: str, column: RawColumn) -> str:
    """Append ONNX nodes that map a column's strings to category indices, or to NaN if they are unknown.

    Each bit of index + 1 is found with regular expressions that match all categories in which that bit is set. This
    needs far fewer expressions than one per category.
    """
    matches, weights, sensitive = [], [], set(list_case_sensitive(column.categories))
    for bit in range(len(column.categories).bit_length()):
        members = [one for number, one in enumerate(column.categories, start=1) if number >> bit & 1]
        for first in range(0, len(members), PATTERN_CATEGORIES):
            pattern = _build_category_regex(members[first : first + PATTERN_CATEGORIES], sensitive)
            matches.append(graph.add("RegexFullMatch", values, pattern=pattern))
            weights.append([2**bit])
    bits = graph.cast(graph.add("Concat", *matches, axis=1), np.float32)
    codes = graph.add("Sub", graph.add("MatMul", bits, np.array(weights, np.float32)), 1.0)
    return graph.add("Where", graph.add("Less", codes, 0.0), np.nan, codes)


def _add_one_hot(graph: GraphBuilder, values: str, column: CategoryColumn) -> str:
    sensitive = set(list_case_sensitive(column.categories))
    patterns = [_build_category_regex([one], sensitive) for one in column.categories]
    matches = [graph.add("RegexFullMatch", values, pattern=pattern) for pattern in patterns]
    return graph.cast(graph.add("Concat", *matches, axis=1), np.float32)


def _build_category_regex(categories: Sequence[str], case_sensitive: Container[str]) -> str:
    """Return an RE2 pattern that matches these category names in any spelling that `match_categories` accepts."""
    names = ((_list_exact_spellings if one in case_sensitive else _list_spellings)(one) for one in categories)
    return rf"(?i){SPACE}*(?:{'|'.join(names)})\.*{SPACE}*"


def _list_exact_spellings(category: str) -> str:
    spellings = {normalize(form, normalize_category(category)) for form in ("NFC", "NFD")}
    return f"(?-i:{'|'.join(''.join(map(_escape, text)) for text in sorted(spellings))})"


def _list_spellings(category: str) -> str:
    key = fold_text(category)
    if not key:
        return r"\."
    # RE2 ignores case one character at a time, and does not normalize: the other equivalents are spelled out.
    spellings = {normalize(form, text) for form in ("NFC", "NFD") for text in (key, category.rstrip("."))}
    return "|".join("".join(map(_escape, text)).replace("ss", "(?:ss|ß)") for text in sorted(spellings))


def _escape(character: str) -> str:
    if character == " ":
        return f"{SPACE}+"
    return character if character.isalnum() else rf"\x{{{ord(character):x}}}"
