"""The methods and functions of pandas and numpy that can be traced. Importing a module registers its handlers."""

from zarathustra.converters.tracing.api import (
    cells,
    elementwise,
    estimators,
    expressions,
    indexing,
    lookups,
    loops,
    reductions,
    scalars,
    shapes,
    strings,
    times,
)

__all__ = [
    "cells",
    "elementwise",
    "estimators",
    "expressions",
    "indexing",
    "lookups",
    "loops",
    "reductions",
    "scalars",
    "shapes",
    "strings",
    "times",
]
