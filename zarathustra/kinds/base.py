"""The interface of a kind of data. An instance wraps one project's preprocessing.

The portal and most commands import all kinds, often without the extra `data`. A method therefore imports a module that
needs pyarrow, Pillow, scikit-learn or onnx only when it is called.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    Media,
    Preprocessing,
    Supervised,
    Target,
    list_targets,
)
from zarathustra.kinds.previews.schema import Preview
from zarathustra.starter_kit.open_training import build_torch_script
from zarathustra.starter_kit.pretrained_training import Guide
from zarathustra.starter_kit.problem import list_names
from zarathustra.starter_kit.scripts import Script

if TYPE_CHECKING:
    from zarathustra.datasets.features import EncodingOptions
    from zarathustra.datasets.tables.table import Ambiguity, Table
    from zarathustra.datasets.tables.table import Kind as ColumnType
    from zarathustra.drafting.baselines.problem import Candidates, Problem
    from zarathustra.drafting.baselines.validation import Progress
    from zarathustra.drafting.options import Options
    from zarathustra.scoring.onnx_export.graph import GraphBuilder


class PublicData(NamedTuple):
    """The untrusted files from which a preview is built. The portal's `Job` describes the last three fields."""

    arrays: Mapping[str, Array]
    evaluator: Evaluator
    attachment: bytes
    sample: bytes
    is_approximate: bool


class Inputs(NamedTuple):
    """Raw rows to predict. `Predictions` describes `files`, `unseen` and `warnings`."""

    columns: Columns
    files: Sequence[str]
    unseen: Mapping[str, int]
    warnings: Sequence[str]
    ambiguous: Mapping[str, Ambiguity] = {}


class Kind[P: Preprocessing | None]:
    """A kind of data. The defaults serve a project without a preprocessing file."""

    options: ClassVar[tuple[str, ...]] = ()  # the fields of `Options` that set it up; a next round inherits them
    prediction_error = "this project has no preprocessing.json, so raw rows cannot be turned into the model's inputs"

    def __init__(self, fitted: P) -> None:
        self.fitted: Final = fitted

    def describe_problem(self) -> str:
        """Say in one Markdown paragraph what a model has to predict, and from which inputs, if that is known."""
        return ""

    def describe_inputs(self, shape: Sequence[int]) -> str:
        """Describe one encoded row for the summary of `project init`."""
        from zarathustra.datasets.features import format_count

        if len(shape) == 1:
            return format_count(shape[0], "feature")
        return f"{' × '.join(map(str, shape))} (channels, height, width)"

    def build_script(self, architecture: OpenArchitecture, evaluator: Evaluator) -> Script | None:
        """Return the starter script for an open architecture with one input and one output, if there is one."""
        metric = evaluator.goals[0].definition
        if architecture.inputs[0].is_integer or metric.is_language_model:
            return None
        return build_torch_script(architecture, metric.name)

    def build_starter_files(self, data: bytes) -> dict[str, bytes]:
        """Return the files that the starter kit has besides the data set, by name. Raises Invalid."""
        return {}

    def matches(self, arrays: Mapping[str, Array]) -> bool:
        """Return whether a data set has the tensors that `preview` expects. Nothing has checked that earlier."""
        return True

    def preview(self, data: PublicData) -> Preview:
        """Return the content of the portal's Data tab."""
        from zarathustra.kinds.previews.arrays import preview_data_set

        return preview_data_set(data.arrays, data.evaluator, {})

    def export_tokenizer(self) -> str | None:
        """Return the `tokenizer.json` that produces an exported model's input, if it needs one."""
        return None


class RowKind[S: Supervised](Kind[S], ABC):
    """A kind whose rows each have a target. All such kinds share their splits, metrics and evaluators."""

    options: ClassVar[tuple[str, ...]] = (
        "target",
        "has_classes",
        "dropped",
        "kept",
        "metric",
        "positive_class",
        "baseline",
        "model",
        "is_fixed",
    )
    roles_error = (
        "`weight` (--weight) and several targets need a table on which any model can enter, without "
        "`fixed_architecture=True` (--fixed-architecture)"
    )

    @staticmethod
    @abstractmethod
    def recognizes(table: Table, *, is_raw: bool) -> bool:
        """Return whether loaded rows are of this kind. `is_raw` means that any model can enter."""

    @staticmethod
    @abstractmethod
    def fit(table: Table, inputs: Columns, target: Target, rules: EncodingOptions, notes: dict[str, str]) -> Supervised:
        """Fit the preprocessing on the training rows' `inputs`, and add remarks to `notes`. Raises Invalid."""

    @property
    @abstractmethod
    def input_names(self) -> list[str]:
        """The names of the raw input columns."""

    @property
    @abstractmethod
    def input_shape(self) -> tuple[int, ...]:
        """The shape of one encoded row."""

    @property
    @abstractmethod
    def input_bytes(self) -> int | None:
        """The size of one encoded row, which limits the number of public rows. None keeps them all."""

    @property
    def vocabulary(self) -> int:
        """The number of token ids, or 0 if a model gets floats."""
        return 0

    @property
    def has_pretrained_models(self) -> bool:
        """Whether entrants fine-tune pretrained models, which need higher ceilings."""
        return False

    @abstractmethod
    def describe_source(self) -> str:
        """Complete the sentence "Predict the target from …"."""

    @abstractmethod
    def read_inputs(self, rows: Any) -> Inputs:
        """Read the argument of `Predictor.predict`. Raises Invalid."""

    @abstractmethod
    def read_labelled(self, data: Path, types: Mapping[str, ColumnType], decimal: str | None) -> Columns:
        """Read the rows of a next round: the inputs, and the columns in `types`. Raises Invalid."""

    @abstractmethod
    def add_onnx_inputs(self, graph: GraphBuilder, properties: dict[str, str]) -> str:
        """Add the raw inputs, their preprocessing and any metadata to an ONNX export. Return the model's input."""

    def build_candidates(self, problem: Problem, progress: Progress) -> Candidates:
        """Return the candidates for the baseline: by default, weights for the small fixed network."""
        from zarathustra.drafting.baselines.network_candidates import NetworkCandidates

        return NetworkCandidates(problem, progress)

    def add_roles(self, options: Options, group: str | None) -> Supervised:
        """Return the preprocessing with the columns of weights, other targets and group numbers. Raises Invalid."""
        if options.weight or options.other_targets:
            raise Invalid(Reason.BAD_SETTING, self.roles_error)
        return self.fitted

    def extend(self, columns: Columns) -> Supervised:
        """Return the preprocessing for a next round with these new public rows. The last winner must still work."""
        return self.fitted

    def describe_unseen(self, columns: Columns) -> dict[str, str]:
        """Return notes on the values of hidden rows that the preprocessing does not know."""
        return {}

    def describe_problem(self) -> str:
        names = self.fitted.target.classes
        classes = f" There are {len(names):,} classes: {list_names(names)}." if names else ""
        return f"Predict {list_names(list_targets(self.fitted))} from {self.describe_source()}.{classes}"

    def matches(self, arrays: Mapping[str, Array]) -> bool:
        if INPUT not in arrays or TARGET not in arrays:
            return False
        return arrays[TARGET].ndim == 1 and arrays[INPUT].shape[:1] == arrays[TARGET].shape


class MediaKind[M: Media](RowKind[M]):
    """A kind with one input column, which can be read from a file for each row and published in its original form."""

    guide: ClassVar[Guide]

    @staticmethod
    @abstractmethod
    def recognizes_folder(folder: Path) -> bool:
        """Return whether a folder's files are of this kind."""

    @staticmethod
    @abstractmethod
    def load_folder(folder: Path, options: Options | None) -> Table:
        """Read a folder with a subfolder for each class. A continuous project has no `options`. Raises Invalid."""

    @property
    def input_names(self) -> list[str]:
        return [self.fitted.name]

    @property
    def has_originals(self) -> bool:
        """Whether `pack` can store these rows."""
        return True

    @abstractmethod
    def pack(self, columns: Columns, targets: Array, max_bytes: int) -> bytes:
        """Return the file of public rows for contributors. A lossy format aims to stay within `max_bytes`."""

    @abstractmethod
    def unpack(self, content: bytes) -> Columns:
        """Return the columns that `pack` has stored. Raises Invalid(BAD_DATA) for another file."""

    @abstractmethod
    def decode_inputs(self, inputs: Array) -> Array:
        """Turn encoded rows back into the raw input column, as far as that is possible."""

    def decode_rows(self, inputs: Array, targets: Array) -> Columns:
        """Turn a data set's tensors back into raw columns."""
        target = self.fitted.target
        labels = np.array(target.exact_classes, object)[targets] if target.classes else targets
        return {self.fitted.name: self.decode_inputs(inputs), target.name: labels}


def to_source(rows: Any) -> Any:
    """Return a file's name as a Path, and rows in memory as they are."""
    return Path(rows) if isinstance(rows, str | PathLike) else rows
