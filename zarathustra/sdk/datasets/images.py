"""Loads images as a viewer shows them: rotated by their EXIF orientation, scaled to 8 bits, and on a background."""

import os
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import compress
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.datasets.tables.table import Table, clean_text, import_optional, refuse, sample_row_mask

MAX_IMAGES: Final = 20_000  # at least as many as a data set holds in colour
MAX_SIDE: Final = 32  # pixels
IMAGE_ENDINGS: Final = frozenset(
    {".png", ".jpg", ".jpeg", ".jfif", ".gif", ".bmp", ".webp", ".avif", ".tif", ".tiff", ".pgm", ".ppm", ".pbm"}
)
ORIENTATION: Final = 0x112  # the EXIF tag; values from 5 to 8 swap width and height
_SPLIT: Final = re.compile(
    r"(?i)(\w+[-_ ])?(train(ing)?|test(ing)?|val(id|idation)?|dev|eval)([-_ ]?(set|data|images))?"
)
_SYSTEM_FILE: Final = re.compile(r"(?i)\..*|__MACOSX|thumbs\.db|desktop\.ini")

Pixels = NDArray[np.uint8]


def load_image_table(folder: Path) -> Table:
    """Read a folder with a subfolder for each class, as the columns "image" and "class".

    The common size and the colour mode are chosen from all images. The table's notes list the files that were left out.
    """
    files = _list_files(folder)
    classes, notes = _find_classes(folder, [path for path in files if path.suffix.lower() in IMAGE_ENDINGS])
    if others := [path for path in files if path.suffix.lower() not in IMAGE_ENDINGS]:
        notes["not images"] = _describe_skipped(folder, others)
    paths = list(classes)
    if len(paths) > MAX_IMAGES:
        notes["sampled"] = f"{MAX_IMAGES} of {len(paths)} images, at random"
        paths = list(compress(paths, sample_row_mask(len(paths), MAX_IMAGES)))
    images = _read_all(folder, paths, notes)
    names = [classes[path] for path in images]
    if empty := {*classes.values(), *_list_classes_without_images(others, classes)} - set(names):
        notes["classes without images"] = ", ".join(sorted(empty))
    pixels = np.stack(list(images.values()))
    if np.ptp(pixels) <= 1:
        raise refuse("all images are blank: if they have 16 bits, stretch their values to the full range", path=folder)
    if pixels.max() < 32:
        notes["dark"] = "all images are nearly black: if they have 16 bits, stretch their values to the full range"
    is_grey = bool((pixels == pixels[..., :1]).all())
    notes["images"] = f"{pixels.shape[2]} × {pixels.shape[1]} pixels, {'grey' if is_grey else 'in colour'}"
    return Table({"image": pixels[..., 0] if is_grey else pixels, "class": np.array(names, object)}, "class", notes)


def load_images(source: Path | Sequence[Path], size: tuple[int, int], mode: str) -> tuple[Pixels, list[str]]:
    """Read a file, a list of files or all images below a folder for prediction, and return them with their names.

    `size` is width and height; `mode` is "L" or "RGB". Raises Invalid(BAD_DATA) if an image cannot be read.
    """
    if isinstance(source, Path) and source.is_dir():
        paths = [path for path in _list_files(source) if path.suffix.lower() in IMAGE_ENDINGS]
        names = [path.relative_to(source).as_posix() for path in paths]
    else:
        paths = [source] if isinstance(source, Path) else list(source)
        names = [source.name] if isinstance(source, Path) else [str(path) for path in paths]
    if not paths:
        raise refuse("found no images", endings=" ".join(sorted(IMAGE_ENDINGS)))
    return np.stack([_read_image(path, size, mode, Counter()) for path in paths]), names


def _list_files(folder: Path) -> list[Path]:
    """Return the files below a folder, following links, without those that operating systems add."""
    files: list[Path] = []
    for name, folders, names in os.walk(folder, followlinks=True):
        parent = Path(name)
        above = {one.resolve() for one in (parent, *parent.parents)}  # a link to one of these would be a loop
        folders[:] = [
            one for one in folders if not _SYSTEM_FILE.fullmatch(one) and (parent / one).resolve() not in above
        ]
        files += [parent / one for one in names if not _SYSTEM_FILE.fullmatch(one)]
    return sorted(files)


def _find_classes(folder: Path, paths: Sequence[Path]) -> tuple[dict[Path, str], dict[str, str]]:
    """Return each image's class: its first folder name, after skipping wrapper and split folders such as `train`."""
    folders = {path: path.parent.relative_to(folder).parts for path in paths}
    notes = {}
    while True:
        top = {parts[0] for parts in folders.values() if parts}
        splits = {name for name in top if _SPLIT.fullmatch(name)}
        nested = {parts[0] for parts in folders.values() if len(parts) > 1}
        if not (nested and len(top) == 1) and not (splits and nested <= splits and (nested or top == splits)):
            break
        if len(nested) > 1:
            _require_common_classes(folder, [parts for parts in folders.values() if len(parts) > 1])
        if len(top) > 1:
            notes["merged"] = f"the folders {', '.join(sorted(top))} are read as one data set"
        folders = {path: parts[1:] for path, parts in folders.items()}
    classes = {path: _clean_class_name(parts[0]) for path, parts in folders.items() if parts}
    if not classes:
        why = "the folder needs a subfolder of images for each class, such as train/cat/1.png; or name a table's file"
        raise refuse(why, path=folder)
    if splits and nested & splits:
        raise refuse(f"{min(splits)!r} looks like a split, but stands beside other folders: name it alone", path=folder)
    if unlabelled := [path for path in paths if path not in classes]:
        notes["without class"] = _describe_skipped(folder, unlabelled)
    if deeper := sorted({classes[path] for path, parts in folders.items() if len(parts) > 1}):
        notes["subfolders"] = f"images in deeper folders count for their class: {', '.join(deeper[:10])}"
    return classes, notes


def _require_common_classes(folder: Path, folders: Sequence[tuple[str, ...]]) -> None:
    """Reject train and test folders that have no class in common, such as `test/unknown` and `train/cat`."""
    splits = {split: {parts[1] for parts in folders if parts[0] == split} for split in {parts[0] for parts in folders}}
    if not set.intersection(*splits.values()):
        raise refuse(f"the folders {', '.join(sorted(splits))} have no class in common: name one of them", path=folder)


def _clean_class_name(name: str) -> str:
    return clean_text(os.fsencode(name).decode(errors="replace"))


def _list_classes_without_images(others: Sequence[Path], classes: Mapping[Path, str]) -> set[str]:
    """Return the names of class folders that contain files, but no images."""
    used = {path.parent for path in classes}
    parents = {folder.parent for folder in used}
    return {_clean_class_name(path.parent.name) for path in others if path.parent.parent in parents} - set(
        classes.values()
    )


def _describe_skipped(folder: Path, paths: Sequence[Path]) -> str:
    shown = ", ".join(_clean_class_name(path.relative_to(folder).as_posix()) for path in paths[:3])
    return f"{len(paths)} files left out: {shown}{', …' if len(paths) > 3 else ''}"


def _read_all(folder: Path, paths: Sequence[Path], notes: dict[str, str]) -> dict[Path, Pixels]:
    """Read the images in RGB at their median size, or smaller. Damaged files are left out, with a note."""
    sizes, errors = {}, []
    for path in paths:
        try:
            with _open(path) as image:
                sizes[path] = image.size[::-1] if _has_swapped_dimensions(image) else image.size
        except _UnreadableError as error:
            errors.append(error)
    median = np.median(list(sizes.values()) or [(1, 1)], axis=0)
    width, height = (max(1, round(side * min(1, MAX_SIDE / median.max()))) for side in median)
    images, changes = {}, Counter[str]()
    for path in sizes:
        try:
            images[path] = _read_image(path, (width, height), "RGB", changes)
        except _UnreadableError as error:
            errors.append(error)
    if 2 * len(errors) >= len(paths):
        raise errors[0]
    if errors:
        notes["unreadable"] = _describe_skipped(folder, [path for path in paths if path not in images])
    if len(set(sizes.values())) > 1:
        notes["sizes"] = f"{len(set(sizes.values()))} different ones, all stretched to the median shape"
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
