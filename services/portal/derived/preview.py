"""Builds the preview of a project's data: a table, images, text or generated samples. It never runs an owner's code."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import prod
from typing import Any, Final

from services.portal.derived.schema import Job
from zarathustra.drafting.tensors import TARGET
from zarathustra.formats.evaluators.data_set import EVALUATOR_9_DTYPES, read_arrays
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.evaluators.token_stream import TOKENIZER
from zarathustra.formats.open_architecture import AnyArchitecture
from zarathustra.formats.preprocessing import (
    find_preprocessing,
)
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.base import PublicData
from zarathustra.kinds.previews.arrays import (
    Arrays,
    build_default_target,
    format_shape,
    preview_arrays,
    preview_module_rows,
)
from zarathustra.kinds.previews.columns import shorten
from zarathustra.kinds.previews.schema import Preview
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.text.preview import preview_text

MAX_TENSORS: Final = 16
GENERATED_ROWS: Final = 4_096
GENERATED_NUMBERS: Final = 1_000_000
GENERATORS: Final = {
    "uniform": "uniform between {low:g} and {high:g}",
    "normal": "normal with mean {mean:g} and standard deviation {std:g}",
    "integers": "uniform integers from {low} to {high}",
    "grid": "evenly spaced between {low:g} and {high:g}, with a random offset",
    "data": "taken from the data set",
}
AUGMENTATIONS: Final = {
    "shift": "shifted by up to {by}",
    "crop": "randomly cropped by {by}",
    "flip": "mirrored half of the time",
    "noise": "with Gaussian noise (standard deviation {std:g})",
    "mix": "blended with up to {share:.0%} of another row",
}


def build_preview(job: Job) -> Preview:
    """Return the preview of a project's data. Raises Invalid if a file is malformed."""
    arrays = read_arrays(job.content, EVALUATOR_9_DTYPES) if job.content else {}
    shapes = [(shorten(name), f"{one.dtype.name}, {format_shape(one.shape)}") for name, one in arrays.items()]
    spec = ProjectSpec(architecture=job.architecture, evaluator=job.evaluator)
    if spec.has_python_evaluator:
        preview = replace(preview_arrays(arrays, {}), source=job.evaluator.decode(errors="replace"))
    else:
        preview = replace(
            _preview_json_evaluator(spec, job, arrays),
            recipe=tuple(_describe_data_generation(json.loads(job.evaluator))),
        )
    if preview.entry_columns:  # the training tensors have dummy targets
        return preview
    return replace(preview, tensors=tuple(shapes[:MAX_TENSORS]), data_bytes=len(job.content))


def _preview_json_evaluator(spec: ProjectSpec, job: Job, arrays: Arrays) -> Preview:
    evaluator = spec.evaluator
    if evaluator.data is None:
        return _preview_generated(spec.architecture, evaluator)
    if evaluator.data.is_stream and (name := next(iter(evaluator.data.changes))) in arrays:
        return preview_text(arrays[name], arrays.get(TOKENIZER), sequences=evaluator.data.rows)
    if spec.has_own_model and spec.is_competition:
        return preview_module_rows(arrays, evaluator, job.dataset)
    kind = get_kind(find_preprocessing(job.preprocessing))
    data = PublicData(arrays, evaluator, job.attachment, job.sample, job.is_approximate)
    return (kind if kind.matches(arrays) else get_kind(None)).preview(data)


def _preview_generated(architecture: AnyArchitecture, evaluator: Evaluator) -> Preview:
    numbers = sum(prod(one.shape) for one in architecture.inputs)
    example = replace(evaluator, samples=max(1, min(GENERATED_ROWS, GENERATED_NUMBERS // numbers)))
    arrays = dict(example.draw(architecture.inputs, bytes(16)))
    targets = {}
    for goal, values in zip(example.goals, example.compute_targets(arrays), strict=True):
        name = f"target {goal.output}".strip()
        if TARGET in arrays:
            name += " "  # a target must not replace an array that is itself named "target"
        arrays[name], targets[name] = values, build_default_target(name, values, evaluator)
    return replace(preview_arrays(arrays, targets), figures={})


def _describe_data_generation(evaluator: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a description of how each input and target is generated or augmented.

    Yields nothing if the evaluator file, which must be valid, uses its data set unchanged.
    """
    inputs = evaluator["inputs"]
    if all(one["generator"] == "data" and not one.get("augment") for one in inputs.values()):
        return
    for name, one in inputs.items():
        steps = [AUGMENTATIONS[change["change"]].format_map(change) for change in one.get("augment", ())]
        yield name, ", ".join((GENERATORS[one["generator"]].format_map(one), *steps))
    for name, goal in evaluator.get("outputs", {"": evaluator}).items():
        if goal["target"] not in evaluator.get("data", {}).get("labels", ()):
            yield f"target {name}".strip(), goal["target"]
