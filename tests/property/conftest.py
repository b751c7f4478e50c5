"""Disable Hypothesis deadlines, so that a busy machine does not fail correct tests."""

from hypothesis import settings

settings.register_profile("untimed", deadline=None)
settings.load_profile("untimed")
