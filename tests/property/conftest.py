"""Hypothesis settings. The gate tests the same examples in every run, and `PROPERTY_SEEDS=random` tests new ones."""

import os

from hypothesis import HealthCheck, settings

settings.register_profile(
    "untimed",  # a busy machine must not fail correct tests
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    derandomize=os.environ.get("PROPERTY_SEEDS") != "random",
)
settings.load_profile("untimed")
