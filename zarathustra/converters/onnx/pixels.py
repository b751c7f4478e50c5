"""Puts the scaling that a vision model expects in front of it, for a project whose pixels are bytes.

No file or module says reliably how it was trained. So a model gets what is usual for its library, unless the project's
labels show that it is clearly more accurate with another common scaling.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine
from zarathustra.converters.graph.builder import Array, declare_input, replace_input
from zarathustra.converters.graph.shaping import broadcast
from zarathustra.converters.onnx.conversion import Conversion, Run
from zarathustra.formats.nodes import Input

SCREENING_ROWS, CHOICE_ROWS = 64, 256  # for all scalings, and then for the best one against the usual one
CLEAR_LEAD: Final = 3  # standard deviations, in a sign test on the rows that only one of two scalings gets right


@dataclass(frozen=True)
class Scaling:
    """The input `(pixel / 255 − mean) / std`, with a mean and a standard deviation for each channel or for all."""

    name: str = field(compare=False)
    mean: tuple[float, ...] = (0.0,)
    std: tuple[float, ...] = (1.0,)

    def to_affine(self, channels: int) -> tuple[Array, Array]:
        """Return the scale and the shift of a byte, shaped to broadcast over an image."""
        mean, std = (
            np.reshape(one if len(one) == channels else np.mean(one), (-1, 1, 1)) for one in (self.mean, self.std)
        )
        return 1 / (255 * std), -mean / std


UNIT: Final = Scaling("from 0 to 1")
IMAGENET: Final = Scaling("with ImageNet's normalization", (0.485, 0.456, 0.406), (0.229, 0.224, 0.225))
COMMON: Final = (UNIT, IMAGENET, Scaling("from -1 to 1", (0.5,), (0.5,)), Scaling("from 0 to 255", std=(1 / 255,)))


def find_usual_scaling(model: Any) -> Scaling:
    """Return the normalization of a timm or torchvision model, and pixels from 0 to 1 for any other."""
    config = getattr(model, "pretrained_cfg", None)
    if isinstance(config, dict) and config.get("mean") and config.get("std"):
        return Scaling("with the normalization of its pretrained_cfg", tuple(config["mean"]), tuple(config["std"]))
    is_torchvision = any(base.__module__.startswith("torchvision.models.") for base in type(model).__mro__)
    return IMAGENET if is_torchvision else UNIT


def choose_scaling(
    found: Conversion, usual: Scaling, channels: int, images: Array, targets: Array, notes: list[str]
) -> Scaling:
    """Return the usual scaling, or one that classifies these images clearly better. That one is added to `notes`."""
    rows = np.random.default_rng(0).permutation(len(images))[:CHOICE_ROWS]

    def check(scaling: Scaling, count: int) -> Array:
        return _find_correct_rows(found, channels, images[rows[:count]], targets[rows[:count]].ravel(), scaling)

    best = max(dict.fromkeys((usual, *COMMON)), key=lambda one: check(one, SCREENING_ROWS).sum())
    if best is usual:  # the first of equally good ones
        return usual
    is_right, is_better = check(usual, CHOICE_ROWS), check(best, CHOICE_ROWS)
    wins, losses = (is_better & ~is_right).sum(), (is_right & ~is_better).sum()
    if wins - losses <= CLEAR_LEAD * np.sqrt(wins + losses):
        return usual
    notes.append(
        f"the model gets pixels {best.name}, on which its accuracy is {is_better.mean():.0%}, and not pixels "
        f"{usual.name} ({is_right.mean():.0%}). If it needs yet another scaling, make that its first layer"
    )
    return best


def scale_pixels(found: Conversion, item: Input, scaling: Scaling, channels: int) -> Conversion:
    """Return a conversion that takes the project's bytes. The model takes `channels` channels with this scaling."""
    pixels = affine(broadcast(declare_input(item), (channels, *item.shape[1:])), *scaling.to_affine(channels))
    outputs = [replace_input(output, pixels) for output in found.outputs]
    return replace(found, outputs=outputs, run=partial(_run_scaled, found.run, scaling, channels))


def _run_scaled(run: Run, scaling: Scaling, channels: int, batches: Sequence[Array]) -> list[Array]:
    (images,), (scale, shift) = batches, scaling.to_affine(channels)
    return run([(np.broadcast_to(images, (len(images), channels, *images.shape[2:])) * scale + shift).astype("f4")])


def _find_correct_rows(found: Conversion, channels: int, images: Array, targets: Array, scaling: Scaling) -> Array:
    try:
        outputs = _run_scaled(found.run, scaling, channels, [images])[0].reshape(len(images), -1)
    except Exception:  # noqa: BLE001  the self-check reports a model that fails with the chosen scaling
        return np.zeros(len(images), bool)
    threshold = 0.5 if found.is_probabilities else 0.0
    classes = outputs.argmax(axis=1) if outputs.shape[1] > 1 else outputs[:, 0] > threshold
    return np.asarray(classes == targets)
