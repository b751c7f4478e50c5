"""Applies a project's preprocessing: turns raw columns into model inputs, and model outputs into predictions."""

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache, lru_cache
from unicodedata import normalize

import numpy as np
from numpy.typing import NDArray

from zarathustra.core import cell_text
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import unescape_cell
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing.dates import split_dates
from zarathustra.formats.preprocessing.schema import (
    TEXT,
    Array,
    CategoryColumn,
    Column,
    Columns,
    ImagePreprocessing,
    NumberColumn,
    Preprocessing,
    RawColumn,
    RawPreprocessing,
    SentencePreprocessing,
    Supervised,
    Tabular,
    Target,
    TextPreprocessing,
)
from zarathustra.formats.preprocessing.sentences import tokenize_sentences


def apply_preprocessing(preprocessing: Supervised | TextPreprocessing, columns: Columns) -> Array:
    """Turn raw columns into model inputs. Columns that the model does not use are ignored.

    A column holds floats with NaN for missing values, strings with None, or arrays. A table gives float32 rows ×
    features, images give float16 or uint8 rows × channels × height × width, and sentences give int64 rows × tokens. A
    text's column holds token ids, and gives the stream that a data set stores: whole sequences and one more token.

    Raises Invalid(BAD_DATA) if a column is missing or has the wrong type or shape.
    """
    if isinstance(preprocessing, TextPreprocessing):
        return _trim_token_stream(preprocessing, _find_columns(columns, [TEXT])[TEXT])
    if isinstance(preprocessing, ImagePreprocessing):
        return _scale_images(preprocessing, _find_columns(columns, [preprocessing.name])[preprocessing.name])
    if isinstance(preprocessing, SentencePreprocessing):
        return tokenize_sentences(preprocessing, _find_columns(columns, [preprocessing.name])[preprocessing.name])
    found = _find_columns(columns, [column.name for column in preprocessing.columns])
    return np.hstack([_encode_column(column, found[column.name]) for column in preprocessing.columns])


def encode_target(preprocessing: Supervised, values: Array) -> Array:
    """Return int64 class indices, or the float32 target, which is standardized unless the inputs are unscaled.

    Raises Invalid(BAD_DATA) for a missing value or an unknown class.
    """
    target = preprocessing.target
    if target.classes:
        indices = match_categories(target.classes, values)
        if (indices < 0).any():
            found = values[indices < 0][:1].tolist()[0]
            raise Invalid(Reason.BAD_DATA, f"{target.name!r} has a class that the model does not know: {found!r}")
        return indices
    numbers, is_raw = _to_numbers(target.name, values), is_unscaled(preprocessing)
    if not np.isfinite(_to_float32(numbers) if is_raw else numbers).all():
        raise Invalid(Reason.BAD_DATA, f"{target.name!r} has a missing or infinite value, or one too large for float32")
    return _to_float32(numbers) if is_raw else _standardize(numbers, target.mean, target.scale, MAX_BOUND)


def is_unscaled(preprocessing: Preprocessing) -> bool:
    """Return whether models get the inputs as they are and predict in the target's own unit, as in an open project."""
    if isinstance(preprocessing, ImagePreprocessing):
        return preprocessing.is_raw
    return isinstance(preprocessing, RawPreprocessing | SentencePreprocessing)


def decode_target(target: Target, outputs: Array) -> Array:
    """Turn model outputs (rows × outputs) into class names, or into numbers in the target's own unit."""
    if target.classes:
        names: Array = np.array(target.exact_classes, object)[outputs.argmax(axis=1)]
        return names
    return outputs.reshape(len(outputs)).astype(np.float64) * target.scale + target.mean


def list_features(preprocessing: Tabular) -> list[str]:
    """Return the name of each input feature, such as `size`, `area=north` or `embedding[3]`."""
    return [name for column in preprocessing.columns for name in column.features]


def list_targets(preprocessing: Supervised) -> list[str]:
    """Return the names of the columns to predict, in the order of a model's outputs."""
    return [preprocessing.target.name, *preprocessing.other_targets]


def count_unseen(preprocessing: Tabular, columns: Columns) -> dict[str, int]:
    """Count, for each categorical column that has any, the values that were not in the training rows."""
    known = {column.name: labels for column in preprocessing.columns if (labels := list_labels(column))}
    counts = {
        name: _count_unmatched(known[name], values) for name, values in _find_columns(columns, list(known)).items()
    }
    return {name: count for name, count in counts.items() if count}


def _count_unmatched(categories: Sequence[str], values: Array) -> int:
    if values.dtype == object and {*categories, None}.issuperset(values.tolist()):  # the usual case, and much faster
        return 0
    return int(is_present(values[match_categories(categories, values) < 0]).sum())


def list_labels(column: Column) -> tuple[str, ...]:
    """Return all category names of a categorical column, or an empty result for a numeric column."""
    if isinstance(column, CategoryColumn) and column.reference is not None:
        return (*column.categories, column.reference)
    return () if isinstance(column, NumberColumn) else column.categories


def is_present(values: Array) -> NDArray[np.bool_]:
    """Return which values of a one-dimensional column are not missing."""
    present: NDArray[np.bool_] = values != None if values.dtype == object else np.isfinite(values)  # noqa: E711
    return present


def normalize_category(text: str) -> str:
    """Normalize a category name for comparison, ignoring spacing, Unicode form and trailing full stops."""
    return normalize("NFC", clean_text(text)).rstrip(".")


def fold_text(text: str) -> str:
    """Normalize a category name as `normalize_category` does, and also ignore case."""
    return normalize_category(text).casefold()


def list_case_sensitive(categories: Sequence[str]) -> list[str]:
    """Return the categories that differ from another one only in case, such as "AA" and "Aa"."""
    folded = list(map(fold_text, categories))
    counts = Counter(folded)
    return [category for category, key in zip(categories, folded, strict=True) if counts[key] > 1]


def match_categories(categories: Sequence[str], values: Array) -> NDArray[np.int64]:
    """Return each value's index in `categories`, or -1 if it has no match.

    Case is ignored, except among categories that differ only in case. A numeric value matches a category name that
    denotes the same number. For example, 1 matches "01".
    """
    match = _build_matcher(tuple(categories))
    if values.dtype != object:
        distinct, inverse = np.unique(values, return_inverse=True)
        return np.array(list(map(match, distinct.tolist())), np.int64)[inverse]
    return np.fromiter(map(cache(match), values.tolist()), np.int64, len(values))


@lru_cache(maxsize=64)  # each batch of a table needs the same ones
def _build_matcher(categories: tuple[str, ...]) -> Callable[[object], int]:
    sensitive = set(list_case_sensitive(categories))
    exact = {normalize_category(one): index for index, one in enumerate(categories) if one in sensitive}
    folded = {fold_text(one): index for index, one in enumerate(categories) if one not in sensitive}
    # A value that has passed through a CSV file can have gained or lost an apostrophe before a sign.
    unescaped = {unescape_cell(normalize_category(one)): index for index, one in enumerate(categories)}
    numbers: dict[object, int] = {}
    for index, category in enumerate(categories):
        with suppress(ValueError):
            numbers.setdefault(float(category), index)

    def match(value: object) -> int:
        if not isinstance(value, str):
            return numbers.get(value, -1)
        code = match_text(value)
        return code if code >= 0 else match_text(cell_text.clean_text(value))  # a model's own labels passed no reader

    def match_text(text: str) -> int:
        name = normalize_category(text)
        return exact.get(name, folded.get(name.casefold(), unescaped.get(unescape_cell(name), -1)))

    known: dict[object, int] = {one: match(one) for one in categories}
    return lambda value: known[value] if value in known else match(value)


def _find_columns(columns: Columns, names: Sequence[str]) -> Columns:
    """Return the columns with these names. Raises Invalid(BAD_DATA) if any is missing.

    A name without an exact match is matched case-insensitively, provided that only one column fits.
    """
    exact = {clean_text(name): values for name, values in columns.items()}
    counts = Counter(name.casefold() for name in exact)
    folded = {name.casefold(): values for name, values in exact.items() if counts[name.casefold()] == 1}
    if missing := [name for name in dict.fromkeys(names) if name not in exact and name.casefold() not in folded]:
        shown = ", ".join(map(repr, missing[:8])) + (f" and {len(missing) - 8} more" if len(missing) > 8 else "")
        raise Invalid(Reason.BAD_DATA, f"the model needs columns that the data does not have: {shown}")
    return {name: exact[name] if name in exact else folded[name.casefold()] for name in names}


def _encode_column(column: Column, values: Array) -> NDArray[np.float32]:
    index = None if isinstance(column, CategoryColumn) else column.index
    if index is not None and values.ndim == 2 and index < values.shape[1]:
        values = values[:, index]
    elif index is not None or values.ndim != 1:
        raise Invalid(Reason.BAD_DATA, f"{column.name!r} has a different shape than in training", shape=values.shape)
    if isinstance(column, CategoryColumn):
        is_category = match_categories(column.categories, values)[:, None] == np.arange(len(column.categories))
        return np.asarray(is_category, np.float32)
    if isinstance(column, RawColumn) and column.categories:
        codes = match_categories(column.categories, values)
        return _to_float32(np.where(codes < 0, np.nan, codes))[:, None]
    numbers = _to_numbers(column.name, values)
    if isinstance(column, RawColumn):
        if column.part is not None:
            day, second = split_dates(numbers)
            numbers = day if column.part == "day" else second
        return _to_float32(numbers)[:, None]
    filled = np.where(np.isfinite(numbers), numbers, column.median)
    return _standardize(filled, column.mean, column.scale, column.limit)[:, None]


def _to_numbers(name: str, values: Array) -> NDArray[np.float64]:
    try:
        return values.astype(np.float64, copy=False)  # None becomes NaN
    except (TypeError, ValueError) as error:
        raise Invalid(Reason.BAD_DATA, f"{name!r} was numeric in training: {str(error)[:100]}") from error


def _to_float32(values: Array) -> NDArray[np.float32]:
    """Round to float32. An infinite value counts as missing, and so does one that float32 cannot hold."""
    with np.errstate(over="ignore"):
        rounded = values.astype(np.float32)
    return np.where(np.isinf(rounded), np.float32("nan"), rounded)


def _standardize(values: Array, mean: float, scale: float, limit: float) -> NDArray[np.float32]:
    with np.errstate(over="ignore"):
        return np.asarray(np.clip((values - mean) / scale, -limit, limit), np.float32)


def _scale_images(images: ImagePreprocessing, values: Array) -> Array:
    if values.ndim == 3:
        values = values[:, np.newaxis]
    elif values.ndim == 4 and images.channels_last:
        values = values.transpose(0, 3, 1, 2)
    if values.shape[1:] != images.shape:
        message = "the images have a different shape (channels, height, width) than in training"
        raise Invalid(Reason.BAD_DATA, message, found=values.shape[1:], expected=images.shape)
    if values.dtype.kind not in "fiub" or not np.isfinite(values).all():
        raise Invalid(Reason.BAD_DATA, "the images contain values that are not finite numbers")
    if images.is_raw:
        return np.ascontiguousarray(values if values.dtype == np.uint8 else _round_to_bytes(values))
    scaled = (values.astype(np.float32) - images.low) / (images.high - images.low)
    return np.ascontiguousarray(scaled.clip(0, 1), np.float16)


def _round_to_bytes(values: Array) -> NDArray[np.uint8]:
    if values.size and 0 < values.max() <= 1 and values.dtype.kind == "f":
        raise Invalid(Reason.BAD_DATA, "the pixels are between 0 and 1, but the model takes 0 to 255: multiply by 255")
    return np.asarray(np.rint(values.astype(np.float32).clip(0, 255)), np.uint8)


def _trim_token_stream(text: TextPreprocessing, tokens: Array) -> Array:
    stream = tokens[: (len(tokens) - 1) // text.length * text.length + 1]
    if stream.size and not 0 <= stream.min() <= stream.max() < text.vocabulary:
        raise Invalid(Reason.BAD_DATA, "a token is outside the model's vocabulary", vocabulary=text.vocabulary)
    return stream.astype(np.uint16 if text.vocabulary <= 2**16 else np.int32)
