"""`ProjectSpec`: the typed description of a project, which says what kind of project it is."""

from contextlib import suppress
from copy import copy
from functools import cached_property
from typing import Literal, Self, TypeAlias, TypedDict, Unpack

from zarathustra.core.errors import Invalid
from zarathustra.core.types import Cid
from zarathustra.formats.architecture import MODULE_FORMATS, Architecture, parse_architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, parse_evaluator  # noqa: TID251
from zarathustra.formats.evaluators.holdout import Holdout, LuckRule, find_holdout  # noqa: TID251
from zarathustra.formats.language_model import PinnedModel, find_pinned_model
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.measures import Measure, build_measure, describe_evaluator
from zarathustra.formats.metadata import Metadata, parse_metadata
from zarathustra.formats.open_architecture import (
    AnyArchitecture,
    OpenArchitecture,
    is_open_architecture,  # noqa: TID251
    parse_open_architecture,
)
from zarathustra.formats.opt_in import list_opt_ins
from zarathustra.formats.pinned_base import PinnedBase
from zarathustra.formats.preprocessing import PredictionFiles, Preprocessing, list_attachments, parse_preprocessing
from zarathustra.formats.python_evaluator import PythonEvaluator, is_python, parse_project_evaluator  # noqa: TID251
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.work import load_evaluator

SpecFile: TypeAlias = Literal["architecture", "evaluator", "preprocessing", "metadata"]


class SpecFiles(TypedDict, total=False):
    architecture: bytes
    evaluator: bytes
    preprocessing: bytes
    metadata: bytes


class ProjectSpec:
    """A project's architecture, evaluator, preprocessing and metadata files, each parsed on first use and then cached.

    Anybody can publish a malformed file, so only the property that returns that file's parsed form raises Invalid. The
    properties that tell the project's kind never do.

    Leave out a file that was not fetched: any property that depends on it then raises RuntimeError instead of guessing.
    Empty `preprocessing` means that the project has no such file.
    """

    def __init__(self, **files: Unpack[SpecFiles]) -> None:
        self.files = files

    def extend(self, **files: Unpack[SpecFiles]) -> Self:
        """Return a copy with files that were left out so far. It keeps the other files, and their parsed forms."""
        extended = copy(self)
        extended.files = files | self.files
        return extended

    def get_file(self, name: SpecFile) -> bytes:
        """Return the bytes of one of the project's files."""
        if name not in self.files:
            raise RuntimeError(f"this ProjectSpec was built without the project's {name} file")
        return self.files[name]

    @property
    def is_competition(self) -> bool:
        """Whether entries are scored on a hidden test set. Otherwise, the project is continuous."""
        return self.holdout is not None

    @property
    def has_plain_gain(self) -> bool:
        """Whether this is a competition in which every improvement counts, without a margin for luck."""
        return self.holdout is not None and self.holdout.is_plain_gain

    @property
    def luck_rule(self) -> LuckRule | None:
        """A competition's rule against luck, or None if it has only a margin or a proven gain."""
        return self.holdout.luck_rule if self.holdout else None

    @cached_property
    def has_open_architecture(self) -> bool:
        """Whether each entry brings its own graph, which for a prediction file is a lookup table."""
        return is_open_architecture(self.get_file("architecture"))

    @cached_property
    def has_own_module(self) -> bool:
        """Whether the architecture is an owner's torch module, whose entries are state dicts."""
        with suppress(Invalid):
            document = parse_object(self.get_file("architecture"), max_bytes=MAX_ARCHITECTURE_BYTES)
            return document.get("format") in MODULE_FORMATS
        return False

    @cached_property
    def pinned_model(self) -> PinnedModel | None:
        """The pretrained decoder and the limits of a project whose entries are LoRA adapters; None for any other."""
        return find_pinned_model(self.get_file("architecture"))

    @property
    def has_own_model(self) -> bool:
        """Whether creation has derived the project from the owner's torch module, or from a pinned base."""
        return self.has_own_module or self.pinned_model is not None

    @property
    def public_rows_name(self) -> str:
        """The words for the rows on which a competition's models are scored until its test set is released."""
        return "validation chats" if self.pinned_model else "training rows"

    @property
    def pinned_base(self) -> PinnedBase | None:
        return self.pinned_model.base if self.pinned_model else None

    @property
    def has_python_evaluator(self) -> bool:
        return is_python(self.get_file("evaluator"))

    @property
    def has_raw_outputs(self) -> bool:
        """Whether a model for a Python evaluator is converted with its final sigmoid or softmax."""
        with suppress(Invalid):
            return self.metadata.has_raw_outputs is True
        return False

    @cached_property
    def holdout(self) -> Holdout | None:
        """The hidden test set that the evaluator declares, if any."""
        return find_holdout(self.get_file("evaluator"))

    @property
    def prediction_files(self) -> PredictionFiles | None:
        """The setup of a competition on prediction files; None for any other project."""
        return parsed if isinstance(parsed := self._valid_preprocessing, PredictionFiles) else None

    @property
    def attachments(self) -> dict[str, Cid]:
        """The CIDs of the further files that the preprocessing names, by file name."""
        return list_attachments(self._valid_preprocessing) if self._valid_preprocessing else {}

    @property
    def linked_files(self) -> dict[str, Cid]:
        """The CIDs of the source and the training sample of an owner's module, by file name."""
        with suppress(Invalid):
            return self.metadata.linked_files if self.has_own_model else {}
        return {}

    @property
    def architecture(self) -> AnyArchitecture:
        return self.open_architecture if self.has_open_architecture else self.fixed_architecture

    @cached_property
    def open_architecture(self) -> OpenArchitecture:
        """The architecture, for callers that need an open one. Raises Invalid if it is fixed."""
        return parse_open_architecture(self.get_file("architecture"))

    @cached_property
    def fixed_architecture(self) -> Architecture:
        """The architecture, for callers that need a fixed one. Raises Invalid if it is open."""
        return parse_architecture(self.get_file("architecture"))

    @property
    def output_scale(self) -> float:
        """The number by which regression errors are divided before scoring. Only an open architecture declares one."""
        return self.open_architecture.output_specs[0].scale if self.has_open_architecture else 1.0

    @cached_property
    def evaluator(self) -> Evaluator:
        """The declarative evaluator, for the fewest rounds and without its data set. Raises Invalid for Python code."""
        return parse_evaluator(self.get_file("evaluator"), self.architecture.engine)

    @cached_property
    def python_evaluator(self) -> PythonEvaluator:
        """The settings of a Python evaluator, whose code does not run here. Raises Invalid for a declarative one."""
        return parse_project_evaluator(self.architecture, self.get_file("evaluator"))

    @cached_property
    def preprocessing(self) -> Preprocessing | None:
        """The conversion of raw rows to a model's inputs; None unless the project was built from data."""
        return parse_preprocessing(raw) if (raw := self.get_file("preprocessing")) else None

    @cached_property
    def metadata(self) -> Metadata:
        return parse_metadata(self.get_file("metadata"))

    @cached_property
    def measure(self) -> Measure:
        """The project's metric, with errors in the target's own unit. Raises Invalid only for a malformed evaluator."""
        with suppress(Invalid):
            if not self.has_python_evaluator and self.architecture.engine_spec.is_bit_exact:
                return build_measure(self.evaluator, self._valid_preprocessing, self.output_scale)
        get = self.get_file
        return describe_evaluator(get("evaluator"), get("preprocessing"), get("architecture"))

    @property
    def opt_in_formats(self) -> list[str]:
        """The new formats that a network must have enabled, and its servers must know."""
        return list_opt_ins(self.get_file("architecture"), self.get_file("evaluator"))

    def load_evaluator(self, data: bytes, rounds: int) -> Evaluator:
        """Return the declarative evaluator with its data set loaded, as operators prepare it. Raises Invalid."""
        evaluator = self.evaluator
        if evaluator.dealt:  # its default number of samples depends on the rounds that share the rows
            evaluator = parse_evaluator(self.get_file("evaluator"), evaluator.engine, rounds=rounds)
        return load_evaluator(self.architecture, evaluator, data, rounds)

    @cached_property
    def _valid_preprocessing(self) -> Preprocessing | None:
        """The preprocessing, or None if it is malformed. No evaluation reads the file, so the project still works."""
        with suppress(Invalid):
            return self.preprocessing
        return None


def count_parameters(architecture: Architecture) -> int:
    """Return the number of parameters to show. The constants in the graph of an owner's module do not count."""
    return sum(one.size for one in architecture.weights) or architecture.parameters
