"""A fixture for tests that create competitions, but check nothing about the quality of boosted trees.

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")
"""

import pytest

ROUNDS = 5


@pytest.fixture
def short_boosting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Limit the boosting rounds. Even a linear baseline is compared with boosted trees, whose folds take seconds."""
    monkeypatch.setattr("zarathustra.kinds.table.baseline.ROUNDS", (ROUNDS, ROUNDS))
