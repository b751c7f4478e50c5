"""The engines' self-tests for a client that scores a model itself, because a bond depends on the last digit."""

from functools import cache

from zarathustra.legacy.exact_engine import digest as exact_digest
from zarathustra.scoring.float32 import digest as float32_digest


@cache
def run_self_tests() -> None:
    """Test both engines, once in each process. Raises Retry(SANDBOX_UNAVAILABLE) if this machine rounds differently."""
    exact_digest.name_engine()
    float32_digest.name_engine()
