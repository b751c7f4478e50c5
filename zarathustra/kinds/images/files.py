"""Loads images as a viewer shows them: rotated by their EXIF orientation, scaled to 8 bits, and on a background."""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import compress
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.class_folders import describe_skipped, find_classes, list_empty_classes, list_files, name_rows
from zarathustra.datasets.tables.table import Table, import_optional, refuse, sample_row_mask
from zarathustra.formats.work import HEADER_BYTES

MAX_IMAGES: Final = 20_000  # at least as many as a data set holds in colour
MAX_SIDE: Final = 32  # pixels, for the small fixed network
# Multiples of a vision transformer's patch size. At the smallest, a test set still holds over 5,000 images.
PHOTO_SIDES: Final = (128, 112, 96, 80, 64)
MAX_PHOTOS: Final = 100_000
MAX_PHOTO_BYTES: Final = 768 * 2**20  # of all pixels; as JPEG files, they then fit into one artefact
LARGE_SIDE: Final = 256  # photos above this size lose much of their detail
TOO_LARGE: Final = (
    "If the task needs finer detail, publish the photos as they are with `predictions=True` (--predictions)"
)
IMAGE_ENDINGS: Final = frozenset(
    {".png", ".jpg", ".jpeg", ".jfif", ".gif", ".bmp", ".webp", ".avif", ".tif", ".tiff", ".pgm", ".ppm", ".pbm"}
)
ORIENTATION: Final = 0x112  # the EXIF tag; values from 5 to 8 swap width and height

Pixels = NDArray[np.uint8]


@dataclass(frozen=True)
class PhotoSize:
    """The size of a competition's images: `side` pixels square, or else the largest at which the test set fits."""

    holdout: float
    side: int | None = None

    def choose(self, count: int, median: tuple[float, float]) -> tuple[int, int]:
        """Return the width and height for `count` images of this median size. Only `side` can enlarge them."""
        if self.side is not None:
            return self.side, self.side
        room = (MAX_DATA_BYTES - HEADER_BYTES) // max(1, round(self.holdout * count))
        side = next((one for one in PHOTO_SIDES if 3 * one * one + 8 <= room), PHOTO_SIDES[-1])  # 8: for the label
        return min(side, round(median[0])), min(side, round(median[1]))


def load_image_table(folder: Path, photos: PhotoSize | None = None) -> Table:
    """Read a folder with a subfolder for each class, as the columns "image" and "class".

    The common size and the colour mode are chosen from all images. Without `photos`, the images are shrunk to MAX_SIDE.
    The table's notes list the files that were left out.
    """
    files = list_files(folder)
    classes, notes = find_classes(folder, [path for path in files if path.suffix.lower() in IMAGE_ENDINGS])
    if others := [path for path in files if path.suffix.lower() not in IMAGE_ENDINGS]:
        notes["not images"] = describe_skipped(folder, others)
    paths = list(classes)
    size = _choose_size(paths, photos, notes)
    most = MAX_IMAGES if photos is None else min(MAX_PHOTOS, MAX_PHOTO_BYTES // (3 * size[0] * size[1]))
    if len(paths) > most:
        notes["sampled"] = f"{most} of {len(paths)} images, at random"
        paths = list(compress(paths, sample_row_mask(len(paths), most)))
    images = _read_all(folder, paths, size, notes)
    names = [classes[path] for path in images]
    if empty := {*classes.values(), *list_empty_classes(others, classes)} - set(names):
        notes["classes without images"] = ", ".join(sorted(empty))
    paths = list(images)
    pixels = np.stack([images.pop(path) for path in paths])
    if np.ptp(pixels) <= 1:
        raise refuse("all images are blank: if they have 16 bits, stretch their values to the full range", path=folder)
    if pixels.max() < 32:
        notes["dark"] = "all images are nearly black: if they have 16 bits, stretch their values to the full range"
    is_grey = all((image == image[..., :1]).all() for image in pixels)
    notes["images"] = f"{pixels.shape[2]} × {pixels.shape[1]} pixels, {'grey' if is_grey else 'in colour'}"
    columns = {"image": pixels[..., 0] if is_grey else pixels, "class": np.array(names, object)}
    return name_rows(Table(columns, "class", notes), folder, paths)


def load_images(source: Path | Sequence[Path], size: tuple[int, int], mode: str) -> tuple[Pixels, list[str]]:
    """Read a file, a list of files or all images below a folder for prediction, and return them with their names.

    `size` is width and height; `mode` is "L" or "RGB". Raises Invalid(BAD_DATA) if an image cannot be read.
    """
    if isinstance(source, Path) and source.is_dir():
        paths = [path for path in list_files(source) if path.suffix.lower() in IMAGE_ENDINGS]
        names = [path.relative_to(source).as_posix() for path in paths]
    else:
        paths = [source] if isinstance(source, Path) else list(source)
        names = [source.name] if isinstance(source, Path) else [str(path) for path in paths]
    if not paths:
        raise refuse("found no images", endings=" ".join(sorted(IMAGE_ENDINGS)))
    return np.stack([_read_image(path, size, mode, Counter()) for path in paths]), names


def _choose_size(paths: Sequence[Path], photos: PhotoSize | None, notes: dict[str, str]) -> tuple[int, int]:
    """Return the common width and height, from the median size of a sample of the images."""
    sizes = []
    for path in compress(paths, sample_row_mask(len(paths), MAX_IMAGES)):
        with suppress(_UnreadableError), _open(path) as image:
            sizes.append(image.size[::-1] if _has_swapped_dimensions(image) else image.size)
    width, height = np.median(sizes or [(1, 1)], axis=0).tolist()
    if len(set(sizes)) > 1:
        notes["sizes"] = f"{len(set(sizes))} different ones, all stretched to {'one' if photos else 'the median'} shape"
    if photos is None:
        scale = min(1, MAX_SIDE / max(width, height))
        return max(1, round(width * scale)), max(1, round(height * scale))
    if max(width, height) > LARGE_SIDE:
        notes["shrunk"] = f"from about {width:.0f} × {height:.0f} pixels. {TOO_LARGE}"
    return photos.choose(len(paths), (width, height))


def _read_all(folder: Path, paths: Sequence[Path], size: tuple[int, int], notes: dict[str, str]) -> dict[Path, Pixels]:
    """Read the images in RGB at this size. Damaged files are left out, with a note."""
    images, errors, changes = {}, [], Counter[str]()
    for path in paths:
        try:
            images[path] = _read_image(path, size, "RGB", changes)
        except _UnreadableError as error:
            errors.append(error)
    if 2 * len(errors) >= len(paths):
        raise errors[0]
    if errors:
        notes["unreadable"] = describe_skipped(folder, [path for path in paths if path not in images])
    if changes:
        notes["converted"] = ", ".join(f"{count} {change}" for change, count in changes.items())
    return images


class _UnreadableError(Invalid):
    """An image file that Pillow cannot decode."""


@contextmanager
def _open(path: Path) -> Iterator[Any]:
    pillow = import_optional("PIL.Image", "images")
    try:
        with pillow.open(path) as image:
            yield image
    except Invalid:
        raise
    except Exception as error:  # Pillow's decoders raise many types for damaged files
        raise _UnreadableError(Reason.BAD_DATA, "cannot read the image", path=path, cause=error) from error


def _has_swapped_dimensions(image: Any) -> bool:
    """Return whether an image's EXIF orientation swaps its width and height. Pillow has already done so for a TIFF."""
    return image.format != "TIFF" and image.getexif().get(ORIENTATION) in (5, 6, 7, 8)


def _read_image(path: Path, size: tuple[int, int], mode: str, changes: Counter[str]) -> Pixels:
    pillow, operations = import_optional("PIL.Image", "images"), import_optional("PIL.ImageOps", "images")
    with _open(path) as image:
        if getattr(image, "is_animated", False) and image.format != "MPO":  # MPO: a photo with its preview
            changes["with several frames, of which the first is used"] += 1
        image.draft(None, (8 * max(size),) * 2)  # a large JPEG decodes much faster at a smaller scale
        upright = operations.exif_transpose(image)
        if upright.mode[0] in "IF":
            upright = pillow.fromarray(_scale_to_bytes(path, np.asarray(upright), image.format, changes))
        if upright.has_transparency_data:
            upright = _composite(pillow, upright.convert("RGBA"), changes)
        return np.asarray(upright.convert("RGB").resize(size, pillow.Resampling.BOX).convert(mode), np.uint8)


def _scale_to_bytes(path: Path, values: NDArray[Any], file_format: str, changes: Counter[str]) -> Pixels:
    """Scale pixels to 8 bits. For floats and 32-bit integers, the smallest usual range that fits is assumed."""
    is_16_bit = values.itemsize == 2 or file_format in ("PNG", "PPM")  # Pillow may widen these to 32 bits
    ranges = (1, 255, 65_535) if values.dtype.kind == "f" else (65_535,) if is_16_bit else (255, 65_535)
    white = next((one for one in ranges if 0 <= values.min() <= values.max() <= one), None)
    if white is None:
        found = f"{values.min():g} to {values.max():g}"
        raise refuse(f"the image's values ({found}) have no usual range: save it with 8 or 16 bits", path=path)
    changes[f"with values from 0 to {white}, scaled to 8 bits"] += 1
    return np.asarray(np.rint(values * (255 / white)), np.uint8)


def _composite(pillow: Any, image: Any, changes: Counter[str]) -> Any:
    """Put an RGBA image on white, or on black if it is a white drawing that would vanish."""
    if image.getextrema()[3][0] == 255:
        return image
    shown = pillow.alpha_composite(pillow.new("RGBA", image.size, "white"), image)
    if image.getextrema()[3][1] and all(low == 255 for low, _ in shown.getextrema()):
        changes["white on transparent, put on black"] += 1
        return pillow.alpha_composite(pillow.new("RGBA", image.size, "black"), image)
    changes["transparent, put on white"] += 1
    return shown
