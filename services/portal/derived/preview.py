"""Builds the preview of a project's data: a table, images, text or generated samples. It never runs an owner's code."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from io import BytesIO
from itertools import chain, islice
from math import prod
from typing import Any, Final

import numpy as np
from PIL import Image

from services.portal.derived.archives import preview_prediction_files
from services.portal.derived.columns import profile_numbers, profile_table, profile_target, shorten
from services.portal.derived.schema import TILE, Column, Job, Preview
from services.portal.derived.sentences import preview_sentences
from services.portal.derived.texts import preview_text
from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.evaluators.evaluator import Evaluator, parse_evaluator
from zarathustra.formats.evaluators.token_stream import TOKENIZER
from zarathustra.formats.open_architecture import AnyArchitecture, parse_any_architecture
from zarathustra.formats.preprocessing import (
    Array,
    ImagePreprocessing,
    PredictionFiles,
    Preprocessing,
    RawColumn,
    RawPreprocessing,
    SentencePreprocessing,
    Tabular,
    Target,
    list_features,
    parse_preprocessing,
)
from zarathustra.formats.python_evaluator import is_python
from zarathustra.starter_kit.table import CSV, INPUT, PARQUET, TARGET

MAX_COLUMNS: Final = 100
MAX_TENSORS: Final = 16
MAX_CLASSES: Final = 1_000
IMAGES: Final = 24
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

Arrays = Mapping[str, Array]


def build_preview(job: Job) -> Preview:
    """Return the preview of a project's data. Raises Invalid if a file is malformed."""
    arrays = read_arrays(job.content) if job.content else {}
    shapes = [(shorten(name), f"{one.dtype.name}, {_format_shape(one.shape)}") for name, one in arrays.items()]
    if is_python(job.evaluator):
        preview = replace(_preview_arrays(arrays, {}), source=job.evaluator.decode(errors="replace"))
    else:
        preview = replace(
            _preview_json_evaluator(job, arrays), recipe=tuple(_describe_data_generation(json.loads(job.evaluator)))
        )
    if preview.entry_columns:  # the training tensors have dummy targets
        return preview
    return replace(preview, tensors=tuple(shapes[:MAX_TENSORS]), data_bytes=len(job.content))


def _preview_json_evaluator(job: Job, arrays: Arrays) -> Preview:
    architecture = parse_any_architecture(job.architecture)
    evaluator = parse_evaluator(job.evaluator, architecture.engine)
    if evaluator.data is None:
        return _preview_generated(architecture, evaluator)
    if evaluator.data.is_stream and (name := next(iter(evaluator.data.changes))) in arrays:
        return preview_text(arrays[name], arrays.get(TOKENIZER), sequences=evaluator.data.rows)
    preprocessing = _parse_matching_preprocessing(job.preprocessing, arrays)
    if isinstance(preprocessing, PredictionFiles):
        return preview_prediction_files(job, preprocessing, evaluator)
    if isinstance(preprocessing, SentencePreprocessing):
        return preview_sentences(preprocessing, arrays, job.attachment)
    if isinstance(preprocessing, Tabular):
        return _preview_table(preprocessing, arrays, is_approximate=job.is_approximate)
    targets = {
        name: _build_default_target(name, arrays[name], evaluator) for name in evaluator.data.labels if name in arrays
    }
    if isinstance(preprocessing, ImagePreprocessing):
        targets[TARGET] = preprocessing.target
    return _preview_arrays(arrays, targets)


def _parse_matching_preprocessing(raw: bytes, arrays: Arrays) -> Preprocessing | None:
    """Parse a preprocessing file. Return None if it is invalid or does not match the data set's shape.

    Nothing has checked earlier that the two files match.
    """
    with suppress(Invalid, KeyError):
        found = parse_preprocessing(raw)
        if isinstance(found, PredictionFiles):  # its data set is never shown
            return found
        inputs, targets = arrays[INPUT], arrays[TARGET]
        row = (len(list_features(found)),) if isinstance(found, Tabular) else inputs.shape[1:]
        if targets.ndim == 1 and inputs.shape == (len(targets), *row):
            return found
    return None


def _preview_table(table: Tabular, arrays: Arrays, *, is_approximate: bool) -> Preview:
    target = profile_target(table.target, arrays[TARGET], is_approximate=is_approximate)
    columns = (target, *islice(profile_table(table, arrays[INPUT], is_approximate=is_approximate), MAX_COLUMNS))
    name = "" if is_approximate else PARQUET if isinstance(table, RawPreprocessing) else CSV
    count = sum(not isinstance(one, RawColumn) or one.part != "second" for one in table.columns)
    figures = {"Rows": f"{target.rows:,}", "Input columns": f"{count:,}", "Target": target.name}
    return Preview(figures, columns, count + 1 - len(columns), table_name=name)


def _preview_generated(architecture: AnyArchitecture, evaluator: Evaluator) -> Preview:
    numbers = sum(prod(one.shape) for one in architecture.inputs)
    example = replace(evaluator, samples=max(1, min(GENERATED_ROWS, GENERATED_NUMBERS // numbers)))
    arrays = dict(example.draw(architecture.inputs, bytes(16)))
    targets = {}
    for goal, values in zip(example.goals, example.compute_targets(arrays), strict=True):
        name = f"target {goal.output}".strip() + " " * (TARGET in arrays)
        arrays[name], targets[name] = values, _build_default_target(name, values, evaluator)
    return replace(_preview_arrays(arrays, targets), figures={})


def _build_default_target(name: str, values: Array, evaluator: Evaluator) -> Target:
    """Describe the target column of a data set without a preprocessing file. Classes are labelled by number."""
    has_classes = all(goal.definition.is_classification for goal in evaluator.goals)
    count = int(values.max()) + 1 if has_classes and 0 <= values.max() < MAX_CLASSES else 0
    return Target(name, tuple(map(str, range(count))))


def _preview_arrays(arrays: Arrays, targets: Mapping[str, Target]) -> Preview:
    """Preview the tensors that have as many rows as the largest tensor. Those shaped like images are drawn."""
    rows = max(arrays.values(), key=np.size).shape[:1] if arrays else ()
    if not rows:
        return Preview({})
    aligned = {name: arrays[name] for name in (*targets, *arrays) if arrays[name].shape[:1] == rows}
    images = next((name for name, one in aligned.items() if one.ndim == 4 and one.shape[1] in (1, 3)), None)
    flat = {name: one.reshape(*rows, -1) for name, one in aligned.items() if name != images}
    profiles = chain.from_iterable(_profile_tensor(name, one, targets.get(name)) for name, one in flat.items())
    columns, count = tuple(islice(profiles, MAX_COLUMNS)), sum(one.shape[1] for one in flat.values())
    if images is None:
        return Preview({"Rows": f"{rows[0]:,}", "Columns": f"{count:,}"}, columns, count - len(columns))
    channels, *size = aligned[images].shape[1:]
    figures = {
        "Images": f"{rows[0]:,}",
        "Pixels": _format_shape(size),
        "Colour": "RGB" if channels > 1 else "Greyscale",
    }
    shown = aligned[images][:IMAGES]
    captions = _list_captions(flat, targets)[: len(shown)] or ("",) * len(shown)
    return Preview(figures, columns, count - len(columns), _draw_sprite(shown), captions)


def _profile_tensor(name: str, values: Array, target: Target | None) -> Iterator[Column]:
    if target is not None and values.shape[1] == 1:
        yield profile_target(target, values[:, 0], is_approximate=False)
        return
    for place, column in enumerate(values.T):
        yield profile_numbers(f"{name}[{place}]" if values.shape[1] > 1 else name, column, is_target=target is not None)


def _list_captions(tensors: Arrays, targets: Mapping[str, Target]) -> tuple[str, ...]:
    """Return a caption for each sample image: the value of its first target."""
    for name, target in targets.items():
        if name in tensors:
            rows = tensors[name][:IMAGES, :1]
            return tuple(profile_target(target, row, is_approximate=False).cells[0] or "" for row in rows)
    return ()


def _draw_sprite(images: Array) -> bytes:
    """Return a PNG file with a square tile for each image, from black at the lowest value to white at the highest."""
    step = max(1, max(images.shape[2:]) // (2 * TILE))
    pixels = np.nan_to_num(images[:, :, ::step, ::step].astype(np.float64), posinf=0, neginf=0).transpose(0, 2, 3, 1)
    levels = np.rint(255 * (pixels - pixels.min()) / (np.ptp(pixels) or 1)).astype(np.uint8)
    height, width = levels.shape[1:3]
    size = tuple(max(1, TILE * side // max(width, height)) for side in (width, height))
    resampling = Image.Resampling.NEAREST if max(width, height) <= TILE else Image.Resampling.LANCZOS
    sprite = Image.new("RGB", (TILE * len(levels), TILE))
    for place, image in enumerate(np.broadcast_to(levels, (*levels.shape[:3], 3))):
        tile = Image.fromarray(np.ascontiguousarray(image)).resize((size[0], size[1]), resampling)
        sprite.paste(tile, (TILE * place + (TILE - size[0]) // 2, (TILE - size[1]) // 2))
    file = BytesIO()
    sprite.save(file, "PNG")
    return file.getvalue()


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


def _format_shape(shape: Any) -> str:
    return " × ".join(f"{size:,}" for size in shape) or "scalar"
