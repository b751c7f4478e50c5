"""Chooses a new project's engine on a network whose operators may run only the engines of earlier releases."""

from collections.abc import Sequence

from zarathustra.formats.architecture import Architecture
from zarathustra.formats.engines import CPU, EXACT, FLOAT32, EngineSpec, list_known_engines
from zarathustra.legacy.exact_engine.rounding import find_leak


def choose_engine(on_exact: Architecture, engines: Sequence[str]) -> EngineSpec | None:
    """Return the best of a network's engines, given the project's architecture as parsed for the `exact` engine.

    Returns None if the model must keep its own engine, because it is causal and `exact` would score it incorrectly.
    """
    if find_leak(on_exact, b""):
        return None
    preferred = [name for name in (FLOAT32, EXACT) if name in engines]
    return list_known_engines([*preferred, *engines, CPU])[0]
