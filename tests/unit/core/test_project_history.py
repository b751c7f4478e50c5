"""Tests of which files a project's events name, and of the budgets that pay for them."""

from dataclasses import replace
from string import ascii_letters

import pytest

from tests.kit.chain.projects import PROJECT, build_params
from zarathustra.core import events
from zarathustra.core.digests import cid_hash, terms_hash
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project_history import (
    KEPT_BLOCKS,
    REMEMBERED_METADATA,
    History,
    NamedModel,
    Names,
    ProjectState,
    adopt_names,
    apply_event,
    apply_state,
    start_history,
)
from zarathustra.core.retention import Tier
from zarathustra.core.types import ZERO32

END = 1_000_000
CREATED = start_history(build_params(open_until=END))
PARAMS = CREATED.params
STATE = ProjectState(terms_hash(PARAMS), PARAMS.token, PARAMS.fee, created_at=1, head=1, champion=0, revealed={})
WON = replace(STATE, head=2, champion=1, revealed={1: cid_hash("model 1")}, ended_at=10)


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


def test_baseline_counts_as_an_open_task_only_until_its_deadline() -> None:
    history = apply(CREATED, events.TaskOpened(ZERO32, PROJECT, 0, 0, ZERO32, 0, 0, 1, 20, 100))
    assert [history.list_pending(head) for head in (99, 100)] == [[0], []]
    assert [history.is_task_half_over(head) for head in (59, 60, 100)] == [False, True, False]


def test_won_project_keeps_its_place_for_four_weeks_and_one_without_a_winner_does_not() -> None:
    won = apply_state(apply(OPENED, *evaluate(1, is_better=True)), WON, 10)
    assert [won.list_tiers(head + KEPT_BLOCKS)[0] for head in (9, 10)] == [Tier.ACTIVE, Tier.ARCHIVE]
    assert apply_state(OPENED, replace(STATE, ended_at=10), 10).list_tiers(10) == (Tier.ARCHIVE,)


def test_neither_an_event_nor_time_ends_a_project_whose_state_is_open() -> None:
    assert Tier.ACTIVE in apply(OPENED, events.ProjectClosed(PROJECT)).list_tiers(10 * END)


def test_state_undoes_a_reorged_verdict_and_keeps_the_model_of_a_reorged_reveal() -> None:
    won = apply_state(apply(OPENED, *evaluate(1, is_better=True)), WON, 10)
    pending = apply_state(won, replace(STATE, revealed=WON.revealed), 11)
    assert (pending.list_pending(11), pending.has_winner, pending.ended_at, pending.verdicts) == ([1], False, None, 1)
    unrevealed = apply_state(pending, STATE, 12)
    assert (unrevealed.list_pending(12), unrevealed.list_recent(12)) == ([], [1])


def test_state_crowns_a_winner_whose_verdict_was_missed() -> None:
    history = apply_state(apply(OPENED, evaluate(1)[0]), WON, 10)
    assert (history.archived, history.list_pending(10), history.lacks_cid) == ({0, 1}, [], False)
    assert apply_state(OPENED, WON, 10).lacks_cid


def test_events_that_are_read_again_change_nothing() -> None:
    facts = [events.MetadataChanged(PROJECT, name) for name in "abc"]
    facts += [fact for index in range(1, 6) for fact in evaluate(index, is_better=index != 3)]
    history = apply(OPENED, *facts)
    assert all(apply(history, *facts[start:]) == history for start in range(len(facts)))


@pytest.mark.parametrize("lie", [{"evaluator_cid": "other"}, {"fee": PARAMS.fee + 1}, {"rounds": -1}])
def test_cids_from_a_peer_must_match_the_state(lie: dict[str, object]) -> None:
    false = Names(replace(PARAMS, **lie), ("false",), (NamedModel(1, "other"), NamedModel(7, "other")))
    assert adopt_names(None, [false], WON, 10) is None
    true = apply(OPENED, *evaluate(1, is_better=True)).build_names(10)
    history = adopt_names(None, [false, replace(true, metadata=("long" * 100,)), true], WON, 10)
    assert (history.metadata_cids, history.build_names(10).models) == (true.metadata, true.models)


def test_peer_cannot_replace_the_metadata_or_report_that_our_node_named() -> None:
    offer = Names(PARAMS, tuple(ascii_letters), (NamedModel(1, "model 1", "false"),))
    history = adopt_names(apply(OPENED, *evaluate(1, is_better=True)), [offer], WON, 10)
    kept = ascii_letters[: REMEMBERED_METADATA + 1]
    assert (history.metadata_cids, history.models[1].report) == ((PARAMS.metadata_cid, *kept), "report")


def test_overturned_win_puts_the_previous_two_champions_back_in_the_archive() -> None:
    history = apply(OPENED, *(fact for index in (1, 2, 3) for fact in evaluate(index, is_better=True)))
    assert history.archived == {0, 2, 3}
    assert apply(history, events.ChampionRestored(PROJECT, 2)).archived == {0, 1, 2}


def test_undoing_a_chain_of_wins_restores_the_champion_before_them() -> None:
    won = apply(OPENED, *(fact for index in (1, 2, 3) for fact in evaluate(index, is_better=True)))
    undone = apply(won, events.WinUndone(PROJECT, 2), events.ChampionRestored(PROJECT, 1), events.WinUndone(PROJECT, 3))
    assert (undone.archived, undone.models[1].cid) == ({0, 1}, "model 1")
    assert undone.list_recent(11) == [2, 3]  # a running task can still have the last of them as its champion
    assert apply(undone, *evaluate(4, is_better=True)).archived == {0, 1, 4}


def test_losing_models_are_forgotten_four_weeks_after_their_verdict() -> None:
    history = apply(OPENED, *evaluate(1, is_better=True), *evaluate(2))
    assert (history.list_recent(9 + KEPT_BLOCKS), history.list_recent(10 + KEPT_BLOCKS)) == ([2], [])
    later = apply(history, *evaluate(3), block=10 + KEPT_BLOCKS)
    assert (set(later.models), later.verdicts) == ({0, 1, 3}, 4)
