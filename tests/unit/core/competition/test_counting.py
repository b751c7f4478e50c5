"""Tests of the rule for the entries that count."""

from itertools import permutations

import pytest

from zarathustra.core.competition.counting import Candidate, select_counting

SCORES = {b"a": -5, b"b": -5, b"c": -7, b"d": None, b"e": -9}
ENTRIES = [Candidate(name, number, score) for number, (name, score) in enumerate(SCORES.items())]


@pytest.mark.parametrize(
    ("slots", "picks", "counts_best", "expected"),
    [
        (1, [], True, b"b"),
        (2, [], True, b"be"),
        (3, [], True, b"bde"),
        (1, [b"c"], True, b"c"),
        (2, [b"c"], True, b"bc"),
        (2, [b"b", b"unknown"], True, b"be"),
        (3, [], False, b"cde"),
        (2, [b"a"], False, b"ae"),
    ],
)
def test_picks_then_the_best_then_the_latest_count(slots, picks, counts_best, expected):
    for arrivals in permutations(ENTRIES):
        assert b"".join(select_counting(arrivals, picks, limit=slots, counts_best=counts_best)) == expected
