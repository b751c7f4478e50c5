"""Parameters for tests that check a sample in the gate, and much more in the nightly run."""

from collections.abc import Iterable
from typing import Any

import pytest


def sizes(name: str, gate: object, nightly: object) -> pytest.MarkDecorator:
    """Parametrize a test's argument `name` with two values, of which the second is marked as slow."""
    return pytest.mark.parametrize(name, [gate, pytest.param(nightly, marks=pytest.mark.slow)])


def slow_except(cases: Iterable[Any], *quick: Any) -> list[Any]:
    """Return all cases for `parametrize`, and mark those that are not `quick` as slow."""
    return [pytest.param(case, marks=() if case in quick else pytest.mark.slow) for case in cases]


NIGHTLY_NETWORKS = 10_000
on_random_networks = sizes("networks", 100, NIGHTLY_NETWORKS)  # more expensive tests use a fraction of this number
