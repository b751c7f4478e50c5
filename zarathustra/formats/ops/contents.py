"""Validation of the tensors that describe structure rather than weights: trees, indices and lookup keys."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.ops.costs import Arguments, Shape, get_integer
from zarathustra.formats.ops.trees import read_forest

MIN_KEY: Final = 2.0**-40  # the engine flushes smaller values to zero


def validate_tensors(
    op: str, arguments: Arguments, shapes: Sequence[Shape], tensors: Mapping[str, NDArray[Any]]
) -> None:
    """Raise Invalid(BAD_GRAPH) if a node's tensors contradict its arguments or the shapes of its inputs.

    The tensors must already have the right shapes and dtypes, and finite values.
    """
    if op == "Trees":
        read_forest(arguments, tensors)
    elif op == "Gather":
        index, size = tensors["index"], shapes[0][get_integer(arguments, "dim") - 1]
        if index.min() < 0 or index.max() >= size:
            raise Invalid(Reason.BAD_GRAPH, "Gather: an index is out of range", size=size)
    elif op == "Lookup":
        keys = tensors["key"]
        if (keys[1:] <= keys[:-1]).any() or keys[np.abs(keys) < MIN_KEY].view(np.uint32).any():
            raise Invalid(Reason.BAD_GRAPH, "Lookup: keys must increase strictly, and be +0 or at least 2⁻⁴⁰ in size")
