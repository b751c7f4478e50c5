"""The table of reasons not to pay a bond."""

from dataclasses import replace

import pytest

from zarathustra.core.bond_risk import NoScore, Situation, list_risks
from zarathustra.core.findings import Rule
from zarathustra.core.outcomes import Outcome

WINS, MISSES, WORSE, INVALID = Outcome.IMPROVED, Outcome.NOT_IMPROVED, Outcome.WORSE, Outcome.INVALID
NOT_STARTED, IMPOSSIBLE, FAILED = NoScore

BASELINE = Situation(champion=0)
WINNER = Situation(champion=5)
NEW_WINNER = replace(WINNER, has_seen_other_champion=True)

CASES = [
    (BASELINE, NOT_STARTED, {}, []),
    (BASELINE, IMPOSSIBLE, {}, [Rule.NO_DRY_RUN]),
    (BASELINE, FAILED, {}, [Rule.UNTRIED_MODEL]),
    (BASELINE, WINS, {}, []),
    (BASELINE, MISSES, {1: MISSES}, []),
    (BASELINE, WORSE, {}, [Rule.FAILS_DRY_RUN]),
    (BASELINE, INVALID, {}, [Rule.FAILS_DRY_RUN]),
    (BASELINE, NOT_STARTED, {1: WORSE}, [Rule.FAILED_BEFORE]),
    (BASELINE, WINS, {1: INVALID}, [Rule.FAILED_BEFORE]),
    (replace(BASELINE, is_copy=True), NOT_STARTED, {}, [Rule.ALREADY_CHAMPION]),
    (
        replace(BASELINE, has_seen_other_champion=True),
        IMPOSSIBLE,
        {},
        [Rule.NO_DRY_RUN],
    ),  # a dispute has overturned that win
    (WINNER, IMPOSSIBLE, {}, [Rule.NO_DRY_RUN]),
    (WINNER, FAILED, {}, [Rule.UNTRIED_MODEL]),
    (WINNER, WORSE, {}, [Rule.FAILS_DRY_RUN]),
    (WINNER, WINS, {6: WORSE}, [Rule.FAILED_BEFORE]),
    (WINNER, WINS, {4: WORSE}, []),
    (WINNER, IMPOSSIBLE, {4: MISSES}, [Rule.UNTRIED_MODEL]),
    (WINNER, IMPOSSIBLE, {6: Outcome.UNREVEALED}, [Rule.UNTRIED_MODEL]),
    (WINNER, IMPOSSIBLE, {6: INVALID}, [Rule.FAILED_BEFORE, Rule.NO_DRY_RUN]),
    (WINNER, WORSE, {6: WORSE}, [Rule.FAILED_BEFORE, Rule.FAILS_DRY_RUN]),
    (replace(WINNER, is_copy=True), NOT_STARTED, {5: WINS}, [Rule.ALREADY_CHAMPION]),
    (NEW_WINNER, IMPOSSIBLE, {}, [Rule.UNTRIED_MODEL]),
    (replace(NEW_WINNER, cap_loss=0.5), WINS, {}, []),
    (replace(NEW_WINNER, cap_loss=0.49, is_overtaken_meanwhile=True), WINS, {}, []),
    (replace(NEW_WINNER, cap_loss=0.5, is_overtaken_meanwhile=True), WINS, {}, [Rule.CAPPED_REWARD]),
]


@pytest.mark.parametrize(("project", "dry_run", "verdicts", "risks"), CASES)
def test_risk_follows_the_table(project, dry_run, verdicts, risks):
    assert list_risks(replace(project, dry_run=dry_run, verdicts=verdicts)) == risks
