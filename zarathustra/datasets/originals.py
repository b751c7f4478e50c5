"""The public rows of a competition as contributors want them: sentences as a Parquet table, and images as files."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from io import BytesIO
from typing import Any, Final

import numpy as np
import pyarrow as pa
from pyarrow import parquet

from zarathustra.datasets.features import take_rows
from zarathustra.datasets.sources import load_rows
from zarathustra.datasets.tables.table import import_optional, refuse
from zarathustra.formats.archives import build_archive, iter_members
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    ImagePreprocessing,
    Media,
    SentencePreprocessing,
    apply_preprocessing,
    encode_target,
    list_attachments,
    match_categories,
)
from zarathustra.formats.preprocessing.sentences import parse_tokenizer
from zarathustra.store.unixfs import compute_cid

MAX_BYTES: Final = STANDARD_MODEL_BYTES  # every upload service takes a file of this size
# The first encoding with which the images fit is used. PNG keeps exactly the pixels that a model is scored on.
ENCODINGS: Final[Sequence[tuple[str, Mapping[str, Any]]]] = (
    ("png", {"format": "PNG", "compress_level": 3}),
    *(("jpg", {"format": "JPEG", "quality": quality, "subsampling": 0}) for quality in (95, 80, 40)),
)
PROBE_IMAGES: Final = 200
MEMBER_BYTES: Final = 300  # for a file's headers and its name, which a zip archive stores twice
FILL: Final = 0.9  # of the size limit, because the probe only estimates the size


def attach_originals(fitted: Media, columns: Columns, target: str) -> tuple[Media, dict[str, bytes]]:
    """Pack the public rows of sentences or photos. Return the preprocessing that names the file, and the file by name.

    Nothing is packed unless `has_originals` holds. Raises Invalid(BAD_DATA) if the file would be too large.
    """
    if not has_originals(fitted):
        return fitted, {}
    if fitted.target.classes and not (is_known := match_categories(fitted.target.classes, columns[target]) >= 0).all():
        columns = take_rows(columns, np.flatnonzero(is_known))
    targets = encode_target(fitted, columns[target])
    if isinstance(fitted, SentencePreprocessing):
        content = _write_sentences(fitted, columns[fitted.name], targets)
    else:
        content = _write_images(fitted, apply_preprocessing(fitted, columns), targets)
    if len(content) > MAX_BYTES:
        why = f"the public rows take {len(content) >> 20} MiB, and the limit is {MAX_BYTES >> 20}"
        raise refuse(f"{why}: use fewer rows, or link to the data with --predictions")
    fitted = replace(fitted, rows=compute_cid(content))
    return fitted, dict.fromkeys(list_attachments(fitted), content)


def has_originals(fitted: Media) -> bool:
    """Return whether rows can be published as files. Arrays with other pixels or channels cannot."""
    return isinstance(fitted, SentencePreprocessing) or (fitted.is_raw and fitted.shape[0] in (1, 3))


def read_originals(fitted: Media, content: bytes) -> Columns:
    """Return the columns that `attach_originals` has packed. Raises Invalid(BAD_DATA) for another file."""
    target = fitted.target
    if isinstance(fitted, SentencePreprocessing):
        kinds: dict[str, Any] = {fitted.name: "text", target.name: "text" if target.classes else "number"}
        try:
            return load_rows(parquet.read_table(pa.BufferReader(content)), kinds)
        except pa.ArrowException as error:
            raise refuse("the project's table of sentences is damaged") from error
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
    return decode_rows(fitted, pixels.transpose(0, 3, 1, 2), codes)


def decode_rows(fitted: Media, inputs: Array, targets: Array) -> Columns:
    """Turn a data set's tensors back into raw columns. Sentences come back as their tokenizer spells them."""
    if isinstance(fitted, SentencePreprocessing):
        values = np.array(parse_tokenizer(fitted.tokenizer).decode_batch(inputs.tolist()), object)
    else:
        values = (
            inputs[:, 0] if inputs.shape[1] == 1 else inputs.transpose(0, 2, 3, 1) if fitted.channels_last else inputs
        )
    return {fitted.name: values, fitted.target.name: _decode_targets(fitted, targets)}


def _decode_targets(fitted: Media, targets: Array) -> Array:
    return np.array(fitted.target.classes, object)[targets] if fitted.target.classes else targets


def _write_sentences(fitted: SentencePreprocessing, texts: Array, targets: Array) -> bytes:
    labels = pa.DictionaryArray.from_arrays(targets, fitted.target.classes) if fitted.target.classes else targets
    table = pa.table([pa.array(texts, pa.large_string()).fill_null(""), labels], [fitted.name, fitted.target.name])
    file = BytesIO()
    parquet.write_table(table, file, compression="zstd")
    return file.getvalue()


def _write_images(fitted: ImagePreprocessing, pixels: Array, targets: Array) -> bytes:
    """Return a zip archive of `train/<class>/<row>.png`. The files keep neither their old names nor their EXIF data."""
    probe = pixels[:: max(1, len(pixels) // PROBE_IMAGES)]

    def fits(options: Mapping[str, Any]) -> bool:
        size = np.mean([len(file) for file in _encode_images(probe, options)]) + MEMBER_BYTES
        return bool(size * len(pixels) <= FILL * MAX_BYTES)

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
