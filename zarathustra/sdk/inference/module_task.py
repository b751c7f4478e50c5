"""Reads the inputs and names the outputs of a competition on an owner's module, which has no preprocessing file."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import NO_LIMIT, RaggedRows, read_array_set
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.metadata import DatasetInfo
from zarathustra.formats.metrics.positions import Positions
from zarathustra.formats.preprocessing import Array, Target
from zarathustra.formats.spec import ProjectSpec

AS_IN_TRAINING: Final = "pad, cut or resize them to that shape, as the training rows were"
ENDS_IN_LOSS: Final = (
    "this competition's graph takes the labels and returns the owner's loss, so it cannot predict or be exported as "
    "ONNX. Load the weights into the owner's class with `load_champion_into`, or run `project export --hugging-face`"
)


@dataclass(frozen=True)
class ModuleTask:
    """The metric that a module's output is for, and the owner's names for its target and classes."""

    goal: Goal
    dataset: DatasetInfo

    @property
    def target_name(self) -> str:
        return next(iter(self.dataset.targets), "target")

    def require_predictions(self) -> None:
        if self.goal.definition.is_own_loss:
            raise Invalid(Reason.BAD_SETTING, ENDS_IN_LOSS)

    def describe_outputs(self, width: int) -> tuple[Target, Sequence[str]]:
        """Return the target of an output with `width` columns, and the names of any further targets."""
        name = self.target_name
        has_classes = not self.goal.definition.is_regression
        if has_classes and self.goal.target_count == 1:
            count = max(2, width)  # two classes may share one logit
            return Target(name, self._get_names(count) or tuple(map(str, range(count)))), ()
        stem = f"{name}_logit" if has_classes else name
        first, *others = [stem] if width == 1 else [f"{stem}_{column}" for column in range(width)]
        return Target(first), others

    def decode_positions(self, layout: Positions, batches: Iterable[Array], output_shape: tuple[int, ...]) -> Array:
        """Return each token's or pixel's class in the labels' shape: its name if it has one, or else its number."""
        numbers = np.concatenate([layout.predict_classes(outputs) for outputs in batches])
        numbers = numbers.reshape(len(numbers), *layout.find_label_shape(output_shape))
        names = self._get_names(layout.classes) or layout.entity_tags
        return np.array(names, object)[numbers] if names else numbers

    def _get_names(self, count: int) -> tuple[str, ...]:
        classes = self.dataset.classes
        return classes if len(set(classes)) == len(classes) == count else ()


def find_task(spec: ProjectSpec) -> ModuleTask | None:
    """Return the task of a competition on an owner's module, or None for a continuous project."""
    if not spec.is_competition:
        return None
    dataset = DatasetInfo()
    with suppress(Invalid):  # without metadata, the classes have numbers
        dataset = spec.metadata.dataset
    return ModuleTask(spec.evaluator.goals[0], dataset)


def read_inputs(
    architecture: Architecture, data: Any, keep: Sequence[str], targets: Sequence[str] = ()
) -> tuple[dict[str, Array], dict[str, list[str]]]:
    """Return the graph's inputs, and the columns in `keep` as text. Raises Invalid if a column does not fit."""
    shapes = dict.fromkeys(keep, (1,)) | {item.id: item.shape for item in architecture.inputs}
    unused = [name for name in targets if name not in shapes]  # labels may be missing
    try:
        rows = read_array_set(data, "new", dropped=unused, limit=NO_LIMIT).arrays
    except RaggedRows as error:
        raise Invalid(Reason.BAD_DATA, _explain_ragged(error.column, shapes)) from error
    for name, shape in shapes.items():
        if name not in rows:
            raise Invalid(Reason.BAD_DATA, f"the data have no numeric column {name!r}, only {', '.join(rows)}")
        if (found := rows[name].shape[1:] or (1,)) != shape:
            raise Invalid(
                Reason.BAD_SHAPE, f"each row of {name!r} must have the shape {shape}, not {found}: {AS_IN_TRAINING}"
            )
    for item, taken in zip(architecture.inputs, architecture.takes, strict=True):
        if taken.dtype != "float32" and (rows[item.id].astype(taken.dtype) != rows[item.id]).any():
            raise Invalid(
                Reason.BAD_DATA, f"the module takes {item.id!r} as {taken.dtype}: pass it unscaled, as in training"
            )
    inputs = {item.id: rows[item.id].reshape(-1, *item.shape).astype(np.float32) for item in architecture.inputs}
    return inputs, {name: [str(value.squeeze()) for value in rows[name]] for name in keep}


def _explain_ragged(name: str, shapes: Mapping[str, tuple[int, ...]]) -> str:
    if name not in shapes:
        return f"the rows of {name!r} differ in shape: leave that column out, because the module does not take it"
    return f"the rows of {name!r} differ in shape, but each must have the shape {shapes[name]}: {AS_IN_TRAINING}"
