"""Reads a roster: a list of names, or a table as a school's system exports it. It never leaves the host's machine."""

from collections.abc import Iterable
from os import PathLike
from pathlib import Path
from typing import Final

from zarathustra.core.decoding import EXCEL_ADVICE, NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text
from zarathustra.sdk.competitions.host.roster_keys import normalize_key
from zarathustra.sdk.competitions.host.roster_rows import Person, Roster, parse_roster

MAX_INVITATIONS: Final = 10_000  # per call; each takes requests to the node
MAX_ROSTER_BYTES: Final = 2**23
SUFFIXES: Final = (".csv", ".tsv", ".txt", ".xlsx", ".xls", ".ods")

People = int | PathLike[str] | Iterable[str | Person] | Roster


def load_roster(people: People) -> Roster:
    """Return the roster in a file, the one with these names, or one that is numbered from 1 to `people`.

    Raises Invalid if the file is unreadable, or if it has no people or too many.
    """
    if isinstance(people, Roster):
        roster = people
    elif isinstance(people, PathLike) or (isinstance(people, str) and people.lower().endswith(SUFFIXES)):
        roster = _read_roster(Path(people))
    elif isinstance(people, int):
        roster = Roster([Person(str(number)) for number in range(1, min(people, MAX_INVITATIONS + 1) + 1)])
    else:
        given: Iterable[str | Person] = [people] if isinstance(people, str) else people
        listed = [one if isinstance(one, Person) else Person(clean_text(str(one))) for one in given]
        roster = Roster([one for one in listed if one.name])
    if not 1 <= len(roster.people) <= MAX_INVITATIONS:
        raise Invalid(Reason.BAD_ARGUMENT, f"a roster has 1 to {MAX_INVITATIONS:,} people, one in each row")
    return roster


def _read_roster(path: Path) -> Roster:
    try:
        return parse_roster(read_file(path, max_bytes=MAX_ROSTER_BYTES))
    except NotUnicodeError as error:
        raise Invalid(Reason.UNREADABLE, f"{error}. {EXCEL_ADVICE}", path=path).with_own_remedy() from error


def find_person(people: Iterable[Person], text: str) -> Person:
    """Return the one person with this name, ID, e-mail address or key. Raises Invalid(BAD_ARGUMENT)."""
    wanted = {fold_text(clean_text(text)), fold_text(normalize_key(text))} - {""}
    found = [one for one in people if wanted & set(map(fold_text, (one.name, one.id, one.email, one.key)))]
    if len(found) != 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{text!r} matches {len(found)} people on the roster: try an e-mail or ID")
    return found[0]
