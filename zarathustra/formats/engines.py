"""The table of inference engines that an architecture can choose, with their limits and features."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from zarathustra.formats.ops.prices import (
    EXACT_PRICE,
    FLOAT32_LARGE_PRICE,
    FLOAT32_PRICE,
    LARGE_PRICE,
    PINNED_PRICE,
    ScorePrice,
)

# Append-only: published architectures name them.
ENGINES = ("cpu", "cuda", "exact", "exact-large", "float32", "float32-large")
CPU, CUDA, EXACT, LARGE, FLOAT32, FLOAT32_LARGE = ENGINES


@dataclass(frozen=True)
class EngineSpec:
    """An inference engine's limits and features. The defaults describe `float32`."""

    name: str
    price: ScorePrice
    is_legacy: bool = False  # it runs on code in `zarathustra.legacy`, not on the float32 kernels
    is_bit_exact: bool = True  # on every machine; the others need PyTorch, and lack newer ops and evaluator options
    is_large: bool = False  # the same arithmetic with higher limits; operators opt in
    needs_gpu: bool = False
    has_lazy_logits: bool = True  # it can compute a language model's last layer a few positions at a time
    successor: str = ""  # the engine that takes the same files, and fixes this one's rounding


ENGINE_SPECS: Final[Mapping[str, EngineSpec]] = {
    engine.name: engine
    for engine in (
        EngineSpec(FLOAT32, FLOAT32_PRICE),
        EngineSpec(EXACT, EXACT_PRICE, is_legacy=True, has_lazy_logits=False, successor=FLOAT32),
        EngineSpec(FLOAT32_LARGE, FLOAT32_LARGE_PRICE, is_large=True),
        EngineSpec(LARGE, LARGE_PRICE, is_legacy=True, is_large=True, successor=FLOAT32_LARGE),
        EngineSpec(CPU, PINNED_PRICE, is_legacy=True, is_bit_exact=False, has_lazy_logits=False),
        EngineSpec(CUDA, PINNED_PRICE, is_legacy=True, is_bit_exact=False, has_lazy_logits=False, needs_gpu=True),
    )
}


def find_engine(name: object) -> EngineSpec | None:
    """Return the engine that an untrusted JSON value names, or None if there is none."""
    return ENGINE_SPECS.get(name) if isinstance(name, str) else None


def get_engine_or_cpu(name: str) -> EngineSpec:
    """Return the named engine, or `cpu` for an unknown name, which released functions accept."""
    return find_engine(name) or ENGINE_SPECS[CPU]


def list_known_engines(names: Iterable[str]) -> list[EngineSpec]:
    """Return the named engines, except those of later releases, which a network file may list."""
    return [ENGINE_SPECS[name] for name in names if name in ENGINE_SPECS]
