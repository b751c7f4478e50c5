"""How many of the owner's rows fit into a competition's files, and what to do if there are more."""

from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.datasets.arrays import (
    NO_LIMIT,
    SMALLER_ROWS,
    Arrays,
    SizeLimit,
    count_fitting_rows,
    count_row_bytes,
    count_rows,
)
from zarathustra.datasets.splits import MAX_LEADERBOARD_ROWS
from zarathustra.drafting.options import Options
from zarathustra.files.arrays import DATA
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.preprocessing import Array

HIDDEN_PER_LEADERBOARD_ROW: Final = 3
IMAGE_CHANNELS: Final = (1, 3, 4)
HOST_ROWS: Final = f"Pass `hosted_at` to host the training rows yourself. Or pass fewer rows, or {SMALLER_ROWS}"


@dataclass(frozen=True, kw_only=True)
class _PartLimit(SizeLimit):
    """The limit for rows of the owner's `dataset`. It leaves room for `reserved` training rows in their file."""

    dataset: Any
    reserved: int = 0

    def count_rows(self, sample: Arrays) -> int:
        return max(0, super().count_rows(sample) - self.reserved)

    def explain(self, sample: Arrays) -> str:
        beside = f" beside {self.reserved} training rows" if self.reserved else ""
        return self._add_advice(f"allows {self.count_rows(sample):,}{beside}", sample)

    def _add_advice(self, finding: str, sample: Arrays) -> str:
        advice = _suggest_integer_pixels(sample, self.dataset) or self.advice
        return f"the limit of {self.max_bytes >> 20} MiB {finding}. {advice}"


@dataclass(frozen=True, kw_only=True)
class _TestLimit(_PartLimit):
    """The limit for the test rows, some of which go to a leaderboard with a file of its own."""

    min_leaderboard_rows: int | None  # None if there can be no leaderboard

    def count_rows(self, sample: Arrays) -> int:
        hidden = super().count_rows(sample)
        shown = min(hidden // HIDDEN_PER_LEADERBOARD_ROW, count_leaderboard_capacity(sample), MAX_LEADERBOARD_ROWS)
        has_leaderboard = self.min_leaderboard_rows is not None and shown >= self.min_leaderboard_rows
        return hidden + shown if has_leaderboard else hidden

    def explain(self, sample: Arrays) -> str:
        hidden, total = super().count_rows(sample), self.count_rows(sample)
        shown = f", or {total:,} with the leaderboard's rows" if total > hidden else ""
        return self._add_advice(f"allows {hidden:,}{shown}", sample)


def choose_limit(part: str, dataset: Any, own: ModuleOptions, options: Options) -> SizeLimit:
    """Return the limit for the "training", "validation" or "test" rows, or for "training and validation" together."""
    if part == "test":
        fewest = options.minimums.leaderboard_rows if own.loss is None else None
        return _TestLimit(MAX_TEST_SET_BYTES, dataset=dataset, min_leaderboard_rows=fewest)
    if part == "validation":
        return _PartLimit(dataset=dataset, reserved=BLOCKS)
    if own.hosted_at is None:
        return _PartLimit(advice=HOST_ROWS, dataset=dataset)
    return NO_LIMIT if part == "training" else _PartLimit(dataset=dataset)


def count_leaderboard_capacity(rows: Arrays) -> int:
    """Return how many such rows fit into a leaderboard's files, which store all integers but uint8 in 8 bytes."""
    sizes = (values[0].size * (values.itemsize if values.dtype in (*DATA, bool) else 8) for values in rows.values())
    return count_fitting_rows(sum(sizes))


def exceeds_usual_file(rows: Arrays) -> bool:
    return count_rows(rows) > count_fitting_rows(count_row_bytes(rows), MAX_DATA_BYTES)


def _suggest_integer_pixels(sample: Arrays, dataset: Any) -> str:
    """Return the code that keeps images as uint8, if they are floats, with the numbers of the owner's transform."""
    images = (values for values in sample.values() if _is_float_image(values))
    if (image := next(images, None)) is None:
        return ""
    steps = _list_transform_steps(dataset)
    pixels, removed = "x / 255", "the steps that make floats"
    if normalize := next((step for step in steps if hasattr(step, "mean") and hasattr(step, "std")), None):
        pixels = f"(x / 255 - {_write_channels(normalize.mean)}) / {_write_channels(normalize.std)}"
        removed = "the steps that make floats and normalize them"
    elif image.min() < 0 or image.max() > 1:
        pixels = "(x / 255 - mean) / std"
    return (
        f"As uint8, {image.itemsize} times as many images fit: end each split's transform with `PILToTensor()` instead "
        f"of {removed}, and pass `call=lambda model, x: model({pixels})`"
    )


def _is_float_image(values: Array) -> bool:
    return values.dtype.kind == "f" and values.ndim == 4 and values.shape[1] in IMAGE_CHANNELS


def _list_transform_steps(dataset: Any) -> list[Any]:
    """Return the steps of a torchvision data set's transform, also behind a Subset or a ConcatDataset."""
    while (inner := getattr(dataset, "dataset", None)) is not None and inner is not dataset:
        dataset = inner
    if isinstance(parts := getattr(dataset, "datasets", None), list) and parts:
        return _list_transform_steps(parts[0])
    transform = getattr(dataset, "transform", None)
    steps = getattr(transform, "transforms", [transform])  # a preset of torchvision's weights is a single step
    return [step for step in steps if not callable(getattr(step, "mean", None))] if isinstance(steps, list) else []


def _write_channels(values: Any) -> str:
    numbers = ", ".join(f"{number:.7g}" for number in np.asarray(values, float).ravel())
    return f"torch.tensor([{numbers}]).view(-1, 1, 1)"
