"""Tests of rosters in the layouts of school systems, and of the text that goes into links and spreadsheets."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import escape_cell
from zarathustra.sdk.competitions.host.rosters import Person, find_person, list_people, parse_roster

ZOE = Person("Zoë Lee", "007", "zoe@example.org")


@pytest.mark.parametrize(
    ("text", "encoding", "expected"),
    [
        ('"First name","Last name","ID number","Email address"\r\nZoë,Lee,007,zoe@example.org\r\n', "utf-8-sig", [ZOE]),
        ("Last Name\tFirst Name\tUsername\tStudent ID\tEmail\nLee\tZoë\tzl\t007\tzoe@example.org\n", "utf-16", [ZOE]),
        ("sep=;\nKurs 7\n\nName;Vorname;Matrikelnummer;E-Mail\nLee;Zoë;007;zoe@example.org\n;;;\n", "cp1252", [ZOE]),
        ("Name,ID,Email,Section\nZoë Lee,007,zoe@example.org,A\nZoë Lee,007,zoe@example.org,B\n", "utf-8", [ZOE]),
        (
            'Student,ID,SIS User ID,Quiz\n,,,Muted\n  Points Possible,,,9\n"Lee, Zoë",1,007,\n"Student, Test",2,,\n',
            "utf-8",
            [Person("Lee, Zoë", "007")],
        ),
        ("Name;Vorname\nJanssen;Jan\n", "utf-8", [Person("Jan Janssen")]),
        ("Name\nLee, Zoë\nLee, Al\n", "utf-8", [Person("Lee, Zoë"), Person("Lee, Al")]),
        ("Lee, Zoë\n\nStudent\n", "utf-8", [Person("Lee, Zoë"), Person("Student")]),
        ("Al,Student\nBo,Student\n", "utf-8", [Person("Al,Student"), Person("Bo,Student")]),
    ],
)
def test_export_gives_one_person_for_each_student(text, encoding, expected):
    assert list_people(parse_roster(text.encode(encoding))) == expected


@pytest.mark.parametrize(
    ("raw", "why"),
    [
        (b"", "1 to"),
        (b"Name,Email\n", "1 to"),
        (b"Name,Group\nAl,1\nal,2\n", "listed 2 times"),
        (b'Name,ID\n"Al,1\nBo,2\n', "unclosed quote"),
        (b"PK\x03\x04", "as CSV"),
    ],
)
def test_roster_that_would_lose_a_student_is_refused(raw, why):
    with pytest.raises(Invalid, match=why):
        list_people(parse_roster(raw))


def test_namesakes_are_told_apart_by_their_ids():
    people = list_people(parse_roster(b"Name,ID\nAl,1\nAl,2\n"))
    assert find_person(people, "2") == Person("Al", "2")
    with pytest.raises(Invalid, match="matches 2 people"):
        find_person(people, "al")


def test_formulas_are_escaped_and_other_text_is_not():
    cells = ["=1+1", " @A1", "-2", "Al;+1", "Anne-Marie", "a@example.org"]
    assert [*map(escape_cell, cells)] == ["'=1+1", "' @A1", "'-2", "Al;'+1", "Anne-Marie", "a@example.org"]
