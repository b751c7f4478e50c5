"""The table of decisions before a bond is paid."""

from dataclasses import replace
from itertools import product

import pytest

from zarathustra.core.bond_risk import NoScore, Risk, Situation, Step, decide_commit
from zarathustra.core.outcomes import Outcome

WINS, MISSES, WORSE, INVALID = Outcome.IMPROVED, Outcome.NOT_IMPROVED, Outcome.WORSE, Outcome.INVALID
NOT_STARTED, NOT_ALLOWED, FAILED = NoScore

BASELINE = Situation(champion=0, has_goal=True)
WINNER = Situation(champion=5, has_goal=True)
NEW_WINNER = replace(WINNER, has_seen_other_champion=True)
NO_GOAL = replace(NEW_WINNER, has_goal=False)
WALLET = replace(WINNER, uses_external_wallet=True)

CASES = [
    (BASELINE, NOT_STARTED, {}, Step.DRY_RUN, Risk.UNTRIED),
    (BASELINE, NOT_ALLOWED, {}, Step.WARN, Risk.UNTRIED),
    (BASELINE, FAILED, {}, Step.WARN, Risk.UNTRIED),
    (BASELINE, WINS, {}, Step.PAY, None),
    (BASELINE, MISSES, {1: MISSES}, Step.PAY, None),
    (BASELINE, WORSE, {}, Step.ASK, Risk.FAILS_DRY_RUN),
    (BASELINE, INVALID, {}, Step.ASK, Risk.FAILS_DRY_RUN),
    (BASELINE, NOT_STARTED, {1: WORSE}, Step.ASK, Risk.FAILED_BEFORE),
    (BASELINE, WINS, {1: INVALID}, Step.ASK, Risk.FAILED_BEFORE),
    (replace(BASELINE, is_copy=True), NOT_STARTED, {}, Step.WARN, Risk.COPY_OF_CHAMPION),
    (replace(BASELINE, has_goal=False), WORSE, {1: WORSE}, Step.PAY, None),
    (WINNER, NOT_STARTED, {}, Step.DRY_RUN, Risk.UNTRIED),
    (WINNER, NOT_ALLOWED, {}, Step.WARN, Risk.UNTRIED),
    (WINNER, FAILED, {}, Step.STOP, Risk.UNTRIED),
    (WINNER, WORSE, {}, Step.STOP, Risk.FAILS_DRY_RUN),
    (WINNER, WINS, {6: WORSE}, Step.STOP, Risk.FAILED_BEFORE),
    (WINNER, WINS, {4: WORSE}, Step.PAY, None),
    (WINNER, NOT_ALLOWED, {4: MISSES}, Step.STOP, Risk.UNTRIED),
    (WINNER, NOT_ALLOWED, {6: Outcome.UNREVEALED}, Step.STOP, Risk.UNTRIED),
    (WINNER, NOT_ALLOWED, {6: INVALID}, Step.ASK, Risk.FAILED_BEFORE),
    (WINNER, INVALID, {6: INVALID}, Step.STOP, Risk.FAILS_DRY_RUN),
    (replace(WINNER, is_copy=True), NOT_STARTED, {5: WINS}, Step.STOP, Risk.ALREADY_WON),
    (replace(WINNER, has_goal=False), WORSE, {}, Step.PAY, None),
    (NEW_WINNER, NOT_ALLOWED, {}, Step.STOP, Risk.UNTRIED),
    (replace(NEW_WINNER, cap_loss=0.5), WINS, {}, Step.PAY, None),
    (replace(NEW_WINNER, cap_loss=0.49, is_overtaken_meanwhile=True), WINS, {}, Step.PAY, None),
    (replace(NEW_WINNER, cap_loss=0.5, is_overtaken_meanwhile=True), WINS, {}, Step.STOP, Risk.CAPPED),
    (NO_GOAL, WORSE, {}, Step.STOP, Risk.FAILS_DRY_RUN),
    (NO_GOAL, FAILED, {}, Step.WARN, Risk.UNTRIED),
    (NO_GOAL, NOT_ALLOWED, {6: INVALID}, Step.WARN, Risk.UNTRIED),
    (NO_GOAL, NOT_ALLOWED, {6: WORSE}, Step.STOP, Risk.FAILED_BEFORE),
    (replace(NO_GOAL, is_copy=True), NOT_STARTED, {5: WINS}, Step.WARN, Risk.COPY_OF_CHAMPION),
    (WALLET, NOT_ALLOWED, {6: WORSE}, Step.ASK, Risk.FAILED_BEFORE),
    (replace(WALLET, is_copy=True), NOT_STARTED, {5: WINS}, Step.WARN, Risk.COPY_OF_CHAMPION),
]


@pytest.mark.parametrize(("project", "dry_run", "verdicts", "step", "risk"), CASES)
def test_decision_follows_the_table_and_force_leaves_only_a_warning(project, dry_run, verdicts, step, risk):
    situation = replace(project, dry_run=dry_run, verdicts=verdicts)
    assert decide_commit(situation) == (step, risk)
    assert decide_commit(replace(situation, is_forced=True)).step is (Step.WARN if risk else Step.PAY)


def test_nothing_stops_a_script_before_the_first_win():
    overturned = replace(BASELINE, has_seen_other_champion=True, is_overtaken_meanwhile=True, cap_loss=1)
    for project, dry_run, verdict in product((BASELINE, overturned), (*Outcome, *NoScore), Outcome):
        assert decide_commit(replace(project, dry_run=dry_run, verdicts={1: verdict})).step is not Step.STOP
