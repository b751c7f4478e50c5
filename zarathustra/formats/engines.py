"""The inference engines that an architecture can choose, with their compute cost models and resource limits."""

from collections.abc import Mapping

from zarathustra.formats.ops.legacy_torch_prices import PINNED_PRICE
from zarathustra.formats.ops.prices import EXACT_PRICE, FLOAT32_LARGE_PRICE, FLOAT32_PRICE, LARGE_PRICE, ScorePrice

# Append-only: published architectures name them.
ENGINES = ("cpu", "cuda", "exact", "exact-large", "float32", "float32-large")
CPU, CUDA, EXACT, LARGE, FLOAT32, FLOAT32_LARGE = ENGINES
FLOAT32_ENGINES = frozenset({FLOAT32, FLOAT32_LARGE})
EXACT_ENGINES = FLOAT32_ENGINES | {EXACT, LARGE}  # bit-exact on every machine
LARGE_ENGINES = frozenset({LARGE, FLOAT32_LARGE})  # the same arithmetic with higher limits; operators opt in
SUCCESSORS: Mapping[str, str] = {EXACT: FLOAT32, LARGE: FLOAT32_LARGE}
PRICES: Mapping[str, ScorePrice] = {
    CPU: PINNED_PRICE,
    CUDA: PINNED_PRICE,
    EXACT: EXACT_PRICE,
    LARGE: LARGE_PRICE,
    FLOAT32: FLOAT32_PRICE,
    FLOAT32_LARGE: FLOAT32_LARGE_PRICE,
}
