"""A competition's public images as a zip archive."""

import re
from collections.abc import Iterator, Mapping, Sequence
from io import BytesIO
from typing import Any, Final

import numpy as np

from zarathustra.datasets.tables.table import import_optional, refuse
from zarathustra.formats.archives import build_archive, iter_members
from zarathustra.formats.preprocessing import Array, ImagePreprocessing

# The first encoding with which the images fit is used. PNG keeps exactly the pixels that a model is scored on.
ENCODINGS: Final[Sequence[tuple[str, Mapping[str, Any]]]] = (
    ("png", {"format": "PNG", "compress_level": 3}),
    *(("jpg", {"format": "JPEG", "quality": quality, "subsampling": 0}) for quality in (95, 80, 40)),
)
PROBE_IMAGES: Final = 200
MEMBER_BYTES: Final = 300  # for a file's headers and its name, which a zip archive stores twice
FILL: Final = 0.9  # of the size limit, because the probe only estimates the size


def unpack_images(fitted: ImagePreprocessing, content: bytes) -> tuple[Array, Array]:
    """Return an archive's pixels and class indices, as a data set stores them."""
    pillow, classes = (
        import_optional("PIL.Image", "images"),
        {name: code for code, name in enumerate(_name_folders(fitted))},
    )
    members = sorted(iter_members(content), key=lambda member: member[0].rpartition("/")[2])
    try:
        codes = np.array([classes[name.split("/")[1]] for name, _ in members])
        pixels = np.stack([np.atleast_3d(pillow.open(BytesIO(file), formats=("PNG", "JPEG"))) for _, file in members])
    except (LookupError, OSError, ValueError) as error:
        raise refuse("the project's archive of images is damaged") from error
    return pixels.transpose(0, 3, 1, 2), codes


def pack_images(fitted: ImagePreprocessing, pixels: Array, targets: Array, max_bytes: int) -> bytes:
    """Return a zip archive of `train/<class>/<row>.png`. The files keep neither their old names nor their EXIF data."""
    probe = pixels[:: max(1, len(pixels) // PROBE_IMAGES)]

    def fits(options: Mapping[str, Any]) -> bool:
        size = np.mean([len(file) for file in _encode_images(probe, options)]) + MEMBER_BYTES
        return bool(size * len(pixels) <= FILL * max_bytes)

    ending, options = next((one for one in ENCODINGS if fits(one[1])), ENCODINGS[-1])
    folders = _name_folders(fitted)
    names = (f"train/{folders[code]}/{row:06}.{ending}" for row, code in enumerate(targets))
    return build_archive(zip(names, _encode_images(pixels, options), strict=True))


def _encode_images(pixels: Array, options: Mapping[str, Any]) -> Iterator[bytes]:
    pillow = import_optional("PIL.Image", "images")
    for image in pixels:
        file = BytesIO()
        pillow.fromarray(image[0] if len(image) == 1 else image.transpose(1, 2, 0)).save(file, **options)
        yield file.getvalue()


def _name_folders(fitted: ImagePreprocessing) -> list[str]:
    """Return a folder name for each class. They sort in the order of the classes, as `ImageFolder` numbers them."""
    names = [re.sub(r"[^\w+-]+", "_", name)[:60] or "_" for name in fitted.target.classes]
    if names == sorted(names) and len({name.casefold() for name in names}) == len(names):
        return names
    return [f"{code:0{len(str(len(names)))}}_{name}" for code, name in enumerate(names)]
