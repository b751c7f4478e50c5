"""Seeded data augmentation, so that memorizing a data set's rows does not reveal the test samples.

    {"change": "shift", "by": 2}        shifts each sample by up to 2 positions per axis, padding with zeros
    {"change": "crop", "by": 4}         random crop; stored samples are 4 positions larger per axis
    {"change": "flip"}                  mirrors half of the samples along their last axis
    {"change": "noise", "std": 0.1}     adds Gaussian noise
    {"change": "mix", "share": 0.3}     blends in up to this fraction of another row, keeping the label

Shifts and crops apply to the height and width of an image (channels × height × width), and to the last axis of anything
with fewer dimensions. Only exactly specified arithmetic is used, so every machine gets the same samples.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.numbers import parse_integer, parse_positive
from zarathustra.formats.evaluators.random_stream import Random
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.strict_json import expect_list, expect_object, validate_keys

MAX_CHANGES = 8  # augmentations per input
MAX_PLACES = 64
MAX_SHARE = 0.5  # beyond this, the other row's label would be the right one

Values = NDArray[np.float64]  # samples × a sample's shape
Places = NDArray[np.int64]
Apply = Callable[[Random, Values], Values]


@dataclass(frozen=True)
class Change:
    """One augmentation step. `margin` is how much larger a sample is before this step, along each spatial axis.

    If `is_paired`, the step takes twice as many rows as samples, and combines row i of n with row i + n / 2.
    """

    apply: Apply
    margin: int = 0
    is_paired: bool = False


def parse_augmentations(value: object) -> tuple[Change, ...]:
    """Parse an input's list of augmentations (`augment`). Raises Invalid(BAD_JSON) or Invalid(BAD_EVALUATOR)."""
    changes = expect_list(value, "augment", low=0, high=MAX_CHANGES)
    return tuple(_parse_change(expect_object(one, "a change")) for one in changes)


def find_spatial_axes(rank: int) -> range:
    """Return the spatial axes that shifts and crops apply to, for samples of this rank. Axis 0 is the batch."""
    return range(rank - 1 if rank >= 3 else rank, rank + 1)


def add_margin(shape: Shape, changes: tuple[Change, ...]) -> Shape:
    """Return the stored shape of a sample, given its shape after augmentation."""
    margin = sum(change.margin for change in changes)
    directions = find_spatial_axes(len(shape))
    return tuple(size + margin if axis in directions else size for axis, size in enumerate(shape, start=1))


def _parse_change(fields: dict[str, object]) -> Change:
    name = fields.get("change")
    if not isinstance(name, str) or name not in _ARGUMENTS:
        raise Invalid(Reason.BAD_EVALUATOR, "unknown change", change=str(name)[:64])
    argument = _ARGUMENTS[name]
    validate_keys(fields, "a change", required=("change", *([argument] if argument else [])))
    match name:
        case "shift":
            places = parse_integer(fields["by"], "by", low=1, high=MAX_PLACES)
            return Change(lambda random, values: _shift(random, values, places))
        case "crop":
            places = parse_integer(fields["by"], "by", low=1, high=MAX_PLACES)
            return Change(lambda random, values: _crop(random, values, places), margin=places)
        case "flip":
            return Change(_flip)
        case "noise":
            std = parse_positive(fields["std"], "std")
            return Change(lambda random, values: values + std * random.standard_normal(values.shape))
    share = parse_positive(fields["share"], "share", high=MAX_SHARE)
    return Change(lambda random, values: _mixup(random, values, share), is_paired=True)


_ARGUMENTS: Mapping[str, str] = {"shift": "by", "crop": "by", "flip": "", "noise": "std", "mix": "share"}


def _shift(random: Random, values: Values, by: int) -> Values:
    for axis in find_spatial_axes(values.ndim - 1):
        size = values.shape[axis]
        places = random.integers(-by, by, (len(values), 1), endpoint=True) + np.arange(size)
        is_inside = _reshape_for_broadcast((places >= 0) & (places < size), values, axis)
        values = np.where(is_inside, _gather_per_sample(values, places.clip(0, size - 1), axis), 0.0)
    return values


def _crop(random: Random, values: Values, by: int) -> Values:
    for axis in find_spatial_axes(values.ndim - 1):
        places = random.integers(0, by, (len(values), 1), endpoint=True) + np.arange(values.shape[axis] - by)
        values = _gather_per_sample(values, places, axis)
    return values


def _flip(random: Random, values: Values) -> Values:
    is_mirrored = random.integers(0, 2, (len(values), 1)) == 1
    return np.where(_reshape_for_broadcast(is_mirrored, values, 1), values[..., ::-1], values)


def _mixup(random: Random, values: Values, share: float) -> Values:
    """Apply mixup augmentation to disjoint pairs of rows, because the confidence bound needs independent samples."""
    others = np.roll(values, len(values) // 2, axis=0)
    shares = _reshape_for_broadcast(share * random.random((len(values), 1)), values, 1)
    mixed: Values = (1 - shares) * values + shares * others
    return mixed


def _gather_per_sample(values: Values, places: Places, axis: int) -> Values:
    """Gather each sample's values at the indices `places` (samples × indices) along an axis."""
    return np.take_along_axis(values, _reshape_for_broadcast(places, values, axis), axis)


def _reshape_for_broadcast(columns: NDArray[Any], values: Values, axis: int) -> NDArray[Any]:
    """Reshape a samples × columns array to broadcast against `values`, with its columns along `axis`."""
    shape = [1] * values.ndim
    shape[0], shape[axis] = columns.shape
    return columns.reshape(shape)
