"""The table of reasons not to pay a bond."""

from dataclasses import replace

import pytest

from zarathustra.core.bond_risk import NoScore, Risk, Situation, find_risk
from zarathustra.core.outcomes import Outcome

WINS, MISSES, WORSE, INVALID = Outcome.IMPROVED, Outcome.NOT_IMPROVED, Outcome.WORSE, Outcome.INVALID
NOT_STARTED, IMPOSSIBLE, FAILED = NoScore

BASELINE = Situation(champion=0)
WINNER = Situation(champion=5)
NEW_WINNER = replace(WINNER, has_seen_other_champion=True)

CASES = [
    (BASELINE, NOT_STARTED, {}, None),
    (BASELINE, IMPOSSIBLE, {}, None),
    (BASELINE, FAILED, {}, Risk.UNTRIED),
    (BASELINE, WINS, {}, None),
    (BASELINE, MISSES, {1: MISSES}, None),
    (BASELINE, WORSE, {}, Risk.FAILS_DRY_RUN),
    (BASELINE, INVALID, {}, Risk.FAILS_DRY_RUN),
    (BASELINE, NOT_STARTED, {1: WORSE}, Risk.FAILED_BEFORE),
    (BASELINE, WINS, {1: INVALID}, Risk.FAILED_BEFORE),
    (replace(BASELINE, is_copy=True), NOT_STARTED, {}, Risk.COPY_OF_CHAMPION),
    (replace(BASELINE, has_seen_other_champion=True), IMPOSSIBLE, {}, None),  # a dispute has overturned that win
    (WINNER, IMPOSSIBLE, {}, None),
    (WINNER, FAILED, {}, Risk.UNTRIED),
    (WINNER, WORSE, {}, Risk.FAILS_DRY_RUN),
    (WINNER, WINS, {6: WORSE}, Risk.FAILED_BEFORE),
    (WINNER, WINS, {4: WORSE}, None),
    (WINNER, IMPOSSIBLE, {4: MISSES}, Risk.UNTRIED),
    (WINNER, IMPOSSIBLE, {6: Outcome.UNREVEALED}, Risk.UNTRIED),
    (WINNER, IMPOSSIBLE, {6: INVALID}, Risk.FAILED_BEFORE),
    (replace(WINNER, is_copy=True), NOT_STARTED, {5: WINS}, Risk.ALREADY_WON),
    (NEW_WINNER, IMPOSSIBLE, {}, Risk.UNTRIED),
    (replace(NEW_WINNER, cap_loss=0.5), WINS, {}, None),
    (replace(NEW_WINNER, cap_loss=0.49, is_overtaken_meanwhile=True), WINS, {}, None),
    (replace(NEW_WINNER, cap_loss=0.5, is_overtaken_meanwhile=True), WINS, {}, Risk.CAPPED),
]


@pytest.mark.parametrize(("project", "dry_run", "verdicts", "risk"), CASES)
def test_risk_follows_the_table(project, dry_run, verdicts, risk):
    assert find_risk(replace(project, dry_run=dry_run, verdicts=verdicts)) is risk
