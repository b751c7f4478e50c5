"""Labelled data sets: safetensors files of rows, from which test samples are chosen by the seed.

An evaluator names the file, and lists the inputs that it feeds:

    "data": {"cid": "bafk…", "rows": 1797, "labels": {"digit": 1}}
    "inputs": {"image": {"generator": "data", "augment": [{"change": "shift", "by": 1}]}}      see `augmentation`

The file has one tensor per such input and per label, in one of DTYPES. Axis 0 is the rows. The other axes are the
input's shape, or the label's columns if it has more than one. The file's size and cost are therefore known from the
evaluator alone, before it is read. Text can also be stored as one stream of tokens; see `token_stream`.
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
from zarathustra.formats.architecture import Architecture, Input
from zarathustra.formats.chat_rows import validate_chats
from zarathustra.formats.evaluators.augmentation import Change, add_margin, parse_augmentations
from zarathustra.formats.evaluators.numbers import MAX_BOUND, parse_integer
from zarathustra.formats.evaluators.random_stream import Random
from zarathustra.formats.evaluators.token_stream import NEXT, read_stream
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.strict_json import expect_object, validate_keys
from zarathustra.formats.tensor_file import Dtypes, find_shapes, read_tensors

MAX_LABELS = 8
MAX_COLUMNS = 65_536  # the number of columns that a target expression can index
DTYPES: Dtypes = {
    "F32": np.dtype("<f4"),
    "F16": np.dtype("<f2"),
    "U8": np.dtype("u1"),
    "I64": np.dtype("<i8"),
    "U16": np.dtype("<u2"),
    "I32": np.dtype("<i4"),
}
EVALUATOR_9_DTYPES: Dtypes = {**DTYPES, "I16": np.dtype("<i2")}

Drawn = dict[str, NDArray[Any]]
Rows = NDArray[np.int64]  # row indices


@dataclass(frozen=True, eq=False)
class DataSet:
    """A data set as an evaluator declares it. `tensors` is empty until `load_data` fills it."""

    cid: Cid
    rows: int
    labels: Mapping[str, int]  # label name -> number of columns
    changes: Mapping[str, tuple[Change, ...]]  # the augmentations of each input that this data set feeds
    tensors: Mapping[str, NDArray[Any]] = field(default_factory=dict)
    is_stream: bool = False  # the only tensor of the file holds all rows as one sequence of tokens
    max_bytes: int = MAX_DATA_BYTES
    allows_int16: bool = False

    @property
    def label_names(self) -> Collection[str]:
        """The label names that a target expression may refer to."""
        return (NEXT,) if self.is_stream else self.labels.keys()

    @property
    def rows_per_sample(self) -> int:
        """The number of rows consumed per sample: two if an augmentation mixes rows, otherwise one."""
        mixes_rows = any(change.is_paired for changes in self.changes.values() for change in changes)
        return 2 if mixes_rows else 1

    def find_shapes(self, inputs: tuple[Input, ...]) -> dict[str, Shape]:
        """Return the shape of one row of each tensor."""
        taken = {item.id: add_margin(item.shape, self.changes[item.id]) for item in inputs if item.id in self.changes}
        return taken | {name: () if columns == 1 else (columns,) for name, columns in self.labels.items()}

    def count_elements(self, inputs: tuple[Input, ...]) -> int:
        """Return the number of values in one row, over all tensors."""
        return sum(map(prod, self.find_shapes(inputs).values()))

    def draw(self, random: Random, samples: int) -> Drawn:
        """Sample rows with replacement, and augment them."""
        return self.change(random, random.integers(0, self.rows, (samples * self.rows_per_sample,)))

    def deal(self, random: Random, rounds: int, samples: int) -> Rows:
        """Randomly assign row indices to each round of an evaluation, without replacement."""
        return sample_row_indices(random, self.rows, (rounds, samples * self.rows_per_sample))

    def change(self, random: Random, rows: Rows) -> Drawn:
        """Build samples from the given rows, applying each input's augmentations in the evaluator's order."""
        drawn = {name: values[rows] for name, values in self.tensors.items()}
        for name, changes in self.changes.items():
            for change in changes:
                drawn[name] = change.apply(random, drawn[name].astype(np.float64, copy=False))
        return {name: values[: len(rows) // self.rows_per_sample] for name, values in drawn.items()}


def sample_row_indices(random: Random, rows: int, shape: tuple[int, int]) -> Rows:
    """Sample row indices without replacement, in the given shape (rounds × rows). There must be enough rows.

    The samples are then as independent as the rows themselves, so a confidence bound on the gain holds for the
    underlying distribution. Otherwise it would hold only for these rows, on which equally good models differ by chance.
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
        raise Invalid(Reason.BAD_EVALUATOR, "the data set's cid is not a string")
    is_stream = fields.get("stream", False)
    if not isinstance(is_stream, bool) or (is_stream and (len(inputs) != 1 or NEXT in inputs or fields.get("labels"))):
        raise Invalid(Reason.BAD_EVALUATOR, "stream must be a boolean; a stream feeds one input and has no labels")
    return DataSet(
        cid=Cid(fields["cid"]),
        rows=parse_integer(fields["rows"], "rows", low=1, high=MAX_DATA_BYTES),
        labels=_parse_labels(fields.get("labels", {}), inputs),
        changes={name: parse_augmentations(one.get("augment", [])) for name, one in inputs.items()},
        is_stream=is_stream,
    )


def load_data(data: DataSet, architecture: AnyArchitecture, raw: bytes) -> DataSet:
    """Load a data set's tensors from `raw`, as read-only views, and validate their values.

    Raises Invalid(OVERSIZE), or Invalid(BAD_DATA) if the file does not match the evaluator's declaration.
    """
    _validate_file_size(raw, data.max_bytes)
    dtypes = EVALUATOR_9_DTYPES if data.allows_int16 else DTYPES
    shapes = {name: (data.rows, *shape) for name, shape in data.find_shapes(architecture.inputs).items()}
    try:
        tensors = read_stream(raw, shapes, DTYPES) if data.is_stream else read_tensors(raw, shapes, dtypes)
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, error.message, **error.details) from error
    for name, values in tensors.items():
        if isinstance(architecture, OpenArchitecture):
            _validate_raw_values(name, values, is_input=name in data.changes)
        elif not np.abs([float(values.min()), float(values.max())]).max() <= MAX_BOUND:  # also rejects NaN
            raise Invalid(Reason.BAD_DATA, "tensor holds NaN or a value beyond ±1,000,000", name=name)
    for item in architecture.inputs:
        if item.is_integer and item.id in data.changes:
            _validate_indices(tensors[item.id], architecture, item)
    if isinstance(architecture, Architecture) and architecture.language:
        validate_chats(architecture.language, tensors)
    return replace(data, tensors=tensors)


def count_file_rows(data: DataSet, inputs: tuple[Input, ...], raw: bytes) -> int | None:
    """Return the row count in a data file's header, or None if it is malformed (`load_data` reports why)."""
    name, row = next(iter(data.find_shapes(inputs).items()))
    try:
        length, *_ = find_shapes(raw).get(name) or (0,)
    except Invalid:
        return None
    return (length - 1) // prod(row) if data.is_stream else length


def read_arrays(raw: bytes, dtypes: Dtypes = DTYPES) -> dict[str, NDArray[Any]]:
    """Load a Python evaluator's data set, with any tensor names and shapes, as read-only views of `raw`.

    The values are not validated, because only the owner's code reads them. Raises Invalid(OVERSIZE) if the file is too
    large, and Invalid(BAD_DATA) if it is malformed.
    """
    _validate_file_size(raw, MAX_DATA_BYTES)
    try:
        return read_tensors(raw, find_shapes(raw), dtypes)
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, error.message, **error.details) from error


def _validate_file_size(raw: bytes, limit: int) -> None:
    if len(raw) > limit:
        raise Invalid(Reason.OVERSIZE, "data set is too large", length=len(raw), limit=limit)


def _parse_labels(value: object, inputs: Mapping[str, dict[str, object]]) -> dict[str, int]:
    labels = expect_object(value, "labels")
    if len(labels) > MAX_LABELS or labels.keys() & inputs:
        raise Invalid(Reason.BAD_EVALUATOR, "too many labels, or a label has an input's name", limit=MAX_LABELS)
    return {name: parse_integer(columns, name, low=1, high=MAX_COLUMNS) for name, columns in labels.items()}


def _validate_raw_values(name: str, values: NDArray[Any], *, is_input: bool) -> None:
    """Raise Invalid if a tensor of unpreprocessed data holds infinity, or if a label is NaN.

    Inputs may hold NaN, which marks a missing value.
    """
    if np.isinf(values).any():
        raise Invalid(Reason.BAD_DATA, "tensor holds infinity", name=name)
    if not is_input and np.isnan(values).any():
        raise Invalid(Reason.BAD_DATA, "a label is NaN", name=name)


def _validate_indices(values: NDArray[Any], architecture: AnyArchitecture, item: Input) -> None:
    """Raise Invalid unless every value is a valid index into each Embedding that the input feeds."""
    rows = architecture.count_rows(item.id)
    if values.dtype.kind not in "iu" or int(values.min()) < 0 or int(values.max()) >= rows:
        raise Invalid(Reason.BAD_DATA, "an int64 input needs valid indices into its Embedding", rows=rows)
