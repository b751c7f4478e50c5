"""Views in the base of an `architecture/5`, with which a node reads a fixed tensor instead of storing a copy.

A view is an entry of the file's metadata, such as `"n3.weight": "transposed fixed:attention.weight"`.
"""

from collections.abc import Mapping
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.module_state import FIXED_PREFIX
from zarathustra.formats.ops.costs import Shape

VIEW_KINDS: Final = ("same", "transposed", "padded")
SAME, TRANSPOSED, PADDED = VIEW_KINDS


def resolve_view(view: str, floats: Mapping[str, NDArray[Any]], shape: Shape) -> NDArray[Any]:
    """Return the tensor that a view describes, in the dtype of its source among the file's `floats`. Raises Invalid."""
    kind, _, name = view.partition(" ")
    if kind not in VIEW_KINDS or not name.startswith(FIXED_PREFIX) or name not in floats:
        raise Invalid(Reason.BAD_HEADER, "a view must name a kind and a fixed tensor of floats", view=ascii(view[:64]))
    if (tensor := apply_view(kind, floats[name], shape)) is None:
        raise Invalid(Reason.BAD_SHAPE, "a view does not have its tensor's shape", view=ascii(view[:64]))
    return tensor


def apply_view(kind: str, source: NDArray[Any], shape: Shape) -> NDArray[Any] | None:
    """Return a view of `source`. If it would not have this shape, return None without allocating anything."""
    if kind == SAME:
        return source.reshape(shape) if source.size == prod(shape) else None
    if source.ndim != 2:
        return None
    rows, columns = source.shape
    if kind == TRANSPOSED:
        return source.T if shape == (columns, rows) else None
    # A Lookup has a last row for unknown keys.
    return np.pad(source, ((0, 1), (0, 0))) if shape == (rows + 1, columns) else None
