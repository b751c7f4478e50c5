"""Fits the preprocessing of images: their shape, and the range of their pixels."""

from typing import Final

import numpy as np

from zarathustra.datasets.tables.table import refuse
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import Columns, ImagePreprocessing, Target

CHANNELS: Final = (1, 3, 4)  # supported numbers of image channels
SMALL_RANGE: Final = 16  # bytes up to this are counts or masks, not 8-bit pixels


def fit_images(inputs: Columns, target: Target, *, is_raw: bool) -> ImagePreprocessing:
    name = next(name for name, values in inputs.items() if values.ndim > 2)
    if others := [other for other in inputs if other != name]:
        raise refuse(
            f"{name!r} holds images, which cannot be combined with other inputs: leave those out with `drop` (--drop)",
            others=others,
        )
    values = inputs[name]
    if values.ndim > 4 or values.dtype.kind not in "fiub" or not np.isfinite([values.min(), values.max()]).all():
        raise refuse("images must be finite numbers, rows × height × width with optional channels", shape=values.shape)
    first, second, third = values.shape[1:] if values.ndim == 4 else (1, *values.shape[1:])
    channels_last = first not in CHANNELS and third in CHANNELS
    shape = (third, first, second) if channels_last else (first, second, third)
    low, high = float(values.min()), float(values.max())
    if values.dtype == np.uint8 and high > SMALL_RANGE:
        # New images may be darker or brighter than any training image.
        return ImagePreprocessing(clean_text(name), shape, 0.0, 255.0, channels_last, target, is_raw)
    return ImagePreprocessing(clean_text(name), shape, low, high if high > low else low + 1, channels_last, target)
