"""The preprocessing file: how raw rows become a model's inputs, and how its outputs become predictions.

{"format": "preprocessing/1", "kind": "table", "decimal": ".",
 "columns": [
  {"type": "number", "name": "size", "median": 98.5, "mean": 104.2, "scale": 41.7, "limit": 10},
  {"type": "number", "name": "embedding", "index": 3, …},                one position of an array column
  {"type": "date", "name": "sold", "origin": "2000-01-01", "order": "dmy", …},   a number: days since the origin
  {"type": "category", "name": "area", "categories": ["east", "north", "south"]},
  {"type": "category", "name": "garden", "categories": ["yes"], "reference": "no"}],
 "target": {"name": "price", "mean": 291000, "scale": 118000}}           or {"name": …, "classes": ["bad", "good"]}

{"format": "preprocessing/1", "kind": "image",
 "image": {"name": "image", "shape": [3, 32, 32], "low": 0, "high": 255, "channels_last": true}, "target": …}

{"format": "preprocessing/1", "kind": "text", "length": 256, "vocabulary": 256, "tokenizer": false}

`preprocessing/2` describes a raw table, whose models do their own preprocessing. Each column is one input element:

{"format": "preprocessing/2", "kind": "table", "decimal": ".",
 "columns": [
  {"type": "number", "name": "size"},                                    unscaled, NaN if missing
  {"type": "date", "name": "sold", "origin": "2000-01-01", "order": "dmy"},
  {"type": "category", "name": "area", "categories": ["east", "north"]}],   the index, NaN if missing or unknown
 "target": {"name": "price"}}                                            in its own unit, or with "classes"

No evaluation reads this file. A project's metadata links to it.
"""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import Any, Final
from unicodedata import normalize

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object, validate_keys

FORMAT: Final = "preprocessing/1"
RAW_FORMAT: Final = "preprocessing/2"
MAX_BYTES: Final = 16 * 1024 * 1024
MAX_FEATURES: Final = 65_536  # a hostile file could otherwise make each row of a prediction take gigabytes
MAX_CODES: Final = 2**24  # float32 holds every integer up to here; MAX_BYTES is reached first
DATE_ORIGIN: Final = "2000-01-01"
DATE_ORDERS: Final = ("", "ymd", "dmy", "mdy")  # empty: the training file stored dates, not text
TEXT: Final = "text"  # the name of a text's only column

Array = NDArray[Any]
Columns = Mapping[str, Array]


@dataclass(frozen=True)
class NumberColumn:
    """A numeric column. Its feature is `(value − mean) / scale`, clipped to ±`limit`.

    A missing or infinite value counts as `median`. `index` selects one position of an array column. `date_order` is
    None unless the values are dates, in days since DATE_ORIGIN.
    """

    name: str
    median: float
    mean: float
    scale: float
    limit: float
    index: int | None = None
    date_order: str | None = None

    @property
    def features(self) -> tuple[str, ...]:
        return (self.name if self.index is None else f"{self.name}[{self.index}]",)


@dataclass(frozen=True)
class CategoryColumn:
    """A one-hot encoded column. Values are compared by `fold_text`. Missing and unseen values give all zeros.

    `reference` is a known category that has no feature of its own: the first of exactly two.
    """

    name: str
    categories: tuple[str, ...]
    reference: str | None = None

    @property
    def features(self) -> tuple[str, ...]:
        return tuple(f"{self.name}={category}" for category in self.categories)


@dataclass(frozen=True)
class RawColumn:
    """A column of a raw table: an unscaled number, or the index of one of `categories`. NaN if missing or unknown.

    `index` and `date_order` are those of NumberColumn.
    """

    name: str
    categories: tuple[str, ...] = ()
    index: int | None = None
    date_order: str | None = None

    @property
    def label(self) -> str:
        """The column's name in a DataFrame, such as `size` or `embedding[3]`."""
        return self.name if self.index is None else f"{self.name}[{self.index}]"

    @property
    def features(self) -> tuple[str, ...]:
        return (self.label,)


@dataclass(frozen=True)
class Target:
    """The predicted column: one logit for each of `classes`, or without classes `(value − mean) / scale`."""

    name: str
    classes: tuple[str, ...] = ()
    mean: float = 0.0
    scale: float = 1.0


@dataclass(frozen=True)
class TablePreprocessing:
    """The input columns in the order of their features. `decimal` is the training file's decimal mark."""

    columns: tuple[NumberColumn | CategoryColumn, ...]
    target: Target
    decimal: str | None = None


@dataclass(frozen=True)
class RawPreprocessing:
    """The columns of a raw table, one for each input element. A numeric target keeps its own unit."""

    columns: tuple[RawColumn, ...]
    target: Target
    decimal: str | None = None


@dataclass(frozen=True)
class ImagePreprocessing:
    """Images of `shape` (channels, height, width).

    A pixel becomes `(value − low) / (high − low)`, clipped to 0…1 and rounded to float16.
    Raw images are height × width, or have a channel axis, which comes last if `channels_last`.
    """

    name: str
    shape: tuple[int, int, int]
    low: float
    high: float
    channels_last: bool
    target: Target


@dataclass(frozen=True)
class TextPreprocessing:
    """Sequences of `length` tokens. Tokens are UTF-8 bytes, unless the training file holds a `tokenizer` tensor."""

    length: int
    vocabulary: int
    has_tokenizer: bool


Column = NumberColumn | CategoryColumn | RawColumn
Tabular = TablePreprocessing | RawPreprocessing
Supervised = Tabular | ImagePreprocessing  # has a target column
Preprocessing = Supervised | TextPreprocessing


def apply_preprocessing(preprocessing: Preprocessing, columns: Columns) -> Array:
    """Turn raw columns into model inputs. Columns that the model does not use are ignored.

    A column holds floats with NaN for missing values, strings with None, or arrays. A table gives float32 rows ×
    features, and images give float16 rows × channels × height × width. A text's column holds token ids, and gives the
    stream that a data set stores: whole sequences and one more token.

    Raises Invalid(BAD_DATA) if a column is missing or has the wrong type or shape.
    """
    if isinstance(preprocessing, TextPreprocessing):
        return _cut_stream(preprocessing, _find_columns(columns, [TEXT])[TEXT])
    if isinstance(preprocessing, ImagePreprocessing):
        return _scale_images(preprocessing, _find_columns(columns, [preprocessing.name])[preprocessing.name])
    found = _find_columns(columns, [column.name for column in preprocessing.columns])
    return np.hstack([_encode_column(column, found[column.name]) for column in preprocessing.columns])


def encode_target(preprocessing: Supervised, values: Array) -> Array:
    """Return int64 class indices, or the float32 target, which is standardized unless the table is raw.

    Raises Invalid(BAD_DATA) for a missing value or an unknown class.
    """
    target = preprocessing.target
    if target.classes:
        indices = match_categories(target.classes, values)
        if (indices < 0).any():
            found = values[indices < 0][:1].tolist()[0]
            raise Invalid(Reason.BAD_DATA, f"{target.name!r} has a class that the model does not know: {found!r}")
        return indices
    numbers, is_raw = _to_numbers(target.name, values), isinstance(preprocessing, RawPreprocessing)
    if not np.isfinite(_to_float32(numbers) if is_raw else numbers).all():
        raise Invalid(Reason.BAD_DATA, f"{target.name!r} has a missing or infinite value, or one too large for float32")
    return _to_float32(numbers) if is_raw else _standardize(numbers, target.mean, target.scale, MAX_BOUND)


def decode_target(target: Target, outputs: Array) -> Array:
    """Turn model outputs (rows × outputs) into class names, or into numbers in the target's own unit."""
    if target.classes:
        names: Array = np.array(target.classes, object)[outputs.argmax(axis=1)]
        return names
    return outputs.reshape(len(outputs)).astype(np.float64) * target.scale + target.mean


def list_features(preprocessing: Tabular) -> list[str]:
    """Return the name of each input feature, such as `size`, `area=north` or `embedding[3]`."""
    return [name for column in preprocessing.columns for name in column.features]


def count_unseen(preprocessing: Tabular, columns: Columns) -> dict[str, int]:
    """Count, for each categorical column that has any, the values that were not in the training rows."""
    known = {column.name: labels for column in preprocessing.columns if (labels := list_labels(column))}
    counts = {
        name: int((is_present(values) & (match_categories(known[name], values) < 0)).sum())
        for name, values in _find_columns(columns, list(known)).items()
    }
    return {name: count for name, count in counts.items() if count}


def list_labels(column: Column) -> tuple[str, ...]:
    """Return all categories that a column knows; none if it is numeric."""
    if isinstance(column, CategoryColumn) and column.reference is not None:
        return (*column.categories, column.reference)
    return () if isinstance(column, NumberColumn) else column.categories


def is_present(values: Array) -> NDArray[np.bool_]:
    """Return which values of a one-dimensional column are not missing."""
    present: NDArray[np.bool_] = values != None if values.dtype == object else np.isfinite(values)  # noqa: E711
    return present


def fold_text(text: str) -> str:
    """Return the key by which categories are compared: case, Unicode form and a final full stop do not matter."""
    return normalize("NFC", clean_text(text)).casefold().rstrip(".")


def match_categories(categories: Sequence[str], values: Array) -> NDArray[np.int64]:
    """Return each value's index in `categories`, or -1. A number matches a category that spells it, such as "01"."""
    indices: dict[object, int] = {}
    for index, category in enumerate(categories):
        indices[fold_text(category)] = index
        with suppress(ValueError):
            indices.setdefault(float(category), index)
    if values.dtype != object:
        distinct, inverse = np.unique(values, return_inverse=True)
        return np.array([indices.get(one, -1) for one in distinct.tolist()], np.int64)[inverse]
    cells = values.tolist()
    found = {one: indices.get(fold_text(one) if isinstance(one, str) else one, -1) for one in set(cells)}
    return np.fromiter(map(found.__getitem__, cells), np.int64, len(cells))


def _find_columns(columns: Columns, names: Sequence[str]) -> Columns:
    """Return the named columns. Case is ignored where that leaves one match."""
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
        raise Invalid(Reason.BAD_DATA, f"{column.name!r} has another shape than in training", shape=values.shape)
    if isinstance(column, CategoryColumn):
        is_category = match_categories(column.categories, values)[:, None] == np.arange(len(column.categories))
        return np.asarray(is_category, np.float32)
    if isinstance(column, RawColumn) and column.categories:
        codes = match_categories(column.categories, values)
        return _to_float32(np.where(codes < 0, np.nan, codes))[:, None]
    numbers = _to_numbers(column.name, values)
    if isinstance(column, RawColumn):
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


def _scale_images(images: ImagePreprocessing, values: Array) -> NDArray[np.float16]:
    if values.ndim == 3:
        values = values[:, np.newaxis]
    elif values.ndim == 4 and images.channels_last:
        values = values.transpose(0, 3, 1, 2)
    if values.shape[1:] != images.shape:
        message = "the images have another shape (channels, height, width) than in training"
        raise Invalid(Reason.BAD_DATA, message, found=values.shape[1:], expected=images.shape)
    if values.dtype.kind not in "fiub" or not np.isfinite(values).all():
        raise Invalid(Reason.BAD_DATA, "the images contain values that are not finite numbers")
    scaled = (values.astype(np.float32) - images.low) / (images.high - images.low)
    return np.ascontiguousarray(scaled.clip(0, 1), np.float16)


def _cut_stream(text: TextPreprocessing, tokens: Array) -> Array:
    stream = tokens[: (len(tokens) - 1) // text.length * text.length + 1]
    if stream.size and not 0 <= stream.min() <= stream.max() < text.vocabulary:
        raise Invalid(Reason.BAD_DATA, "a token is outside the model's vocabulary", vocabulary=text.vocabulary)
    return stream.astype(np.uint16 if text.vocabulary <= 2**16 else np.int32)


def encode_preprocessing(preprocessing: Preprocessing) -> bytes:
    """Return the file. Floats keep all their digits, so parsing it gives the same values back."""
    fields, is_raw = asdict(preprocessing), isinstance(preprocessing, RawPreprocessing)
    if isinstance(preprocessing, TextPreprocessing):
        document = {"kind": "text", "tokenizer": fields.pop("has_tokenizer"), **fields}
    else:
        target = fields.pop("target")
        target = {key: target[key] for key in _list_target_keys(bool(target["classes"]), is_raw=is_raw)}
        if isinstance(preprocessing, ImagePreprocessing):
            document = {"kind": "image", "image": fields, "target": target}
        else:
            columns = [_describe_column(column) for column in preprocessing.columns]
            document = _drop_none({"kind": "table", "decimal": fields["decimal"], "columns": columns, "target": target})
    document = {"format": RAW_FORMAT if is_raw else FORMAT, **document}
    return (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode()


def _list_target_keys(has_classes: bool, *, is_raw: bool) -> tuple[str, ...]:
    return ("name", "classes") if has_classes else ("name",) if is_raw else ("name", "mean", "scale")


def _describe_column(column: Column) -> dict[str, Any]:
    fields = asdict(column)
    if list_labels(column):
        return _drop_none({"type": "category", **fields})
    fields.pop("categories", None)
    if (order := fields.pop("date_order")) is None:
        return _drop_none({"type": "number", **fields})
    return _drop_none({"type": "date", **fields, "origin": DATE_ORIGIN, "order": order})


def _drop_none(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if value is not None}


def parse_preprocessing(raw: bytes) -> Preprocessing:
    """Parse and check a preprocessing file. Raises Invalid with the reason why it is refused."""
    document = parse_object(raw, max_bytes=MAX_BYTES)
    if (name := document.pop("format", None)) not in (FORMAT, RAW_FORMAT):
        raise Invalid(Reason.BAD_FORMAT, f"format is neither {FORMAT} nor {RAW_FORMAT}")
    kinds = ("table",) if name == RAW_FORMAT else ("table", "image", "text")
    kind = _expect_choice(document.pop("kind", None), "kind", kinds)
    if kind == "table":
        return _parse_table(document, is_raw=name == RAW_FORMAT)
    return _parse_image(document) if kind == "image" else _parse_text(document)


def _parse_table(document: dict[str, object], *, is_raw: bool) -> Preprocessing:
    validate_keys(document, "preprocessing", required=("columns", "target"), optional=("decimal",))
    items = [
        expect_object(one, "a column") for one in expect_list(document["columns"], "columns", low=1, high=MAX_FEATURES)
    ]
    decimal = _expect_choice(document["decimal"], "decimal", (".", ",")) if "decimal" in document else None
    target = _parse_target(document["target"], is_raw=is_raw)
    if is_raw:
        return RawPreprocessing(tuple(map(_parse_raw_column, items)), target, decimal)
    columns = tuple(map(_parse_column, items))
    if sum(len(column.features) for column in columns) > MAX_FEATURES:
        raise Invalid(Reason.BAD_JSON, "the columns have too many features", limit=MAX_FEATURES)
    return TablePreprocessing(columns, target, decimal)


def _parse_raw_column(fields: dict[str, object]) -> RawColumn:
    kind = _expect_choice(fields.pop("type", None), "a column's type", ("number", "date", "category"))
    if kind == "category":
        validate_keys(fields, "a column", required=("name", "categories"))
        return RawColumn(_expect_text(fields["name"]), _expect_texts(fields["categories"], low=1, high=MAX_CODES))
    index, date_order = _parse_numeric(fields, ("name",), is_date=kind == "date")
    return RawColumn(_expect_text(fields["name"]), (), index, date_order)


def _parse_column(fields: dict[str, object]) -> NumberColumn | CategoryColumn:
    kind = _expect_choice(fields.pop("type", None), "a column's type", ("number", "date", "category"))
    if kind == "category":
        validate_keys(fields, "a column", required=("name", "categories"), optional=("reference",))
        reference = _expect_text(fields["reference"]) if "reference" in fields else None
        return CategoryColumn(_expect_text(fields["name"]), _expect_texts(fields["categories"], low=1), reference)
    index, date_order = _parse_numeric(fields, ("name", "median", "mean", "scale", "limit"), is_date=kind == "date")
    return NumberColumn(
        name=_expect_text(fields["name"]),
        median=_expect_number(fields["median"], "median"),
        mean=_expect_number(fields["mean"], "mean"),
        scale=_expect_number(fields["scale"], "scale", above=0),
        limit=min(MAX_BOUND, _expect_number(fields["limit"], "limit", above=0)),
        index=index,
        date_order=date_order,
    )


def _parse_numeric(fields: dict[str, object], keys: Sequence[str], *, is_date: bool) -> tuple[int | None, str | None]:
    """Check the keys of a column of numbers or dates, and return its `index` and `date_order`."""
    validate_keys(fields, "a column", required=(*keys, *(("origin", "order") if is_date else ())), optional=("index",))
    _expect_choice(fields.get("origin", DATE_ORIGIN), "origin", (DATE_ORIGIN,))
    index = _expect_integer(fields["index"], "index", low=0) if "index" in fields else None
    return index, _expect_choice(fields["order"], "order", DATE_ORDERS) if is_date else None


def _parse_image(document: dict[str, object]) -> Preprocessing:
    validate_keys(document, "preprocessing", required=("image", "target"))
    fields = expect_object(document["image"], "image")
    validate_keys(fields, "image", required=("name", "shape", "low", "high", "channels_last"))
    sizes = expect_list(fields["shape"], "shape", low=3, high=3)
    channels, height, width = (_expect_integer(size, "shape", low=1) for size in sizes)
    low = _expect_number(fields["low"], "low")
    return ImagePreprocessing(
        name=_expect_text(fields["name"]),
        shape=(channels, height, width),
        low=low,
        high=_expect_number(fields["high"], "high", above=low),
        channels_last=_expect_flag(fields["channels_last"], "channels_last"),
        target=_parse_target(document["target"]),
    )


def _parse_text(document: dict[str, object]) -> Preprocessing:
    validate_keys(document, "preprocessing", required=("length", "vocabulary", "tokenizer"))
    length, vocabulary = (_expect_integer(document[key], key, low=1) for key in ("length", "vocabulary"))
    return TextPreprocessing(length, vocabulary, _expect_flag(document["tokenizer"], "tokenizer"))


def _parse_target(value: object, *, is_raw: bool = False) -> Target:
    fields = expect_object(value, "target")
    validate_keys(fields, "target", required=_list_target_keys("classes" in fields, is_raw=is_raw))
    name = _expect_text(fields["name"])
    if "classes" in fields:
        return Target(name, _expect_texts(fields["classes"], low=2))
    if is_raw:
        return Target(name)
    return Target(name, (), _expect_number(fields["mean"], "mean"), _expect_number(fields["scale"], "scale", above=0))


def _expect_texts(value: object, *, low: int, high: int = MAX_FEATURES) -> tuple[str, ...]:
    texts = tuple(map(_expect_text, expect_list(value, "categories or classes", low=low, high=high)))
    if len(set(map(fold_text, texts))) < len(texts):
        raise Invalid(Reason.BAD_JSON, "a category or class is listed twice")
    return texts


def _expect_text(value: object) -> str:
    if not isinstance(value, str) or value != clean_text(value):
        raise Invalid(Reason.BAD_JSON, "a name must be a string without control characters", found=repr(value)[:64])
    return value


def _expect_choice(value: object, name: str, choices: Sequence[str]) -> str:
    if value not in choices:
        raise Invalid(Reason.BAD_JSON, f"{name} must be one of {', '.join(map(repr, choices))}")
    return str(value)


def _expect_number(value: object, name: str, *, above: float = -np.inf) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise Invalid(Reason.BAD_JSON, f"{name} must be a number")
    if value <= above:
        raise Invalid(Reason.BAD_JSON, f"{name} must be greater than {above:g}")
    return float(value)


def _expect_integer(value: object, name: str, *, low: int) -> int:
    if type(value) is not int or not low <= value < 2**31:
        raise Invalid(Reason.BAD_JSON, f"{name} must be an integer of at least {low}")
    return value


def _expect_flag(value: object, name: str) -> bool:
    if not isinstance(value, bool):
        raise Invalid(Reason.BAD_JSON, f"{name} must be true or false")
    return value
