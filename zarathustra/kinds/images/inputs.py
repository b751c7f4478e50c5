"""Reads images for a fitted preprocessing: from files, a folder or an array."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.class_folders import list_parents
from zarathustra.datasets.sources import Kind, is_image_folder, load_rows
from zarathustra.formats.preprocessing import Columns, ImagePreprocessing
from zarathustra.kinds.images.files import load_images

ARRAY_FILES: Final = (".npz", ".parquet")  # images that are stored as arrays
IMAGE_MODES: Final = {1: "L", 3: "RGB"}  # Pillow's, by the number of channels


def read_images(images: ImagePreprocessing, source: Any) -> tuple[Columns, Sequence[str]]:
    """Return the pixels as the only column, and the names of the files that they were read from."""
    if isinstance(source, np.ndarray):
        return {images.name: source}, ()
    if isinstance(source, list | tuple):
        source = [Path(one) for one in source]
    elif not isinstance(source, Path) or source.suffix.lower() in ARRAY_FILES:
        return load_rows(source, {images.name: "number"}), ()
    channels, height, width = images.shape
    if (images.low, images.high) != (0, 255) or channels not in IMAGE_MODES:
        message = f"the model was trained on arrays from {images.low:g} to {images.high:g}, not on image files"
        raise Invalid(Reason.BAD_DATA, f"{message}: give it an .npz file with the array {images.name!r}")
    pixels, files = load_images(source, (width, height), IMAGE_MODES[channels])
    is_channels_first = pixels.ndim == 4 and not images.channels_last
    return {images.name: pixels.transpose(0, 3, 1, 2) if is_channels_first else pixels}, files


def read_labelled_images(images: ImagePreprocessing, data: Path, target_type: Kind) -> Columns:
    """Read images and their classes from a file of arrays, or from a folder with a subfolder for each class."""
    if not is_image_folder(data):
        return load_rows(data, {images.target.name: target_type, images.name: "number"})
    channels, height, width = images.shape
    pixels, names = load_images(data, (width, height), IMAGE_MODES.get(channels, "RGB"))
    return {images.name: pixels, images.target.name: list_parents(data, names)}
