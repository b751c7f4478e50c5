"""Fixtures for all tests on a chain."""

from tests.kit.short_checks import short_checks  # noqa: F401
