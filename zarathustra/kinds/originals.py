"""Attaches a competition's public rows in their original form, such as image files, for contributors."""

from dataclasses import replace
from typing import Final

import numpy as np

from zarathustra.datasets.features import take_rows
from zarathustra.datasets.tables.table import refuse
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.preprocessing import (
    Columns,
    Media,
    encode_target,
    list_attachments,
    match_categories,
)
from zarathustra.kinds.registry import get_kind
from zarathustra.store.unixfs import compute_cid

MAX_BYTES: Final = STANDARD_MODEL_BYTES  # every upload service takes a file of this size


def attach_originals(fitted: Media, columns: Columns, target: str) -> tuple[Media, dict[str, bytes]]:
    """Pack the public rows. Return the preprocessing that names the file, and the file by name.

    Nothing is packed unless `has_originals` holds. Raises Invalid(BAD_DATA) if the file would be too large.
    """
    if not (kind := get_kind(fitted)).has_originals:
        return fitted, {}
    if fitted.target.classes and not (is_known := match_categories(fitted.target.classes, columns[target]) >= 0).all():
        columns = take_rows(columns, np.flatnonzero(is_known))
    content = kind.pack(columns, encode_target(fitted, columns[target]), MAX_BYTES)
    if len(content) > MAX_BYTES:
        why = f"the public rows take {len(content) >> 20} MiB, and the limit is {MAX_BYTES >> 20}"
        raise refuse(f"{why}: use fewer rows, or link to the data with `predictions=True` (--predictions)")
    fitted = replace(fitted, rows=compute_cid(content))
    return fitted, dict.fromkeys(list_attachments(fitted), content)
