"""The released groups of engine names. Deprecated: use `formats.engines.ENGINE_SPECS`."""

from typing import Final

from zarathustra.formats.engines import ENGINES, list_known_engines

_ALL: Final = list_known_engines(ENGINES)
EXACT_ENGINES: Final = frozenset(engine.name for engine in _ALL if engine.is_bit_exact)
FLOAT32_ENGINES: Final = frozenset(engine.name for engine in _ALL if not engine.is_legacy)
LARGE_ENGINES: Final = frozenset(engine.name for engine in _ALL if engine.is_large)
PRICES: Final = {engine.name: engine.price for engine in _ALL}
SUCCESSORS: Final = {engine.name: engine.successor for engine in _ALL if engine.successor}
