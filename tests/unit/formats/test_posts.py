"""Tests for the text of announcements and write-ups, and for the comparison of metadata versions."""

from dataclasses import replace

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.metadata import Metadata
from zarathustra.formats.metadata_changes import Change, Edit, iter_changes
from zarathustra.formats.posts import normalize_post, parse_announcement
from zarathustra.runtime.notifications.announcements import describe_announcement
from zarathustra.store.unixfs import compute_cid

FIRST = Metadata("Churn", "a\nb\nc", "MIT", baseline_score=5)
CID = compute_cid(b"news")
ANNOUNCED = replace(FIRST, links={"announcement": f"ipfs://{CID}"})


@pytest.mark.parametrize(
    ("raw", "error"),
    [
        (b" \n", "is empty"),
        (b"a\n\x1b[2J", "line 2 .* U.001B"),
        (b"a\rb", "U.000D"),
        ("\u202e".encode(), "U.202E"),
        (b"\xff", "line 1"),
        pytest.param("é".encode() * 2_001, "4,002 bytes", id="long"),
    ],
)
def test_malformed_announcement_is_rejected_with_its_cause(raw, error):
    with pytest.raises(Invalid, match=error):
        parse_announcement(raw)


def test_windows_line_endings_and_tabs_are_accepted():
    assert parse_announcement(normalize_post("新しい\r\n\tdata\r\n").encode()) == "新しい\n\tdata"


def test_announcement_is_no_edit_and_an_edit_does_not_repeat_it():
    versions = [ANNOUNCED, replace(ANNOUNCED, description="a\nB\nc")]
    assert list(iter_changes(FIRST, FIRST, versions)) == [Change(CID), Change(edits=(Edit("description", "b", "B"),))]


def test_edit_cannot_hide_behind_an_announcement_or_an_unreadable_version():
    changes = iter_changes(FIRST, FIRST, [None, replace(ANNOUNCED, description="a\nb\nb\nc")])
    assert list(changes) == [Change(is_readable=False), Change(CID, (Edit("description", "", "b"),))]


@pytest.mark.parametrize("terms", [{"licence": "Mine"}, {"baseline_score": 6}, {"margin": 1}])
def test_attempt_to_change_the_terms_is_flagged(terms):
    assert list(iter_changes(FIRST, FIRST, [replace(FIRST, **terms)])) == [Change(has_other_terms=True)]


@pytest.mark.parametrize(
    "markup",
    ["<!channel>", "@everyone", "[a](b)", "**a**", "_a_", "`a`", "&lt;", "https://", "pay.example", "a\nb", "a” b"],
)
def test_notification_quotes_no_markup_mention_or_link(markup):
    assert markup not in describe_announcement(1, markup)


def test_notification_keeps_ordinary_text_and_is_bounded():
    text = "Q & A: user_id is 0.5, e.g. in row 7."
    assert f"“{text}”" in describe_announcement(1, text)
    assert len(describe_announcement(1, "a.bc" * 1_000)) < 800
