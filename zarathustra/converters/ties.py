"""Finds the rows on which a model ranks two nearly equal scores, as a router does when it hesitates between experts.

Rounding decides such a tie, so the converted model may choose differently from the original without being wrong.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import fill_nan
from zarathustra.converters.graph.builder import Array, Node, Value, sort_nodes
from zarathustra.converters.graph.running import Runner
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

NEAR_TIE: Final = 1e-5  # of the largest magnitude among the scores
MASKED: Final = 1e9  # models use such a magnitude, or infinity, to rule a choice out


@dataclass(frozen=True, eq=False)
class Ranking(Node):
    """A node whose output is rows of `width` scores, of which the model picks the `count` largest."""

    width: int = 1
    count: int = 1


def mark_ranking(scores: Value, count: int, *, nan: float = MAX_FLOAT32) -> Value:
    """Record that the largest `count` scores along the last axis are picked, and replace NaN by the score `nan`."""
    node = fill_nan(scores, nan).node
    return Value(Ranking(**vars(node), width=scores.shape[-1], count=count), scores.shape)


def find_near_ties(outputs: Sequence[Value], inputs: Mapping[str, Array], *, precision: float) -> Array:
    """Return whether each row has a near tie. `precision` is the original model's relative rounding error."""
    runner, rows = Runner(inputs), len(next(iter(inputs.values())))
    has_tie = np.zeros(rows, bool)
    for node in sort_nodes([output.node for output in outputs]):
        if isinstance(node, Ranking):
            scores = runner.run(Value(node, node.shape)).reshape(rows, -1, node.width).astype(np.float64)
            scores[np.abs(scores) >= MASKED] = np.nan
            gaps = np.diff(np.sort(-scores)[..., : node.count + 1])
            size = np.nan_to_num(np.abs(scores)).max(axis=-1, keepdims=True)
            has_tie |= (gaps <= max(NEAR_TIE, 10 * precision) * size).any(axis=(1, 2))
    return has_tie
