"""Tests of the wait before a class's labels are published."""

from types import SimpleNamespace

import pytest

from services.relayer.releases import plan_class_release

HOUR, DAY = 3_600, 86_400
COMPETITION = SimpleNamespace(deadline=0, release_from=HOUR, details=SimpleNamespace(release_until=7 * DAY))


@pytest.mark.parametrize(
    ("now", "was_running", "planned"),
    [
        pytest.param(HOUR, True, HOUR, id="on time"),
        pytest.param(60, False, 60 + 3 * DAY, id="back just after the deadline"),
        pytest.param(HOUR, False, HOUR + 3 * DAY, id="off at the deadline"),
        pytest.param(DAY, True, 4 * DAY, id="chain stood still"),
        pytest.param(5 * DAY, False, 6 * DAY, id="not into the last day"),
        pytest.param(60 * DAY, False, 63 * DAY, id="off for months"),
    ],
)
def test_release_waits_only_after_an_outage(now, was_running, planned):
    assert plan_class_release(COMPETITION, now, was_running=was_running) == planned
