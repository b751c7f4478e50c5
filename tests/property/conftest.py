"""Hypothesis settings. The gate tests the same examples in every run, and `--hypothesis-profile=random` new ones."""

from hypothesis import HealthCheck, settings

# A busy machine must not fail correct tests.
UNTIMED = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])

settings.register_profile("random", UNTIMED, derandomize=False)
settings.register_profile("fixed", UNTIMED, derandomize=True)
settings.load_profile("fixed")
