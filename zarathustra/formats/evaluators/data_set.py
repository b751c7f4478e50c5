"""A labelled data set: a safetensors file of rows, of which the seed draws the samples.

An evaluator names it, and says which inputs take their values from it:

"data": {"cid": "bafk…", "rows": 1797, "labels": {"digit": 1}}
"inputs": {"image": {"generator": "data", "augment": [{"change": "shift", "by": 1}]}}      see `augmentation`

The file has one tensor for each of these inputs and for each label, F32, F16, U8 or I64. Its first direction is the
rows; the rest is the input's shape, or the label's columns, if it has more than one. So the evaluator says how large
the file is, and what it costs, before anybody reads it. Tokens of a text can be one stream: see `token_stream`.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from math import prod
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.formats.architecture import Input
from zarathustra.formats.evaluators.augmentation import Change, add_margin, parse_changes
from zarathustra.formats.evaluators.numbers import MAX_BOUND, parse_integer
from zarathustra.formats.evaluators.random_stream import Random
from zarathustra.formats.evaluators.token_stream import NEXT, read_stream
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.strict_json import expect_object, validate_keys
from zarathustra.formats.tensor_file import Dtypes, find_shapes, read_tensors

MAX_LABELS = 8
MAX_COLUMNS = 65_536  # as many features as a target can name
DTYPES: Dtypes = {
    "F32": np.dtype("<f4"),
    "F16": np.dtype("<f2"),
    "U8": np.dtype("u1"),
    "I64": np.dtype("<i8"),
    "U16": np.dtype("<u2"),
    "I32": np.dtype("<i4"),
}

Drawn = dict[str, NDArray[Any]]
Rows = NDArray[np.int64]  # numbers of rows


@dataclass(frozen=True, eq=False)
class DataSet:
    """What an evaluator declares of its data set; `tensors` are there once it is loaded."""

    cid: Cid
    rows: int
    labels: Mapping[str, int]  # columns by name
    changes: Mapping[str, tuple[Change, ...]]  # of each input that takes its values from here
    tensors: Mapping[str, NDArray[Any]] = field(default_factory=dict)
    is_stream: bool = False  # the only tensor of the file holds all rows as one sequence of tokens

    @property
    def label_names(self) -> Collection[str]:
        """What a target may name."""
        return (NEXT,) if self.is_stream else self.labels.keys()

    @property
    def rows_per_sample(self) -> int:
        """How many rows make a sample: two, if some change blends a second one in."""
        return 1 + any(change.is_paired for changes in self.changes.values() for change in changes)

    def find_shapes(self, inputs: tuple[Input, ...]) -> dict[str, Shape]:
        """Return the shape of one row of each tensor."""
        taken = {item.id: add_margin(item.shape, self.changes[item.id]) for item in inputs if item.id in self.changes}
        return taken | {name: () if columns == 1 else (columns,) for name, columns in self.labels.items()}

    def count_elements(self, inputs: tuple[Input, ...]) -> int:
        """Return how many numbers one row has."""
        return sum(map(prod, self.find_shapes(inputs).values()))

    def draw(self, random: Random, samples: int) -> Drawn:
        """Draw rows, each time from all of them, and then their changes."""
        return self.change(random, random.integers(0, self.rows, (samples * self.rows_per_sample,)))

    def deal(self, random: Random, rounds: int, samples: int) -> Rows:
        """Return the rows of each round. See `deal_rows`."""
        return deal_rows(random, self.rows, (rounds, samples * self.rows_per_sample))

    def change(self, random: Random, rows: Rows) -> Drawn:
        """Return the samples that these rows make, with the changes of each input in the evaluator's order."""
        drawn = {name: values[rows] for name, values in self.tensors.items()}
        for name, changes in self.changes.items():
            for change in changes:
                drawn[name] = change.apply(random, drawn[name].astype(np.float64, copy=False))
        return {name: values[: len(rows) // self.rows_per_sample] for name, values in drawn.items()}


def deal_rows(random: Random, rows: int, shape: tuple[int, int]) -> Rows:
    """Return the rows of each round, rounds × rows. None comes twice, so there must be enough.

    The samples are then as independent as the rows themselves. A bound of the gain holds for the data that the rows
    were taken from, and not just for these rows, among which equal models differ by luck.
    """
    return random.random((rows,)).argsort(kind="stable")[: prod(shape)].reshape(shape)


def parse_data_set(value: object, inputs: Mapping[str, dict[str, object]]) -> DataSet:
    """Parse an evaluator's `data`, and the inputs that take their values from it. Raises Invalid."""
    fields = expect_object(value, "data")
    validate_keys(fields, "data", required=("cid", "rows"), optional=("labels", "stream"))
    if not inputs:
        raise Invalid(Reason.BAD_EVALUATOR, "no input takes its values from the data set")
    for one in inputs.values():
        validate_keys(one, "an input", required=("generator",), optional=("augment",))
    if not isinstance(fields["cid"], str):
        raise Invalid(Reason.BAD_EVALUATOR, "the data set's cid is not text")
    is_stream = fields.get("stream", False)
    if not isinstance(is_stream, bool) or (is_stream and (len(inputs) != 1 or NEXT in inputs or fields.get("labels"))):
        raise Invalid(Reason.BAD_EVALUATOR, "stream is true or false, and a stream feeds one input and has no labels")
    return DataSet(
        cid=Cid(fields["cid"]),
        rows=parse_integer(fields["rows"], "rows", low=1, high=MAX_DATA_BYTES),
        labels=_parse_labels(fields.get("labels", {}), inputs),
        changes={name: parse_changes(one.get("augment", [])) for name, one in inputs.items()},
        is_stream=is_stream,
    )


def load_data(data: DataSet, architecture: AnyArchitecture, raw: bytes) -> DataSet:
    """Return the data set with the tensors in `raw`, which are read-only views of it.

    Raises Invalid(OVERSIZE), or Invalid(BAD_DATA) unless the file is what the evaluator declares.
    """
    _validate_length(raw)
    shapes = {name: (data.rows, *shape) for name, shape in data.find_shapes(architecture.inputs).items()}
    try:
        tensors = read_stream(raw, shapes, DTYPES) if data.is_stream else read_tensors(raw, shapes, DTYPES)
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, error.message, **error.details) from error
    for name, values in tensors.items():
        if isinstance(architecture, OpenArchitecture):
            _validate_raw_values(name, values, is_input=name in data.changes)
        elif not np.abs([float(values.min()), float(values.max())]).max() <= MAX_BOUND:  # NaN is refused too
            raise Invalid(Reason.BAD_DATA, "tensor holds a value that is no number within a million", name=name)
    for item in architecture.inputs:
        if item.is_integer and item.id in data.changes:
            _validate_indices(tensors[item.id], architecture, item)
    return replace(data, tensors=tensors)


def count_file_rows(data: DataSet, inputs: tuple[Input, ...], raw: bytes) -> int | None:
    """Return how many rows a file's header states, or None if it is malformed: `load_data` then says why."""
    name, row = next(iter(data.find_shapes(inputs).items()))
    try:
        length, *_ = find_shapes(raw).get(name) or (0,)
    except Invalid:
        return None
    return (length - 1) // prod(row) if data.is_stream else length


def read_arrays(raw: bytes) -> dict[str, NDArray[Any]]:
    """Return the data set of a Python evaluator: whatever names and shapes it has, as read-only views of `raw`.

    Its values are not checked: only the owner's code reads them. Raises as `load_data`.
    """
    _validate_length(raw)
    try:
        return read_tensors(raw, find_shapes(raw), DTYPES)
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, error.message, **error.details) from error


def _validate_length(raw: bytes) -> None:
    if len(raw) > MAX_DATA_BYTES:
        raise Invalid(Reason.OVERSIZE, "data set is too large", length=len(raw), limit=MAX_DATA_BYTES)


def _parse_labels(value: object, inputs: Mapping[str, dict[str, object]]) -> dict[str, int]:
    labels = expect_object(value, "labels")
    if len(labels) > MAX_LABELS or labels.keys() & inputs:
        raise Invalid(Reason.BAD_EVALUATOR, "labels are too many, or have an input's name", limit=MAX_LABELS)
    return {name: parse_integer(columns, name, low=1, high=MAX_COLUMNS) for name, columns in labels.items()}


def _validate_raw_values(name: str, values: NDArray[Any], *, is_input: bool) -> None:
    """Models of open architectures do their own preprocessing: numbers have any size, and NaN is a missing input."""
    if np.isinf(values).any():
        raise Invalid(Reason.BAD_DATA, "tensor holds infinity", name=name)
    if not is_input and np.isnan(values).any():
        raise Invalid(Reason.BAD_DATA, "a label is NaN", name=name)


def _validate_indices(values: NDArray[Any], architecture: AnyArchitecture, item: Input) -> None:
    """Raise Invalid unless each value names a row of each Embedding that the input feeds."""
    rows = architecture.count_rows(item.id)
    if values.dtype.kind not in "iu" or int(values.min()) < 0 or int(values.max()) >= rows:
        raise Invalid(Reason.BAD_DATA, "an int64 input needs integers that name rows of its Embedding", rows=rows)
