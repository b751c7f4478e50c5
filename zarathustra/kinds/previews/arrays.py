"""Previews the tensors of any data set, and draws those that are shaped like images."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from io import BytesIO
from itertools import chain, islice
from math import prod
from typing import Any, Final

import numpy as np
from PIL import Image

from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.metadata import DatasetInfo
from zarathustra.formats.preprocessing import Array, Target
from zarathustra.kinds.previews.columns import profile_numbers, profile_target
from zarathustra.kinds.previews.schema import TILE, Column, Preview

MAX_COLUMNS: Final = 100
MAX_CLASSES: Final = 1_000
IMAGES: Final = 24

Arrays = Mapping[str, Array]


def preview_data_set(arrays: Arrays, evaluator: Evaluator, known: Mapping[str, Target]) -> Preview:
    """Preview a data set's tensors. `known` describes labels by the name of their tensor, and others get a default."""
    labels = evaluator.data.labels if evaluator.data else ()
    targets = {name: build_default_target(name, arrays[name], evaluator) for name in labels if name in arrays}
    return preview_arrays(arrays, {**targets, **known})


def preview_module_rows(arrays: Arrays, evaluator: Evaluator, dataset: DatasetInfo) -> Preview:
    """Preview the rows of an owner's module. Tokens and masks are left out: one position's values say little."""
    targets = {
        name: Target(name, dataset.classes) if dataset.classes else build_default_target(name, arrays[name], evaluator)
        for name in dataset.targets
        if name in arrays and prod(arrays[name].shape[1:]) == 1
    }
    inputs = {name: values for name, values in arrays.items() if name not in dataset.targets}
    images = [name for name, values in inputs.items() if _are_images(values)]
    features = [name for name, values in inputs.items() if values.ndim <= 2 and values.dtype.kind == "f"]
    preview = preview_arrays({name: arrays[name] for name in (*targets, *(images[:1] or features))}, targets)
    figures = preview.figures if images else {"Rows": f"{evaluator.data.rows if evaluator.data else 0:,}"}
    return replace(preview, figures=figures)


def _are_images(values: Array) -> bool:
    return values.ndim == 4 and values.shape[1] in (1, 3)


def build_default_target(name: str, values: Array, evaluator: Evaluator) -> Target:
    """Describe the target column of a data set without a preprocessing file. Classes are labelled by number."""
    has_classes = all(goal.definition.is_classification for goal in evaluator.goals)
    count = int(values.max()) + 1 if has_classes and 0 <= values.max() < MAX_CLASSES else 0
    return Target(name, tuple(map(str, range(count))))


def preview_arrays(arrays: Arrays, targets: Mapping[str, Target]) -> Preview:
    """Preview the tensors that have as many rows as the largest tensor. Those shaped like images are drawn."""
    rows = max(arrays.values(), key=np.size).shape[:1] if arrays else ()
    if not rows:
        return Preview({})
    aligned = {name: arrays[name] for name in (*targets, *arrays) if arrays[name].shape[:1] == rows}
    images = next((name for name, one in aligned.items() if _are_images(one)), None)
    flat = {name: one.reshape(*rows, -1) for name, one in aligned.items() if name != images}
    profiles = chain.from_iterable(_profile_tensor(name, one, targets.get(name)) for name, one in flat.items())
    columns, count = tuple(islice(profiles, MAX_COLUMNS)), sum(one.shape[1] for one in flat.values())
    if images is None:
        return Preview({"Rows": f"{rows[0]:,}", "Columns": f"{count:,}"}, columns, count - len(columns))
    channels, *size = aligned[images].shape[1:]
    figures = {
        "Images": f"{rows[0]:,}",
        "Pixels": format_shape(size),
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


def format_shape(shape: Any) -> str:
    return " × ".join(f"{size:,}" for size in shape) or "scalar"
