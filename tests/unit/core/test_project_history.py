"""Tests of which files a project's events name, and of the budgets that pay for them."""

from tests.kit.chain.projects import PROJECT, build_params
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project_history import KEPT_BLOCKS, History, apply_event, start_history
from zarathustra.core.retention import Tier
from zarathustra.core.types import ZERO32

END = 1_000_000
CREATED = start_history(build_params(open_until=END))
COMPETING = (Tier.COMPETITION, Tier.OPEN)


def apply(history: History, *facts: object, block: int = 10) -> History:
    for fact in facts:
        history = apply_event(history, fact, block, report="report")
    return history


def evaluate(index: int, *, is_better: bool = False) -> list[object]:
    return [
        *([events.SubmissionRevealed(PROJECT, index, f"model {index}")] if index else []),
        *([events.ModelImproved(PROJECT, index, 1)] if is_better else []),
        events.SubmissionSettled(PROJECT, index, ZERO32, Outcome.NOT_IMPROVED, 0, 0, 0),
    ]


OPENED = apply(CREATED, *evaluate(0))
COMPETITION = apply(OPENED, events.CompetitionOpened(PROJECT, ZERO32, 0, 0))


def test_baseline_counts_as_an_open_task_only_until_its_deadline() -> None:
    history = apply(CREATED, events.TaskOpened(ZERO32, PROJECT, 0, 0, ZERO32, 0, 0, 1, 20, 100))
    assert [history.list_tiers(head) for head in (99, 100)] == [(Tier.OPEN, Tier.TASK), (Tier.OPEN,)]
    assert [history.is_task_half_over(head) for head in (59, 60, 100)] == [False, True, False]


def test_won_competition_keeps_its_place_for_four_weeks_and_one_without_a_winner_does_not() -> None:
    won = apply(
        COMPETITION, *evaluate(1, is_better=True), events.ClaimEnded(PROJECT, 1, b"", Outcome.IMPROVED, True, 0)
    )
    assert won.list_tiers(9 + KEPT_BLOCKS) == (*COMPETING, Tier.ARCHIVE)
    assert won.list_tiers(10 + KEPT_BLOCKS) == (Tier.ARCHIVE,)
    assert [COMPETITION.list_tiers(head) for head in (END - 1, END)] == [COMPETING, (Tier.ARCHIVE,)]


def test_failed_claim_or_a_close_after_the_release_does_not_end_a_competition() -> None:
    failed = events.ClaimEnded(PROJECT, 1, b"", Outcome.WORSE, False, 0)
    released = apply(COMPETITION, events.HoldoutReleased(PROJECT, b"digest", 0, 0), failed)
    assert apply(released, events.ProjectClosed(PROJECT)).list_tiers(11) == COMPETING
    assert apply(COMPETITION, events.ProjectClosed(PROJECT)).list_tiers(11) == (Tier.ARCHIVE,)


def test_close_ends_a_competition_with_a_check_in_which_nobody_won() -> None:
    checked = apply(COMPETITION, events.CheckStarted(PROJECT, 1, b"set"), events.HoldoutReleased(PROJECT, b"set", 0, 0))
    assert checked.list_tiers(11) == COMPETING
    assert apply(checked, events.ProjectClosed(PROJECT)).list_tiers(11) == (Tier.ARCHIVE,)


def test_overturned_win_puts_the_previous_two_champions_back_in_the_archive() -> None:
    history = apply(OPENED, *(fact for index in (1, 2, 3) for fact in evaluate(index, is_better=True)))
    assert history.archived == {0, 2, 3}
    assert apply(history, events.ChampionRestored(PROJECT, 2)).archived == {0, 1, 2}


def test_losing_models_are_forgotten_four_weeks_after_their_verdict() -> None:
    history = apply(OPENED, *evaluate(1, is_better=True), *evaluate(2))
    assert (history.list_recent(9 + KEPT_BLOCKS), history.list_recent(10 + KEPT_BLOCKS)) == ([2], [])
    later = apply(history, *evaluate(3), block=10 + KEPT_BLOCKS)
    assert (set(later.models), later.verdicts) == ({0, 1, 3}, 4)
