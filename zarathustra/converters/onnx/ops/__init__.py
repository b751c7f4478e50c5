"""Converters from ONNX ops to the scoring engine's ops. Importing a module registers its converters."""

from zarathustra.converters.onnx.ops import (
    classical,
    elementwise,
    indexing,
    layers,
    movement,
    ranking,
    recurrence,
    reductions,
    trees,
    windows,
)
from zarathustra.converters.onnx.registry import CONVERTERS

__all__ = [
    "CONVERTERS",
    "classical",
    "elementwise",
    "indexing",
    "layers",
    "movement",
    "ranking",
    "recurrence",
    "reductions",
    "trees",
    "windows",
]
