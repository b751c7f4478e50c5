"""Smaller sizes for the slow steps of `check` and of dry runs, for tests that only pass through them.

The unit tests of each step, and slow tests in their own process, keep the product's own sizes.
"""

import pytest

from zarathustra.sdk.evaluation import dry_runs, preflight, rare_data, win_probability

SIZES = (
    (preflight, "MAX_DRAWINGS", 2),
    (preflight, "QUICK_SECONDS", 0),  # so untrained models get only a few rounds
    (dry_runs, "MAX_DRAWINGS", 1),
    (win_probability, "TASKS", 10),
    (rare_data, "MAX_DRAWN", 0),  # one evaluation's samples
)


def shorten_checks(patch: pytest.MonkeyPatch) -> None:
    for module, name, size in SIZES:
        patch.setattr(module, name, size)


@pytest.fixture(autouse=True)
def short_checks(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten the checks of every test below the `conftest.py` that imports this fixture."""
    if not request.node.get_closest_marker("slow"):
        shorten_checks(monkeypatch)
