"""Connects the inputs of an ONNX model to those of a project, both as `Value`s and as arrays for the original."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import prod
from typing import Final

import numpy as np
from onnx import ModelProto, ValueInfoProto, helper

from zarathustra.converters.graph.arithmetic import affine, fill_nan
from zarathustra.converters.graph.builder import Array, Value, declare_input
from zarathustra.converters.graph.elementary import truncate
from zarathustra.converters.graph.shaping import concatenate, lookup, squeeze_shape, take
from zarathustra.converters.onnx.loading import iter_nodes
from zarathustra.converters.onnx.registry import Vocabulary
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import Input
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.preprocessing import DATE_ORIGIN, RawColumn

MISSING_INTEGER: Final = -1  # as in the category codes of pandas
DAY_SECONDS: Final = 86_400
ORIGIN_SECONDS: Final = float(np.datetime64(DATE_ORIGIN, "s").astype(np.float64))
# The further inputs of an exported Hugging Face encoder, and their value for a token that is not padding.
TEXT_INPUTS: Final = {"attention_mask": 1, "token_type_ids": 0}

Sizes = tuple[int | None, ...]  # None for a dynamic dimension


@dataclass(frozen=True)
class Declaration:
    """An input as the ONNX model declares it. `sizes` is None if even its rank is unknown."""

    name: str
    dtype: np.dtype[np.generic]
    sizes: Sizes | None
    is_unix_time: bool = False

    @classmethod
    def read(cls, info: ValueInfoProto) -> "Declaration":
        tensor = info.type.tensor_type
        if tensor.elem_type not in helper.get_all_tensor_dtypes():
            raise Invalid(Reason.BAD_SHAPE, "an input of the ONNX model is not a tensor", input=info.name)
        sizes = tuple(size.dim_value if size.dim_value > 0 else None for size in tensor.shape.dim)
        dtype = np.dtype(helper.tensor_dtype_to_np_dtype(tensor.elem_type))
        is_unix_time = info.doc_string.startswith("Unix time")  # how `project export` marks a date column
        return cls(info.name, dtype, sizes if tensor.HasField("shape") else None, is_unix_time)

    @property
    def width(self) -> int:
        """The number of elements in one sample of this input."""
        return prod(size or 1 for size in (self.sizes or ())[1:])

    def fit(self, sample: Shape) -> tuple[Shape, int | None]:
        """Return this input's shape for one sample, and its fixed batch size or None. Raises Invalid on a mismatch."""
        if self.sizes is None:
            return (1, *sample), None
        if self.sizes and self.sizes != sample and (rest := _fit_sizes(self.sizes[1:], sample)) is not None:
            return (1, *rest), self.sizes[0]
        if (whole := _fit_sizes(self.sizes, sample)) is not None:  # it has no batch axis, or not as its first
            return whole, 1
        declared = ["?" if size is None else size for size in self.sizes]
        why = f"the model's input {self.name!r} has the shape {declared}, but the project's samples have {list(sample)}"
        raise Invalid(Reason.BAD_SHAPE, why)


@dataclass(frozen=True)
class Binding:
    """The mapping from elements of a project's input to one input of the ONNX model."""

    declared: Declaration
    source: int  # the position of the project's input
    elements: Sequence[int]
    shape: Shape
    batch_size: int | None
    strings: Sequence[Sequence[str]]  # for each element of a string input: its categories, then the missing value
    padding: int | None = None  # of sentences, if this input is not the token ids but is derived from them

    def to_value(self, item: Input, vocabulary: Vocabulary) -> Value:
        x = declare_input(item)
        if self.padding is not None:
            derived = lookup(x, [self.padding], [0], default=TEXT_INPUTS[self.declared.name])
            return replace(derived.reshape(self.shape), dtype=self.declared.dtype)
        if self.declared.dtype.kind in "iub" and not item.is_integer:
            x = truncate(fill_nan(x, MISSING_INTEGER))
        if len(self.elements) < x.size or list(self.elements) != sorted(self.elements):
            x = take(x.reshape((x.size,)), self.elements)
        if self.strings:
            tables = [vocabulary.encode(texts) for texts in self.strings]
            parts = (lookup(take(x, [at]), range(len(t) - 1), t[:-1], default=t[-1]) for at, t in enumerate(tables))
            x = concatenate(list(parts))
        elif self.declared.dtype.kind == "b":
            x = lookup(x, [0], [0], default=1)
        elif self.declared.is_unix_time:
            x = affine(x, DAY_SECONDS, ORIGIN_SECONDS)
        return replace(x.reshape(self.shape), dtype=self.declared.dtype)

    def to_array(self, batch: Array) -> Array:
        x = batch.reshape(len(batch), -1)[:, self.elements]
        if self.padding is not None:
            x = (x != self.padding) * TEXT_INPUTS[self.declared.name]
        if self.declared.dtype.kind in "iubO":
            x = np.nan_to_num(x, nan=MISSING_INTEGER).astype(np.int64)
        if self.strings:
            tables = [np.array(texts, object) for texts in self.strings]
            x = np.stack([t[np.where((c < 0) | (c >= len(t)), -1, c)] for t, c in zip(tables, x.T, strict=True)], 1)
        elif self.declared.is_unix_time:
            x = x.astype(np.float64) * DAY_SECONDS + ORIGIN_SECONDS
        elif self.declared.dtype == np.float64:
            x = x.astype(np.float32).astype(str)  # the shortest decimal, which is what a table most likely held
        shape = self.shape if len(batch) == 1 else (len(batch), *self.shape[1:])
        return x.astype(self.declared.dtype).reshape(shape)


def list_declarations(model: ModelProto) -> list[Declaration]:
    stored = {tensor.name for tensor in model.graph.initializer}  # old exporters list the weights as inputs too
    return [Declaration.read(info) for info in model.graph.input if info.name not in stored]


def bind_inputs(model: ModelProto, inputs: Sequence[Input], columns: Sequence[RawColumn]) -> list[Binding]:
    """Match the model's inputs to the project's inputs or columns: by name, else by position. Raises Invalid."""
    declared, ids = list_declarations(model), [item.id for item in inputs]
    size, missing = prod(inputs[0].shape), _choose_missing_string(model)
    named = [_find_columns(one.name, columns) for one in declared]
    places: list[tuple[int, Sequence[int], Shape]]
    is_named = all(one.name in ids for one in declared)
    is_one_column = len(declared) == 1 and len(named[0]) == 1 < size and declared[0].sizes in ((None,), (None, 1))
    if (len(declared) == len(inputs) and not is_one_column) or (len(inputs) > 1 and is_named):
        sources = [ids.index(one.name) if is_named else position for position, one in enumerate(declared)]
        places = [(source, range(prod(inputs[source].shape)), inputs[source].shape) for source in sources]
    elif len(inputs) == 1 and len(inputs[0].shape) == 1 and declared:
        places = [(0, elements, (len(elements),)) for elements in _assign_columns(declared, named, size)]
    else:
        why = f"the model has the inputs {[one.name for one in declared]}, but the project has {ids}"
        raise Invalid(Reason.BAD_SHAPE, why)
    return [
        Binding(one, source, elements, *one.fit(sample), _list_strings(one, elements, columns, missing))
        for one, (source, elements, sample) in zip(declared, places, strict=True)
    ]


def bind_tokens(model: ModelProto, tokens: Input, padding: int) -> list[Binding]:
    """Match a text model's inputs to the token ids of sentences, and to their attention mask. Raises Invalid."""
    declared = list_declarations(model)
    if sum(one.name not in TEXT_INPUTS for one in declared) != 1:
        why = f"the model has the inputs {[one.name for one in declared]}, but the project has only token ids"
        raise Invalid(Reason.BAD_SHAPE, f"{why}, from which {' and '.join(TEXT_INPUTS)} can be derived")
    elements = range(prod(tokens.shape))
    return [
        Binding(one, 0, elements, *one.fit(tokens.shape), (), padding if one.name in TEXT_INPUTS else None)
        for one in declared
    ]


def _fit_sizes(sizes: Sizes, sample: Shape) -> Shape | None:
    """Fit an ONNX input's declared sizes to the shape of one sample, or return None if they do not match.

    The declaration may flatten the sample or add axes of size 1, but may not reorder axes.
    """
    if len(sizes) == len(sample) and all(size in (None, given) for size, given in zip(sizes, sample, strict=True)):
        return sample
    closed = tuple(size or 1 for size in sizes)
    if squeeze_shape(closed) == squeeze_shape(sample):
        return closed
    return closed if prod(closed) == prod(sample) and 1 in (len(closed), len(sample)) else None


def _find_columns(name: str, columns: Sequence[RawColumn]) -> Sequence[int]:
    """Return the positions of the columns with this name. skl2onnx replaces some characters by underscores."""
    exact = [position for position, column in enumerate(columns) if name in (column.name, column.label)]
    return exact or [
        position for position, column in enumerate(columns) if _normalize_name(column.label) == _normalize_name(name)
    ]


def _normalize_name(name: str) -> str:
    return re.sub(r"\W+", "_", name).strip("_").casefold()


def _assign_columns(declared: Sequence[Declaration], named: Sequence[Sequence[int]], size: int) -> list[Sequence[int]]:
    if all(named):
        return list(named)
    widths = [one.width for one in declared]
    if any(named) or sum(widths) != size:  # with some names right, a guess by position could be silently wrong
        unknown = [one.name for one, found in zip(declared, named, strict=True) if not found]
        raise Invalid(Reason.BAD_SHAPE, f"the model's inputs {unknown[:8]} are not among the project's {size} columns")
    return [range(end - width, end) for width, end in zip(widths, np.cumsum(widths), strict=True)]


def _list_strings(
    declared: Declaration, elements: Sequence[int], columns: Sequence[RawColumn], missing: str
) -> list[Sequence[str]]:
    if declared.dtype.kind != "O":
        return []
    if not columns or not all(columns[element].categories for element in elements):
        why = f"the model's input {declared.name!r} takes strings, but the project has no categorical column for it"
        raise Invalid(Reason.BAD_SHAPE, why)
    return [(*columns[element].categories, missing) for element in elements]


def _choose_missing_string(model: ModelProto) -> str:
    """Return the string for a missing category. It is empty, unless skl2onnx has written NaN as a category."""
    known = {text for node in iter_nodes(model) for attribute in node.attribute for text in attribute.strings}
    return "nan" if b"nan" in known and b"" not in known else ""
