"""The methods and functions of pandas and numpy that can be traced. Importing a module registers its handlers."""

from zarathustra.sdk.converters.tracing.api import accessors, cells, elementwise, indexing, lookups, reductions, shapes

__all__ = ["accessors", "cells", "elementwise", "indexing", "lookups", "reductions", "shapes"]
