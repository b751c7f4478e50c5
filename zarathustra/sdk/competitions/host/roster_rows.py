"""Turns the rows of a roster file into people, and reports anybody whom that may leave out."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.spreadsheets import unescape_cell
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text
from zarathustra.sdk.competitions.host.earlier_keys import find_earlier_keys
from zarathustra.sdk.competitions.host.roster_tables import (
    EMAIL,
    HEADINGS,
    OTHER_PEOPLE,
    RosterTable,
    decode_roster,
    find_table,
    list_lines,
    normalize_heading,
)

CANVAS_PLACEHOLDERS: Final = ("Points Possible", "Student, Test", "Test Student")
BLACKBOARD_PREVIEW: Final = "_previewuser"  # ends the username of a teacher's test account
FENCE: Final = re.compile(r"(```|~~~)[`~]*\w*")  # around a list that was copied from Markdown
PARTNERS: Final = re.compile("partner|teammate|member")  # in a heading
SUMMARY_LABELS: Final = ("total", "sum", "count", "average")
ROW_LABELS: Final = ("Date", "Points", "Class average")  # of Google Classroom
OWN_SHEETS: Final = ({"name", "code"}, {"name", "link"}, {"name", "status", "entries"})  # their headings
CROWDED_LINE: Final = "Line {line} has several e-mail addresses, but counts as one person. Give each a line."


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
        findings: The parts of the file that may hide a student.
        is_own_sheet: Whether `invite` or `grades` wrote the file. Its cells and keys are then unescaped.
    """

    people: Sequence[Person]
    table: RosterTable | None = None
    earlier_keys: Mapping[int, str] = field(default_factory=dict)
    findings: Sequence[Finding] = ()
    is_own_sheet: bool = False


def parse_roster(raw: bytes) -> Roster:
    """Parse a table, or else one name per line. Raises Invalid or NotUnicodeError if the file is unreadable."""
    text, warnings = decode_roster(raw)
    table = find_table(text)
    lines = {line: content for line, content in list_lines(text).items() if not FENCE.fullmatch(content)}
    if table is None:
        crowded = [line for line, name in lines.items() if len(set(EMAIL.findall(name))) > 1]
        findings = Finding.each(Rule.DOUBTFUL_ROSTER, warnings)
        findings += [Finding(Rule.SKIPPED_STUDENT, CROWDED_LINE.format(line=line)) for line in crowded]
        return Roster([Person(name, line=line) for line, name in lines.items()], findings=findings)
    table = replace(table, rows={line: row for line, row in table.rows.items() if line in lines})
    earlier_keys = find_earlier_keys(text)
    if is_own_sheet := _is_own_sheet(table):
        table = _unescape_rows(table)
        earlier_keys = {line: unescape_cell(key) for line, key in earlier_keys.items()}
    people, labels = _list_students(table)
    rows = {one.line: table.rows[one.line] for one in people}
    doubtful = [line for line in table.title_lines if EMAIL.search(lines.get(line, ""))] + labels
    warnings += [f"Line {line} is left out, because it seems to be a heading: {lines[line][:60]}" for line in doubtful]
    wrapped = [line for line, row in rows.items() if any(len(cell.splitlines()) > 1 for cell in row.values())]
    warnings += [f"A quoted cell in line {line} spans several lines. Check that it hides nobody." for line in wrapped]
    findings = [*Finding.each(Rule.DOUBTFUL_ROSTER, warnings), *_check_partners(table, people)]
    return Roster(people, replace(table, rows=rows), earlier_keys, findings, is_own_sheet)


def _is_own_sheet(table: RosterTable) -> bool:
    return any(headings <= set(table.headings) for headings in OWN_SHEETS)


def _unescape_rows(table: RosterTable) -> RosterTable:
    rows = {line: {name: unescape_cell(cell) for name, cell in row.items()} for line, row in table.rows.items()}
    return replace(table, rows=rows)


def _check_partners(table: RosterTable, students: Sequence[Person]) -> Iterator[Finding]:
    """Find lab partners whose addresses have no row of their own, as on a sign-up sheet for pairs."""
    listed = {fold_text(student.email) for student in students}
    for heading in table.headings:
        if not PARTNERS.search(normalize_heading(heading)):
            continue
        addresses = EMAIL.findall(" ".join(table.list_values(heading)))
        if unlisted := [address for address in addresses if fold_text(address) not in listed]:
            examples = ", ".join(map(repr, unlisted[:3]))
            message = f"People under {heading!r}, such as {examples}, get no link or grade."
            yield Finding(Rule.SKIPPED_STUDENT, message, "Give each a row.")


def _list_students(table: RosterTable) -> tuple[list[Person], list[int]]:
    """Return a person for each row, except for the dates, points, totals and test accounts that grade books add.

    Also return the lines that are taken for such labels only because of their position.
    """
    columns = {name: table.find_columns(name) for name in HEADINGS} | {"email": table.find_email_columns()}
    if not (columns["name"] or columns["first"] or columns["last"]):
        columns["name"] = _guess_name_column(table)
    students: list[Person] = []
    guessed_labels = []
    for line, cells in table.rows.items():
        person = _parse_row(line, cells, columns)
        lacks_identifier = bool(columns["email"] or columns["id"]) and not (person.email or person.id)
        # A label in any language stands above the first student, and fills at most one of two name columns.
        lacks_name = not person.name or (bool(columns["first"] and columns["last"]) and person.name in cells.values())
        if (lacks_identifier and person.name in ROW_LABELS) or _is_summary(person) or _is_test_account(person):
            continue
        is_label = lacks_identifier and lacks_name and not students
        if not is_label:
            students.append(person)
        elif person.name:
            guessed_labels.append(line)
    return students, guessed_labels


def _is_summary(person: Person) -> bool:
    """Return whether a row is like "Total, 27": it has no other words."""
    words = [cell.lower().rstrip(":") for cell in person.cells.values() if any(map(str.isalpha, cell))]
    return len(words) == 1 and words[0] in SUMMARY_LABELS


def _is_test_account(person: Person) -> bool:
    is_preview = any(cell.lower().endswith(BLACKBOARD_PREVIEW) for cell in person.cells.values())
    return is_preview or person.name in CANVAS_PLACEHOLDERS


def _guess_name_column(table: RosterTable) -> list[str]:
    """Return the likeliest column of distinct words, if any. A guessed name is only shown, and is never a key."""

    def has_names(heading: str) -> bool:
        values = table.list_values(heading)
        is_text = not any(character.isdigit() or character == "@" for character in "".join(values))
        return is_text and 2 * len(set(values)) > len(table.rows)

    found = [one for one in table.headings if has_names(one) and not OTHER_PEOPLE.search(normalize_heading(one))]
    return sorted(found, key=lambda heading: "name" not in normalize_heading(heading))[:1]


def _parse_row(line: int, cells: Mapping[str, str], columns: Mapping[str, Sequence[str]]) -> Person:
    def get(name: str) -> str:
        return clean_text(next(filter(None, map(cells.get, columns[name])), ""))

    first, last = get("first"), get("last") or get("name")  # beside a first name, "Name" can be the surname
    has_full_name = {*first.split()} < {*get("name").split()}
    name = get("name") if has_full_name else f"{first} {last}".strip()
    email = get("email") if EMAIL.fullmatch(get("email")) else ""
    return Person(name or email or get("id"), get("id"), email, line=line, cells=cells)
