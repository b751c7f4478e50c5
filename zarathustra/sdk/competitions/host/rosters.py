"""Reads a roster: a list of names, or a table as a school's system exports it. It never leaves the host's machine."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from os import PathLike
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import read_file
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text
from zarathustra.sdk.competitions.host.earlier_keys import find_earlier_keys
from zarathustra.sdk.competitions.host.roster_tables import (
    EMAIL,
    HEADINGS,
    RosterTable,
    decode_roster,
    find_table,
    list_lines,
)

MAX_INVITATIONS: Final = 10_000  # per call; each takes requests to the node
MAX_ROSTER_BYTES: Final = 2**23
SUFFIXES: Final = (".csv", ".tsv", ".txt", ".xlsx", ".xls", ".ods")
CANVAS_PLACEHOLDERS: Final = ("Points Possible", "Student, Test", "Test Student")
ROW_LABELS: Final = ("Date", "Points", "Class average")  # of Google Classroom


@dataclass(frozen=True)
class Person:
    """One row of a roster. `key` is the text from which the join code is derived, once `roster_keys` has chosen it."""

    name: str
    id: str = ""
    email: str = ""
    key: str = field(default="", compare=False)
    line: int = field(default=0, compare=False)
    cells: Mapping[str, str] = field(default_factory=dict, compare=False)


@dataclass(frozen=True)
class Roster:
    """The people of a roster, and what else its file had.

    Attributes:
        table: The people's rows, or None for a plain list.
        earlier_keys: The keys of release 0.6.0, by line number.
        left_out: A sentence for each part of the file that is not a person.
    """

    people: Sequence[Person]
    table: RosterTable | None = None
    earlier_keys: Mapping[int, str] = field(default_factory=dict)
    left_out: Sequence[str] = ()


People = int | PathLike[str] | Iterable[str | Person] | Roster


def load_roster(people: People) -> Roster:
    """Return the roster in a file, the one with these names, or one that is numbered from 1 to `people`.

    Raises Invalid if the file is unreadable, or if it has no people or too many.
    """
    if isinstance(people, Roster):
        roster = people
    elif isinstance(people, PathLike) or (isinstance(people, str) and people.lower().endswith(SUFFIXES)):
        roster = parse_roster(read_file(Path(people), max_bytes=MAX_ROSTER_BYTES))
    elif isinstance(people, int):
        roster = Roster([Person(str(number)) for number in range(1, min(people, MAX_INVITATIONS + 1) + 1)])
    else:
        given: Iterable[str | Person] = [people] if isinstance(people, str) else people
        listed = [one if isinstance(one, Person) else Person(clean_text(str(one))) for one in given]
        roster = Roster([one for one in listed if one.name])
    if not 1 <= len(roster.people) <= MAX_INVITATIONS:
        raise Invalid(Reason.BAD_ARGUMENT, f"a roster has 1 to {MAX_INVITATIONS:,} people")
    return roster


def list_people(people: People) -> list[Person]:
    """Return the people of `load_roster`. Their keys are not chosen yet, so a student of two sections appears twice."""
    return list(load_roster(people).people)


def find_person(people: Iterable[Person], text: str) -> Person:
    """Return the one person with this name, ID, e-mail address or key. Raises Invalid(BAD_ARGUMENT)."""
    wanted = fold_text(clean_text(text))
    found = [one for one in people if wanted and wanted in map(fold_text, (one.name, one.id, one.email, one.key))]
    if len(found) != 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{text!r} matches {len(found)} people on the roster: try an e-mail or ID")
    return found[0]


def parse_roster(raw: bytes) -> Roster:
    """Parse a table, or else one name per line. Raises Invalid if the file is unreadable."""
    text, other_sheets = decode_roster(raw)
    left_out = [f"The sheet {name!r} is left out, because only the first is read." for name in other_sheets]
    table, lines = find_table(text), list_lines(text)
    if table is None:
        return Roster([Person(name, line=line) for line, name in lines.items()], left_out=left_out)
    people = _list_students(table)
    rows = {one.line: table.rows[one.line] for one in people}
    skipped = sorted({*table.title_lines, *table.rows} - rows.keys())
    left_out += [f"Line {line} is left out, because it names no student: {lines[line][:60]}" for line in skipped]
    return Roster(people, replace(table, rows=rows), find_earlier_keys(text), left_out)


def _list_students(table: RosterTable) -> list[Person]:
    """Return a person for each row, except for the dates, points and test accounts that grade books add."""
    columns = {name: table.find_columns(name) for name in HEADINGS} | {"email": table.find_email_columns()}
    if not (columns["name"] or columns["first"] or columns["last"]):
        columns["name"] = _guess_name_column(table)
    students: list[Person] = []
    for line, cells in table.rows.items():
        person = _parse_row(line, cells, columns)
        lacks_identifier = bool(columns["email"] or columns["id"]) and not (person.email or person.id)
        # A label in any language stands above the first student, and fills at most one of two name columns.
        lacks_name = not person.name or (bool(columns["first"] and columns["last"]) and person.name in cells.values())
        is_label = lacks_identifier and (person.name in ROW_LABELS or (lacks_name and not students))
        if not is_label and person.name not in CANVAS_PLACEHOLDERS:
            students.append(person)
    return students


def _guess_name_column(table: RosterTable) -> list[str]:
    """Return the only column of distinct words, if there is one. A guessed name is only shown, and is never a key."""

    def has_names(heading: str) -> bool:
        values = table.list_values(heading)
        is_text = not any(character.isdigit() or character == "@" for character in "".join(values))
        return is_text and 2 * len(set(values)) > len(table.rows)

    found = list(filter(has_names, table.headings))
    return found if len(found) == 1 else []


def _parse_row(line: int, cells: Mapping[str, str], columns: Mapping[str, Sequence[str]]) -> Person:
    def get(name: str) -> str:
        return clean_text(next(filter(None, map(cells.get, columns[name])), ""))

    first, last = get("first"), get("last") or get("name")  # beside a first name, "Name" can be the surname
    has_full_name = {*first.split()} < {*get("name").split()}
    name = get("name") if has_full_name else f"{first} {last}".strip()
    email = get("email") if EMAIL.fullmatch(get("email")) else ""
    return Person(name or email or get("id"), get("id"), email, line=line, cells=cells)
