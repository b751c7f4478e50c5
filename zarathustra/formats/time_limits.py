"""The factor by which all time limits of an evaluation grow with the work that its architecture allows."""

from contextlib import suppress
from functools import lru_cache

from zarathustra.core.errors import Invalid
from zarathustra.formats.engines import find_engine
from zarathustra.formats.language_model import find_pinned_model
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.ops.prices import FLOAT32_PRICE
from zarathustra.formats.strict_json import parse_object


@lru_cache(maxsize=8)  # a scorer asks for each slice of rounds
def compute_time_factor(architecture: bytes) -> float:
    """Return how many standard budgets of work one model may take: at least 1, which a malformed file gets too."""
    max_work = FLOAT32_PRICE.max_work
    if model := find_pinned_model(architecture):
        max_work = model.max_work
    with suppress(Invalid):
        engine = find_engine(parse_object(architecture, max_bytes=MAX_ARCHITECTURE_BYTES).get("engine"))
        if engine and engine.is_large:
            max_work = engine.price.max_work
    return max(1.0, max_work / FLOAT32_PRICE.max_work)
