"""A fixture for tests that create competitions, but check nothing about the quality of boosted trees.

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")
"""

import pytest

ROUNDS = 5


def shorten_boosting(patch: pytest.MonkeyPatch) -> None:
    """Limit the boosting rounds. Even a linear baseline is compared with boosted trees, whose folds take seconds."""
    patch.setattr("zarathustra.kinds.table.baseline.ROUNDS", (ROUNDS, ROUNDS))


@pytest.fixture
def short_boosting(monkeypatch: pytest.MonkeyPatch) -> None:
    shorten_boosting(monkeypatch)
