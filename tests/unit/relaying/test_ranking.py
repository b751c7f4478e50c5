"""Tests of the order of the leaderboard and the final ranking."""

from zarathustra.relaying.ranking import LatePlace, Result, rank_board, rank_results
from zarathustra.relaying.responses import BoardRow, Evidence

A, B, C, D = (bytes([number]) * 20 for number in range(4))


def build_board(*rows: tuple[bytes, int, int]) -> tuple[BoardRow, ...]:
    return rank_board(BoardRow(0, account, "", score, 1, time, bytes(32), bytes(65)) for account, score, time in rows)


def test_late_place_does_not_count_the_model_among_the_entrants():
    late = LatePlace(place=2, entrants=3, is_over=True, has_ranking=True)
    assert str(late) == "it would have had place 2, as a further entry beside 2 entrants"
    entered = LatePlace(place=2, entrants=3, is_over=True, has_ranking=True, tied_place=1)
    assert str(entered) == "it has the same score as the entry in place 1 of 2"


def test_equal_scores_share_a_place_and_the_earliest_comes_first():
    board = build_board((A, 5, 3), (B, 9, 2), (C, 9, 1), (D, -1, 0))
    assert [(row.account, row.place) for row in board] == [(C, 1), (B, 1), (A, 3), (D, 4)]


def test_winner_ranks_above_a_higher_self_reported_score():
    results = [Result(A, 99, Evidence.SELF_REPORTED), Result(B, 7, Evidence.CHECKED), Result(B, 7, Evidence.VERIFIED)]
    rows = rank_results(results, build_board((A, 2, 0), (B, 1, 0)), {B: "Bea"}, B)
    assert [(row.name, row.place, row.evidence, row.move) for row in rows] == [
        ("Bea", 1, Evidence.VERIFIED, 1),
        ("", 2, Evidence.SELF_REPORTED, -1),
    ]


def test_account_is_shown_with_the_entry_that_passed_the_rule_against_luck():
    results = [Result(A, 9, Evidence.CHECKED, gain=0), Result(A, 7, Evidence.VERIFIED, gain=7)]
    [row] = rank_results(results, (), {}, A)
    assert (row.score, row.gain) == (7, 7)


def test_checked_score_replaces_a_self_reported_one():
    [row] = rank_results([Result(A, 99, Evidence.SELF_REPORTED), Result(A, -3, Evidence.CHECKED)], (), {}, None)
    assert (row.score, row.evidence, row.move) == (-3, Evidence.CHECKED, None)


def test_entrants_without_a_score_share_the_last_place():
    rows = rank_results([Result(A, -5, Evidence.CHECKED), Result(A), Result(B)], build_board((C, 1, 0)), {}, None)
    assert [(row.account, row.place, row.move) for row in rows] == [(A, 1, None), (C, 2, None), (B, 2, None)]
