"""Recognizes a label for each token or pixel from the shapes of a module's outputs and its target."""

from collections.abc import Sequence
from contextlib import suppress
from math import prod

from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import Arrays
from zarathustra.formats.metrics import Metric
from zarathustra.formats.metrics.positions import Positions

Shape = tuple[int, ...]


def find_positions(pipeline: Pipeline, example: Arrays, metric: Metric) -> Positions | None:
    """Return the layout of a row's logits, or None if a row has one class, tags or numbers. Axes of 1 do not matter."""
    labels = _squeeze(example[pipeline.targets[0]].shape[1:])
    if not (metric.is_classification and labels):
        return None
    outputs = _compute_output_shape(pipeline, example)
    if outputs == labels:
        has_positions = metric.needs_positions or len(labels) > 1 or _follows_a_sequence(pipeline, example, *labels)
        return Positions(1, is_class_axis_first=False) if has_positions else None
    is_first, is_last = outputs[1:] == labels, outputs[:-1] == labels
    if is_first and is_last:  # images have their classes first, and texts last unless the module shows otherwise
        length = labels[0]
        is_first = len(labels) > 1 or _compute_shortened_shape(pipeline, example, length) == (length, length - 1)
    if not (is_first or is_last):
        return None
    return Positions(outputs[0 if is_first else -1], is_first)


def count_outputs(pipeline: Pipeline, example: Arrays) -> int:
    """Return how many numbers the module returns for each row."""
    return prod(_compute_output_shape(pipeline, example))


def _follows_a_sequence(pipeline: Pipeline, example: Arrays, length: int) -> bool:
    """Return whether a vector of logits has one for each token or time step, and not one for each tag."""
    if (shortened := _compute_shortened_shape(pipeline, example, length)) is not None:
        return shortened != (length,)
    # The module may take only one length, as with a fixed table of positions.
    inputs = (example[name] for name in pipeline.inputs)
    sequences = (values for values in inputs if values.ndim == 3 or (values.ndim == 2 and values.dtype.kind in "iu"))
    return any(length in values.shape[1:] for values in sequences)


def _compute_shortened_shape(pipeline: Pipeline, example: Arrays, length: int) -> Shape | None:
    """Return the output's shape if the inputs of this length lose their last position, or None if the module fails."""
    shortened = dict(example)
    for name in pipeline.inputs:
        if length in (shape := example[name].shape[1:]):
            shortened[name] = example[name].take(range(length - 1), axis=1 + shape.index(length))
    with suppress(Invalid):
        return _compute_output_shape(pipeline, shortened)
    return None


def _compute_output_shape(pipeline: Pipeline, rows: Arrays) -> Shape:
    module = copy_for_evaluation(pipeline.module).requires_grad_(False)
    return _squeeze(pipeline.run(module, pipeline.to_batch(rows)).shape[1:])


def _squeeze(shape: Sequence[int]) -> Shape:
    return tuple(size for size in shape if size > 1)
