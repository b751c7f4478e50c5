"""Detects models that the legacy `exact` engine scores incorrectly.

That engine rounds each group of values to a precision set by the group's largest value. In attention and convolutions
the group is a whole sequence, so a later token affects earlier results. In a Linear it is a row, so small columns are
lost.
"""

from contextlib import suppress
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture, Node, parse_architecture
from zarathustra.formats.engines import get_engine_or_cpu
from zarathustra.formats.evaluators.evaluator import parse_evaluator  # noqa: TID251
from zarathustra.formats.ops.costs import get_integer

MAX_COLUMN_RATIO: Final = 2**16  # beyond it, fewer than 7 bits of the smaller column are left
LEAK: Final = "lets a causal model see later tokens through its rounding, so a worse model can win"


def find_leak(architecture: Architecture, evaluator: bytes) -> Node | None:
    """Return a layer in which a causal model could see later sequence positions, or None if there is no such layer.

    Only the legacy `exact` engines have this leak, because their rounding depends on the whole sequence.
    """
    if not architecture.engine_spec.successor:
        return None
    is_language_model = False
    with suppress(Invalid):  # a Python evaluator declares no metric
        is_language_model = parse_evaluator(evaluator, architecture.engine).goals[0].definition.is_language_model
    for node in architecture.nodes:
        is_convolution = node.op.startswith("Conv")
        if node.arguments.get("causal") or (is_convolution and (is_language_model or _is_causal(node, architecture))):
            return node
    return None


def _is_causal(convolution: Node, architecture: Architecture) -> bool:
    """Return whether a convolution is causal: it is padded, and a later Slice node cuts off its last positions."""
    shapes, reached = {node.id: node.cost.shape for node in architecture.nodes}, {convolution.id}
    padding = get_integer(convolution.arguments, "padding")
    for node in architecture.nodes:
        if reached.intersection(node.sources):
            reached.add(node.id)
            if node.op == "Slice" and node.arguments["start"] == 0:
                size = shapes[node.sources[0]][get_integer(node.arguments, "dim") - 1]
                if size in convolution.cost.shape[1:] and 0 < size - get_integer(node.arguments, "stop") <= 2 * padding:
                    return True
    return False


def validate_no_leak(architecture: Architecture, evaluator: bytes) -> None:
    """Raise Invalid(BAD_ARGUMENT) if a new project's engine would leak future tokens to a causal model."""
    if node := find_leak(architecture, evaluator):
        fix = f'set "engine": "{architecture.engine_spec.successor}" in architecture.json, on a network that lists it'
        raise Invalid(Reason.BAD_ARGUMENT, f"the engine {architecture.engine} {LEAK}: {fix}", node=node.id)


def describe_leak(architecture: bytes, evaluator: bytes) -> str:
    """Return a warning if a published project's engine leaks future tokens to its model, or else an empty string."""
    with suppress(Invalid):
        if find_leak(parsed := parse_architecture(architecture), evaluator):
            return (
                f"This project's engine, {parsed.engine}, {LEAK}. Its owner should close it, and publish it again with "
                f"the engine {parsed.engine_spec.successor}."
            )
    return ""


def describe_small_columns(engine: str, rows: NDArray[Any]) -> str:
    """Return a warning if the inference engine's rounding would erase table columns with very small values.

    The legacy `exact` engines round each row relative to its largest value. Returns an empty string if no column is at
    risk.
    """
    if not (successor := get_engine_or_cpu(engine).successor) or rows.ndim != 2:
        return ""
    sizes = np.abs(rows.astype(np.float32, copy=False)).max(axis=0)
    smallest, largest = sizes.min(where=sizes > 0, initial=np.inf), sizes.max()
    if smallest >= largest / MAX_COLUMN_RATIO:
        return ""
    return (
        f"The engine {engine} loses small columns beside large ones, and these reach {smallest:.3g} and {largest:.3g}, "
        f"so it will score models wrongly. Standardize the columns, or use the engine {successor}."
    )
