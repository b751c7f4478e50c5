"""Reads a roster: a list of names, or a table as a school's system exports it. It never leaves the host's machine."""

import csv
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from io import StringIO
from os import PathLike
from pathlib import Path
from typing import Final

from zarathustra.core.config_files import decode_text
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import read_file
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text

MAX_INVITATIONS: Final = 10_000  # per call; each takes requests to the node
MAX_ROSTER_BYTES: Final = 2**23
MAX_TITLE_LINES: Final = 10  # above the header
WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
# Each field's headings without case and punctuation. Join codes depend on the chosen column, so keep their order.
HEADINGS: Final = {
    "email": "email emailaddress studentemail emailadresse mail courriel adressedecourriel correo direccióndecorreo",
    "id": "studentid studentnumber sisuserid orgdefinedid idnumber matrikelnummer username sisloginid userid id",
    "name": "fullname studentname student displayname name",
    "first": "firstname givenname forename vorname prénom nombre",
    "last": "lastname surname familyname nachname nom nomdefamille apellidos apellido",
}
PLACEHOLDERS: Final = ("Points Possible", "Student, Test", "Test Student")  # rows that Canvas adds


@dataclass(frozen=True)
class Person:
    """One row of a roster."""

    name: str
    id: str = ""
    email: str = ""

    @property
    def key(self) -> str:
        """The text from which the join code is derived. It depends on no other row, so the roster can change."""
        return self.email or self.id or self.name


People = int | PathLike[str] | Iterable[str | Person]


def list_people(people: People) -> list[Person]:
    """Return the people in a roster file, those with these names, or those numbered from 1 to `people`.

    Raises Invalid if the file is unreadable, or if two people would share a join code.
    """
    if isinstance(people, PathLike) or (isinstance(people, str) and people.lower().endswith((".csv", ".tsv", ".txt"))):
        people = parse_roster(read_file(Path(people), max_bytes=MAX_ROSTER_BYTES))
    if isinstance(people, int):
        people = [str(number) for number in range(1, min(people, MAX_INVITATIONS + 1) + 1)]
    given: Iterable[str | Person] = [people] if isinstance(people, str) else people
    listed = [one if isinstance(one, Person) else Person(clean_text(str(one))) for one in given]
    listed = [one for one in listed if one.name]
    if not 1 <= len(listed) <= MAX_INVITATIONS:
        raise Invalid(Reason.BAD_ARGUMENT, f"a roster has 1 to {MAX_INVITATIONS:,} people")
    key, count = Counter(fold_text(one.key) for one in listed).most_common(1)[0]
    if count > 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{key!r} is listed {count} times: give each person their own e-mail or ID")
    return listed


def find_person(people: Iterable[Person], text: str) -> Person:
    """Return the one person with this name, ID or e-mail address. Raises Invalid(BAD_ARGUMENT)."""
    wanted = fold_text(clean_text(text))
    found = [one for one in people if wanted and wanted in map(fold_text, (one.name, one.id, one.email))]
    if len(found) != 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{text!r} matches {len(found)} people on the roster: try an e-mail or ID")
    return found[0]


def parse_roster(raw: bytes) -> list[Person]:
    """Parse a table with a known heading, or else one name per line. Raises Invalid(UNREADABLE)."""
    text = _decode(raw)
    try:
        tables = [list(csv.reader(StringIO(text, newline=""), delimiter=one, skipinitialspace=True)) for one in ",;\t"]
    except csv.Error as error:
        raise Invalid(Reason.UNREADABLE, f"the roster is not a CSV file: {error}") from error
    candidates = [rows[start:] for rows in tables for start in range(min(len(rows), MAX_TITLE_LINES))]
    table: list[list[str]] = max(candidates, key=lambda rows: _count_headings(rows[0]), default=[[]])
    # A single word such as "Student" is somebody's name or role if it is below the first line, or repeated.
    needed = 1 if table in tables and not any(map(_count_headings, table[1:2])) else 2
    if _count_headings(table[0]) < needed:
        return [Person(clean_text(line)) for line in text.splitlines()]
    header = [_normalize(one) for one in table[0]]
    if len(header) == 1:  # then a comma is part of a name
        table = [[", ".join(row)] for row in table]
    people = [_parse_row(dict(zip(header, row, strict=False))) for row in table[1:]]
    people = [one for one in people if one.name not in PLACEHOLDERS]
    # A student of two sections is listed twice. Without an e-mail address or ID, those could be two people.
    return list({one if one.email or one.id else index: one for index, one in enumerate(people)}.values())


def _decode(raw: bytes) -> str:
    if raw.startswith(WORKBOOKS):
        raise Invalid(Reason.UNREADABLE, "the roster is a workbook: save or export it as CSV")
    try:
        return decode_text(raw)
    except ValueError:
        try:
            return raw.decode("cp1252")  # Excel's plain CSV in western Europe and the Americas
        except ValueError as error:
            raise Invalid(Reason.UNREADABLE, "the roster has an unknown encoding: save it as CSV in UTF-8") from error


def _normalize(heading: str) -> str:
    return "".join(filter(str.isalnum, fold_text(heading)))


def _count_headings(row: Iterable[str]) -> int:
    return len(set(map(_normalize, row)).intersection(" ".join(HEADINGS.values()).split()))


def _parse_row(row: Mapping[str, str]) -> Person:
    def get(field: str) -> str:
        cells = [row.get(heading, "").strip() for heading in HEADINGS[field].split()]
        if any("\n" in cell for cell in cells):
            raise Invalid(Reason.UNREADABLE, "a name in the roster spans several lines: look for an unclosed quote")
        return clean_text(next(filter(None, cells), ""))

    first, last = get("first"), get("last") or get("name")  # beside a first name, "Name" can be the surname
    name = get("name") if {*first.split()} < {*get("name").split()} else ""
    return Person(name or f"{first} {last}".strip() or get("email") or get("id"), get("id"), get("email"))
