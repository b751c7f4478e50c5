"""Every release must derive the same scores, bound and report from the rounds of an `evaluator/7`."""

import json

import pytest

from tests.kit.paths import GOLDEN
from tests.kit.worst_half import conclude_rounds

REPORTS = json.loads((GOLDEN / "worst_half.json").read_text(encoding="utf-8"))


@pytest.mark.parametrize("name", REPORTS)
def test_report_has_the_recorded_bytes(name):
    recorded = json.loads(REPORTS[name])

    assert conclude_rounds(recorded["championRounds"], recorded["challengerRounds"]).report.decode() == REPORTS[name]
