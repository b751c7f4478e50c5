"""Writes and parses the preprocessing file.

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

`preprocessing/3` describes any of these, with `"raw": true` for a raw table. Its categories and classes may differ only
in case, and a date's `order` may be "unix". A table may name its `group`. A raw table may also have:

{"format": "preprocessing/3", "kind": "table", "raw": true,
 "columns": [
  {"type": "date", "name": "born", …, "resolution": "day"},              one element: whole days since the origin
  {"type": "date", "name": "sold", …, "resolution": "second"},           two: whole days, and seconds since midnight
  {"type": "category", "name": "barcode", "categories": ["4006381333901"], "numeric": true}],
 "target": {"name": "price"}, "other_targets": ["rent"], "group": "group", "weight": "exposure"}

For an open architecture, it describes sentences, and images whose pixels stay bytes. `rows` is optional:

{"format": "preprocessing/3", "kind": "sentences", "name": "review", "length": 64, "vocabulary": 30522, "padding": 0,
 "target": …, "rows": "bafy…", "tokenizer": "{\\"version\\": …}"}
{"format": "preprocessing/3", "kind": "image", "raw": true, "image": {…}, "target": …, "rows": "bafy…"}

It also describes a competition whose entries are files of predictions. Several targets then share their classes:

{"format": "preprocessing/3", "kind": "predictions", "id": "id", "target": …, "other_targets": ["rent"],
 "sample": "bafk…", "files": "bafy…", "links": [{"url": "https://…", "sha256": "9f86…"}]}

`preprocessing/4` is only for those, and adds further columns of the id: `"id": "city", "other_ids": ["year", "week"]`.

`preprocessing/5` adds the host's own text for each class that has a cleaned name: `"spellings": {"a b": "a\\nb"}`.

Files are written as `preprocessing/3`, unless they have `other_ids` or `spellings`.

No evaluation reads this file. A project's metadata links to it.
"""

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from typing import Any, Final

import numpy as np

from zarathustra.core import cell_text
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.metadata import MAX_ITEMS, clean_text, expect_address
from zarathustra.formats.named_file import CID
from zarathustra.formats.preprocessing.dates import locate_dates
from zarathustra.formats.preprocessing.encoding import is_unscaled, list_labels, normalize_category
from zarathustra.formats.preprocessing.schema import (
    DATE_ORIGIN,
    UNIX,
    CategoryColumn,
    Column,
    DataLink,
    ImagePreprocessing,
    NumberColumn,
    PredictionFiles,
    Preprocessing,
    RawColumn,
    RawPreprocessing,
    SentencePreprocessing,
    TablePreprocessing,
    Tabular,
    Target,
    TextPreprocessing,
)
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object, validate_keys

FORMAT: Final = "preprocessing/1"
RAW_FORMAT: Final = "preprocessing/2"
FORMAT_3: Final = "preprocessing/3"
FORMAT_4: Final = "preprocessing/4"
FORMAT_5: Final = "preprocessing/5"
MAX_BYTES: Final = 16 * 1024 * 1024
MAX_FEATURES: Final = 65_536  # a hostile file could otherwise make each row of a prediction take gigabytes
MAX_CODES: Final = 2**24  # float32 holds every integer up to here; MAX_BYTES is reached first
MAX_SENTENCE_TOKENS: Final = 8_192
WHOLE_NUMBER: Final = re.compile(r"0|-?[1-9][0-9]{0,15}")
SURROGATE: Final = re.compile("[\ud800-\udfff]")  # JSON can escape one, but UTF-8 cannot hold it
CONTROL_CODE: Final = re.compile("[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ud800-\udfff]")  # all but tabs and line breaks
SHA256: Final = re.compile(r"[0-9a-f]{64}")
DATE_ORDERS: Final = ("", "ymd", "dmy", "mdy", UNIX)  # empty: the training file stored dates, not text


def encode_preprocessing(preprocessing: Preprocessing) -> bytes:
    """Serialize a preprocessing file. Floats keep all their digits, so parsing it gives the same values back."""
    fields, is_raw = asdict(preprocessing), is_unscaled(preprocessing)
    name = FORMAT_4 if isinstance(preprocessing, PredictionFiles) and preprocessing.other_ids else FORMAT_3
    if isinstance(preprocessing, TextPreprocessing):
        document = {"kind": "text", "tokenizer": fields.pop("has_tokenizer"), **fields}
    elif isinstance(preprocessing, PredictionFiles):
        target = {
            key: fields["target"][key] for key in _list_target_keys(bool(preprocessing.target.classes), is_raw=True)
        }
        head = {"kind": "predictions", "id": fields.pop("id_column")}
        document = head | {key: value for key, value in (fields | {"target": target}).items() if value}
    else:
        target = fields.pop("target")
        target = {key: target[key] for key in _list_target_keys(bool(target["classes"]), is_raw=is_raw)}
        if isinstance(preprocessing, ImagePreprocessing):
            flag, rows = fields.pop("is_raw") or None, fields.pop("rows") or None
            document = _drop_none({"kind": "image", "raw": flag, "image": fields, "target": target, "rows": rows})
        elif isinstance(preprocessing, SentencePreprocessing):
            last = {"target": target, "rows": fields.pop("rows") or None, "tokenizer": fields.pop("tokenizer")}
            document = _drop_none({"kind": "sentences", **fields, **last})
        else:
            head = {"kind": "table", "raw": is_raw or None, "decimal": fields["decimal"]}
            roles = {key: fields.get(key) or None for key in ("other_targets", "group", "weight")}
            document = _drop_none({**head, "columns": _describe_columns(preprocessing), "target": target, **roles})
    if not isinstance(preprocessing, TextPreprocessing) and (spellings := preprocessing.target.spellings):
        name, document = FORMAT_5, document | {"spellings": dict(spellings)}
    return (json.dumps({"format": name, **document}, ensure_ascii=False, indent=1) + "\n").encode()


def _list_target_keys(has_classes: bool, *, is_raw: bool) -> tuple[str, ...]:
    return ("name", "classes") if has_classes else ("name",) if is_raw else ("name", "mean", "scale")


def _describe_columns(table: Tabular) -> list[dict[str, Any]]:
    """Describe a table's columns. The two input elements of a date with times of day share one entry."""
    dates = locate_dates(table.columns) if isinstance(table, RawPreprocessing) else {}
    resolutions = {day: {"resolution": "day" if second is None else "second"} for day, second in dates.items()}
    kept = ((position, one) for position, one in enumerate(table.columns) if position not in dates.values())
    return [_describe_column(column) | resolutions.get(position, {}) for position, column in kept]


def _describe_column(column: Column) -> dict[str, Any]:
    fields = asdict(column)
    fields.pop("part", None)
    is_numeric = fields.pop("is_numeric", False)
    if list_labels(column):
        return _drop_none({"type": "category", **fields, "numeric": is_numeric or None})
    fields.pop("categories", None)
    if (order := fields.pop("date_order")) is None:
        return _drop_none({"type": "number", **fields})
    return _drop_none({"type": "date", **fields, "origin": DATE_ORIGIN, "order": order})


def _drop_none(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if value is not None}


def parse_preprocessing(raw: bytes) -> Preprocessing:
    """Parse and validate a preprocessing file. Raises Invalid with the reason if it is rejected."""
    document = parse_object(raw, max_bytes=MAX_BYTES)
    if (name := document.pop("format", None)) != FORMAT_5:
        return _parse_document(document, name)
    spellings = expect_object(document.pop("spellings", None), "spellings")
    parsed = _parse_document(document, FORMAT_4 if "other_ids" in document else FORMAT_3)
    if isinstance(parsed, TextPreprocessing) or not spellings.keys() <= set(parsed.target.classes):
        raise Invalid(Reason.BAD_JSON, "a spelling belongs to no class")
    pairs = tuple((name, text) for name, text in spellings.items() if isinstance(text, str) and is_spelling(name, text))
    if len(pairs) < len(spellings):
        raise Invalid(Reason.BAD_JSON, "a spelling differs from its class, or has a control code")
    return replace(parsed, target=replace(parsed.target, spellings=pairs))


def is_spelling(name: str, text: str) -> bool:
    """Return whether a text may stand for a class in files. `predict` prints it, so it cannot control a terminal."""
    return cell_text.clean_text(text) == name and not CONTROL_CODE.search(text)


def _parse_document(document: dict[str, object], name: object) -> Preprocessing:
    if name in (FORMAT_3, FORMAT_4) and document.get("kind") == "predictions":
        return _parse_prediction_files(document, has_other_ids=name == FORMAT_4)
    if name not in (FORMAT, RAW_FORMAT, FORMAT_3):
        raise Invalid(Reason.BAD_FORMAT, f"format is not {FORMAT}, {RAW_FORMAT} or {FORMAT_3}")
    if name == FORMAT_3 and document.get("kind") == "sentences":
        return _parse_sentences(document)
    is_raw = _expect_flag(document.pop("raw", False), "raw") if name == FORMAT_3 else name == RAW_FORMAT
    kinds = ("table",) if name == RAW_FORMAT else ("table", "image") if is_raw else ("table", "image", "text")
    kind = _expect_choice(document.pop("kind", None), "kind", kinds)
    if kind == "table":
        return _parse_table(document, is_raw=is_raw)
    return _parse_image(document, is_raw=is_raw) if kind == "image" else _parse_text(document)


def find_preprocessing(raw: bytes) -> Preprocessing | None:
    """Parse a preprocessing file, or return None if it is empty or invalid."""
    with suppress(Invalid):
        return parse_preprocessing(raw)
    return None


def _parse_table(document: dict[str, object], *, is_raw: bool) -> Preprocessing:
    optional = ("decimal", "group", *(("weight", "other_targets") if is_raw else ()))
    validate_keys(document, "preprocessing", required=("columns", "target"), optional=optional)
    items = [
        expect_object(one, "a column") for one in expect_list(document["columns"], "columns", low=1, high=MAX_FEATURES)
    ]
    decimal = _expect_choice(document["decimal"], "decimal", (".", ",")) if "decimal" in document else None
    target = _parse_target(document["target"], is_raw=is_raw)
    group, weight = (_expect_text(document[key]) if key in document else None for key in ("group", "weight"))
    table: Tabular
    if is_raw:
        columns = tuple(element for item in items for element in _parse_raw_column(item))
        table = RawPreprocessing(columns, target, decimal, group, weight, _parse_other_targets(document, target))
    else:
        table = TablePreprocessing(tuple(map(_parse_column, items)), target, decimal, group)
    if sum(len(column.features) for column in table.columns) > MAX_FEATURES:
        raise Invalid(Reason.BAD_JSON, "the columns have too many features", limit=MAX_FEATURES)
    return table


def _parse_other_targets(document: dict[str, object], target: Target) -> tuple[str, ...]:
    if "other_targets" not in document:
        return ()
    names = tuple(map(_expect_text, expect_list(document["other_targets"], "other_targets", low=1, high=MAX_FEATURES)))
    if target.classes or len({target.name, *names}) <= len(names):
        raise Invalid(Reason.BAD_JSON, "several targets must be numeric, and have different names")
    return names


def _parse_raw_column(fields: dict[str, object]) -> list[RawColumn]:
    """Parse a column of a raw table into its input elements."""
    kind = _expect_choice(fields.pop("type", None), "a column's type", ("number", "date", "category"))
    if kind == "category":
        return [_parse_raw_categories(fields)]
    has_parts = kind == "date" and "resolution" in fields and "index" not in fields
    resolution = _expect_choice(fields.pop("resolution"), "resolution", ("day", "second")) if has_parts else None
    index, date_order = _parse_numeric(fields, ("name",), is_date=kind == "date")
    column = RawColumn(_expect_text(fields["name"]), (), index, date_order, "day" if has_parts else None)
    return [column, replace(column, part="second")] if resolution == "second" else [column]


def _parse_raw_categories(fields: dict[str, object]) -> RawColumn:
    validate_keys(fields, "a column", required=("name", "categories"), optional=("numeric",))
    categories = _expect_texts(fields["categories"], low=1, high=MAX_CODES)
    is_numeric = _expect_flag(fields.get("numeric", False), "numeric")
    if is_numeric and not all(map(WHOLE_NUMBER.fullmatch, categories)):
        raise Invalid(Reason.BAD_JSON, "numeric categories must be whole numbers of at most 16 digits")
    return RawColumn(_expect_text(fields["name"]), categories, is_numeric=is_numeric)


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


def _parse_image(document: dict[str, object], *, is_raw: bool) -> Preprocessing:
    validate_keys(document, "preprocessing", required=("image", "target"), optional=("rows",) if is_raw else ())
    fields = expect_object(document["image"], "image")
    validate_keys(fields, "image", required=("name", "shape", "low", "high", "channels_last"))
    sizes = expect_list(fields["shape"], "shape", low=3, high=3)
    channels, height, width = (_expect_integer(size, "shape", low=1) for size in sizes)
    low = _expect_number(fields["low"], "low")
    if is_raw and (low, fields["high"]) != (0, 255):
        raise Invalid(Reason.BAD_JSON, "raw images must have pixels from 0 to 255")
    return ImagePreprocessing(
        name=_expect_text(fields["name"]),
        shape=(channels, height, width),
        low=low,
        high=_expect_number(fields["high"], "high", above=low),
        channels_last=_expect_flag(fields["channels_last"], "channels_last"),
        target=_parse_target(document["target"], is_raw=is_raw),
        is_raw=is_raw,
        rows=_expect_match(document["rows"], "rows", CID) if "rows" in document else "",
    )


def _parse_sentences(document: dict[str, object]) -> SentencePreprocessing:
    required = ("kind", "name", "length", "vocabulary", "padding", "tokenizer", "target")
    validate_keys(document, "preprocessing", required=required, optional=("rows",))
    length, vocabulary = (_expect_integer(document[key], key, low=1) for key in ("length", "vocabulary"))
    padding, tokenizer = _expect_integer(document["padding"], "padding", low=0), document["tokenizer"]
    if length > MAX_SENTENCE_TOKENS or padding >= vocabulary:
        raise Invalid(Reason.BAD_JSON, f"length must be at most {MAX_SENTENCE_TOKENS}, and padding in the vocabulary")
    if not isinstance(tokenizer, str) or SURROGATE.search(tokenizer):
        raise Invalid(Reason.BAD_JSON, "tokenizer must be a string with the content of a tokenizer.json")
    name, target = _expect_text(document["name"]), _parse_target(document["target"], is_raw=True)
    rows = _expect_match(document["rows"], "rows", CID) if "rows" in document else ""
    return SentencePreprocessing(name, length, vocabulary, padding, tokenizer, target, rows)


def _parse_text(document: dict[str, object]) -> Preprocessing:
    validate_keys(document, "preprocessing", required=("length", "vocabulary", "tokenizer"))
    length, vocabulary = (_expect_integer(document[key], key, low=1) for key in ("length", "vocabulary"))
    return TextPreprocessing(length, vocabulary, _expect_flag(document["tokenizer"], "tokenizer"))


def _parse_prediction_files(document: dict[str, object], *, has_other_ids: bool) -> PredictionFiles:
    required = ("kind", "id", "target", "sample", *(["other_ids"] if has_other_ids else []))
    validate_keys(document, "preprocessing", required=required, optional=("other_targets", "files", "links"))
    target = _parse_target(document["target"], is_raw=True)
    parsed = PredictionFiles(
        id_column=_expect_text(document["id"]),
        target=target,
        sample=_expect_match(document["sample"], "sample", CID),
        other_targets=_parse_other_targets(document, replace(target, classes=())),
        files=_expect_match(document["files"], "files", CID) if "files" in document else "",
        links=tuple(map(_parse_link, expect_list(document.get("links", []), "links", low=0, high=MAX_ITEMS))),
        other_ids=_expect_texts(document["other_ids"], low=1) if has_other_ids else (),
    )
    names = (*parsed.id_columns, *parsed.target_names)
    if len(set(names)) < len(names) or (parsed.other_targets and len(target.classes) > 2):
        raise Invalid(Reason.BAD_JSON, "the id must not be a target, and several targets must be numeric or binary")
    return parsed


def _parse_link(value: object) -> DataLink:
    fields = expect_object(value, "a link")
    validate_keys(fields, "a link", required=("url", "sha256"))
    return DataLink(expect_address(fields["url"]), _expect_match(fields["sha256"], "sha256", SHA256))


def _expect_match(value: object, name: str, pattern: re.Pattern[str]) -> str:
    if not isinstance(value, str) or not pattern.fullmatch(value):
        raise Invalid(Reason.BAD_JSON, f"{name} is malformed", found=repr(value)[:80])
    return value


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
    if len(set(map(normalize_category, texts))) < len(texts):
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
