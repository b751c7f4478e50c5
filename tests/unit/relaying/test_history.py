"""Tests of lists of entries, late places, and the digits that a public score is printed with."""

from dataclasses import replace

import pytest

from tests.kit.portal.relayer import DIGESTS, build_noted_row
from zarathustra.core.errors import Invalid
from zarathustra.formats.measures import format_number
from zarathustra.relaying.history import ChainEntries, clean_row, merge_entries
from zarathustra.relaying.messages import validate_members, validate_note
from zarathustra.relaying.precision import estimate_step
from zarathustra.relaying.ranking import Result, find_place, rank_results
from zarathustra.relaying.responses import Baseline, HistoryRow
from zarathustra.signing.keys import EcdsaSecretKey

KEY = EcdsaSecretKey.from_int(7)
FIRST, COPY, SECOND = (bytes([number]) * 32 for number in range(3))
ROW = build_noted_row(KEY, "trees", -50, FIRST, COPY)


def test_history_merges_the_entries_of_all_sources():
    rows = [ROW, HistoryRow(ROW.account, COPY, 2, None, -1), build_noted_row(KEY, "edited", -9, FIRST, COPY, time=8)]
    entries = merge_entries(rows, ChainEntries({SECOND: 5, FIRST: 3, COPY: 4}, {COPY: -47}))
    assert [(one.number, one.note, one.public_score, one.test_score, one.status) for one in entries] == [
        (1, "edited", -50, -47, "won"),
        (2, "", None, None, "registered"),
    ]


def test_relayer_cannot_move_or_edit_a_note_or_break_the_list():
    assert clean_row(DIGESTS, 1, ROW) == ROW
    assert clean_row(DIGESTS, 2, ROW).note is None
    notes = [replace(ROW.note, **one) for one in ({"text": "other"}, {"text": "\ud800"}, {"time": -1})]
    for row in (replace(ROW, commitment=SECOND, time=10**18), *(replace(ROW, note=note) for note in notes)):
        assert merge_entries([clean_row(DIGESTS, 1, row)], ChainEntries({}, {}))[0].note == ""


def test_predictions_without_an_entry_are_listed_with_their_score():
    rows = [HistoryRow(ROW.account, FIRST, 1), HistoryRow(ROW.account, None, 2, -7)]
    entries = merge_entries(rows, ChainEntries({FIRST: 1}, {}))
    assert [(one.status, one.public_score) for one in entries] == [("registered", None), ("score only", -7)]


@pytest.mark.parametrize(("score", "place"), [(81, 1), (80, 3), (70, 3), (69, 4)])
def test_late_score_must_beat_the_winner_to_come_first(score, place):
    results = [Result(b"winner", 80), Result(b"unclaimed", 90), Result(b"third", 70), Result(b"absent")]
    assert find_place(rank_results(results, (), {}, b"winner"), score) == place


@pytest.mark.parametrize(
    ("score", "baseline", "factor", "text"),
    [
        (-880_000, Baseline(-900_000, 10_000), -1, "0.88"),
        (800_000, Baseline(700_000, 5_000), 1, "0.800"),
        (995_500, Baseline(700_000, 5_000), 1, "0.9955"),
        (-500_000, Baseline(-600_000, 5_000), -48_620, "24,300"),
        (-50_000, Baseline(-600_000, 5_000), -48_620, "2,430"),
        (-880_000, None, -1, "0.8800"),
        (-880_000, Baseline(-1, 0), -1, "0.8800"),
    ],
)
def test_public_score_has_no_digits_below_its_step(score, baseline, factor, text):
    assert format_number(factor * score / 10**6, factor * estimate_step(score, baseline) / 10**6) == text


def test_notes_and_members_are_short_plain_text():
    for text in ("two\nlines", "\x1b[2J", "a\u202eb", "x" * 201):
        with pytest.raises(Invalid, match="a note"):
            validate_note(text)
    for names in ("Ann", ["Ann, Bo"], [""], ["Ann"] * 11, ["数" * 32] * 5):
        with pytest.raises(Invalid, match="name"):
            validate_members(names)
