"""Export of a model to ONNX, with or without its preprocessing.

The preprocessing nodes mirror `formats.preprocessing`; tests compare the two in ONNX Runtime.
"""

import json
from collections.abc import Container, Sequence
from itertools import groupby
from math import prod
from typing import Final
from unicodedata import normalize

import numpy as np

from zarathustra.formats.architecture import Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.preprocessing import (
    DATE_ORIGIN,
    CategoryColumn,
    Column,
    ImagePreprocessing,
    NumberColumn,
    Preprocessing,
    RawColumn,
    SentencePreprocessing,
    Supervised,
    Tabular,
    Target,
    fold_text,
    list_case_sensitive,
    list_labels,
    list_targets,
    normalize_category,
)
from zarathustra.formats.preprocessing.dates import ROUNDING
from zarathustra.scoring.onnx_export.graph import ML_DOMAIN, GraphBuilder
from zarathustra.scoring.onnx_export.ops import SAME, add_network

DAY_SECONDS: Final = np.array(86_400.0)
ORIGIN_SECONDS: Final = np.array(np.datetime64(DATE_ORIGIN, "s"), np.float64)
# RE2 syntax for what `clean_text` treats as white space: separators, controls and changes of direction.
SPACE: Final = r"[\p{Z}\p{Cc}\x{202a}-\x{202e}\x{2066}-\x{2069}]"
IDS_INPUT: Final = "input_ids"
PATTERN_CATEGORIES: Final = 64  # RE2 limits the size of a compiled pattern


def export_model(architecture: Architecture, tensors: Tensors, preprocessing: Preprocessing | None) -> bytes:
    """Return a model as an ONNX file, with the preprocessing of a table or images. Sentences enter as token ids."""
    if isinstance(preprocessing, Supervised):
        return export_pipeline(architecture, tensors, preprocessing)
    return export_network(architecture, tensors)


def export_network(architecture: Architecture, tensors: Tensors) -> bytes:
    """Return the bare network, with the architecture's own inputs and outputs."""
    graph = GraphBuilder()
    inputs = [
        graph.add_input(one.id, np.int64 if one.is_integer else np.float32, one.shape) for one in architecture.inputs
    ]
    outputs = _add_model(graph, architecture, tensors, inputs)
    for name, value, shape in zip(architecture.outputs, outputs, architecture.output_shapes, strict=True):
        graph.add_output(name, value, np.float32, shape)
    return graph.serialize({})


def export_pipeline(architecture: Architecture, tensors: Tensors, preprocessing: Supervised) -> bytes:
    """Return a model that takes raw columns, pixels or token ids, and returns the target in its unit or as a class.

    A classifier also returns `probabilities`. The metadata property `classes` lists their order as JSON, and
    `dates` lists the inputs of a table that take Unix times.
    """
    graph = GraphBuilder()
    graph.scope, properties = "preprocessing", {}
    if isinstance(preprocessing, Tabular):
        numbers = (one for one in preprocessing.columns if not isinstance(one, CategoryColumn))
        dates = dict.fromkeys(one.name for one in numbers if one.date_order is not None)
        properties["dates"] = json.dumps(list(dates), ensure_ascii=False)
        features = _add_table_preprocessing(graph, preprocessing)
    elif isinstance(preprocessing, SentencePreprocessing):
        doc = f"token ids, padded on the right with {preprocessing.padding}"
        features = graph.add_input(IDS_INPUT, np.int64, [preprocessing.length], doc=doc)
    else:
        features = _add_image_preprocessing(graph, preprocessing)
    (output,) = _add_model(graph, architecture, tensors, [features])

    graph.scope = "postprocessing"
    target, size = preprocessing.target, prod(architecture.output_shapes[0])
    if not target.classes:
        _add_regression_outputs(graph, preprocessing, output)
        return graph.serialize(properties)
    logits = graph.add("Reshape", output, [SAME, size])
    _add_class_outputs(graph, target, graph.add("Pad", logits, [0, 1, 0, 0]) if size == 1 else logits)
    return graph.serialize({**properties, "classes": json.dumps(target.classes, ensure_ascii=False)})


def _add_model(graph: GraphBuilder, architecture: Architecture, tensors: Tensors, inputs: list[str]) -> list[str]:
    """Append the model's own nodes to the ONNX graph.

    As in scoring, an open architecture's outputs are clipped, and NaN becomes 0.
    """
    outputs = list(add_network(graph, architecture, tensors, inputs))
    for position, bound in enumerate(architecture.output_bounds):
        numbers = graph.add("Where", graph.add("IsNaN", outputs[position]), 0.0, outputs[position])
        outputs[position] = graph.add("Clip", numbers, -bound, bound)
    return outputs


def _add_table_preprocessing(graph: GraphBuilder, table: Tabular) -> str:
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


def _add_image_preprocessing(graph: GraphBuilder, images: ImagePreprocessing) -> str:
    channels, height, width = images.shape
    doc = f"pixels from {images.low:g} to {images.high:g}"
    if channels == 1:
        pixels = graph.add("Unsqueeze", graph.add_input(images.name, np.float32, [height, width], doc=doc), [1])
    elif images.channels_last:
        pixels = graph.add_input(images.name, np.float32, [height, width, channels], doc=doc)
        pixels = graph.add("Transpose", pixels, perm=[0, 3, 1, 2])
    else:
        pixels = graph.add_input(images.name, np.float32, images.shape, doc=doc)
    if images.is_raw:
        return graph.add("Round", graph.add("Clip", pixels, images.low, images.high))
    scaled = graph.add("Div", graph.add("Sub", pixels, images.low), images.high - images.low)
    return graph.cast(graph.cast(graph.add("Clip", scaled, 0.0, 1.0), np.float16), np.float32)


def _add_regression_outputs(graph: GraphBuilder, preprocessing: Supervised, output: str) -> None:
    target, names = preprocessing.target, list_targets(preprocessing)
    values = graph.cast(graph.add("Reshape", output, [-1, len(names)]), np.float64)
    values = graph.add("Add", graph.add("Mul", values, np.array(target.scale, float)), np.array(target.mean, float))
    for position, name in enumerate(names):
        graph.add_output(name, graph.add("Gather", values, np.array(position), axis=1), np.float64, doc="prediction")


def _add_class_outputs(graph: GraphBuilder, target: Target, logits: str) -> None:
    names = graph.add("Gather", np.array(target.classes, object), graph.add("ArgMax", logits, axis=1, keepdims=0))
    graph.add_output(target.name, names, object, doc="most likely class")
    probabilities = graph.add("Softmax", logits, axis=1)
    graph.add_output("probabilities", probabilities, np.float32, [len(target.classes)], doc="one for each class")
