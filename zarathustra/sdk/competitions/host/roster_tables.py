"""Finds the table in a roster file: its delimiter, its header, and the columns that describe a person."""

import csv
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from io import StringIO
from typing import Final

from zarathustra.core.config_files import decode_text
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text

MAX_TITLE_LINES: Final = 10  # above the header
NAME_PARTS: Final = 2  # a line such as "Lee, Zoë" is one name, and no row of a table
DELIMITERS: Final = ",;\t"
WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
EMAIL: Final = re.compile(r"[^\s@,;<>]+@[^\s@,;<>]+\.[^\s@,;<>]+")
# Each field's headings without case and punctuation. Join codes depend on the chosen column, so keep their order.
HEADINGS: Final = {
    "email": "email emailaddress studentemail emailadresse mail courriel adressedecourriel correo direccióndecorreo",
    "id": "studentid studentnumber sisuserid orgdefinedid idnumber matrikelnummer studentno studentnummer matricule "
    "matricola matrícula 学号 学籍番号 학번 identifier username sisloginid userid id",
    "name": "fullname studentname student displayname name vollständigername nomcomplet nombrecompleto naam namn navn "
    "фио 姓名 氏名 이름 pupil pupilname learner",
    "first": "firstname givenname forename vorname prénom nombre nome voornaam förnamn fornavn etunimi imię имя",
    "last": "lastname surname familyname nachname nom nomdefamille apellidos apellido cognome sobrenome achternaam "
    "efternamn efternavn etternavn sukunimi nazwisko фамилия",
}
OTHER_PEOPLE: Final = re.compile(
    "parent|father|mother|guardian|advis[eo]r|supervisor|tutor|teacher|instructor|partner|reviewer"
)
KNOWN_HEADINGS: Final = frozenset(" ".join(HEADINGS.values()).split())

Rows = list[tuple[int, list[str]]]  # each row's line number and cells


@dataclass(frozen=True)
class RosterTable:
    """A roster's rows by line number. Each row has a cell for each heading, and headings are unique."""

    headings: Sequence[str]
    rows: dict[int, dict[str, str]]
    title_lines: Sequence[int]

    def list_values(self, heading: str) -> list[str]:
        """Return the cells of a column that are not empty."""
        return [row[heading] for row in self.rows.values() if row[heading]]

    def find_columns(self, field: str) -> list[str]:
        """Return the filled columns with a known heading for a field of `HEADINGS`, the most specific first."""
        found = [one for known in HEADINGS[field].split() for one in self.headings if normalize_heading(one) == known]
        return [one for one in found if self.list_values(one)]

    def find_email_columns(self) -> list[str]:
        """Return the columns that may have the students' e-mail addresses. A known heading rules out the others."""
        own = [one for one in self.headings if not OTHER_PEOPLE.search(normalize_heading(one))]
        found = [one for one in own if _is_usual(EMAIL.fullmatch, self.list_values(one))]
        known = [one for one in self.find_columns("email") if any(map(EMAIL.fullmatch, self.list_values(one)))]
        return known[:1] or found


def decode_roster(raw: bytes) -> tuple[str, list[str]]:
    """Return a roster as text, with warnings about unread sheets. Raises Invalid or NotUnicodeError."""
    if raw.startswith(WORKBOOKS):
        from zarathustra.datasets.tables.workbooks import convert_first_sheet  # pyarrow is slow to import

        text, other_sheets = convert_first_sheet(raw)
        return text, [f"The sheet {name!r} is left out, because only the first is read." for name in other_sheets]
    return decode_text(raw), []


def list_lines(text: str) -> dict[int, str]:
    """Return the lines that are not empty, by their numbers."""
    lines = enumerate(map(clean_text, StringIO(text, newline="")), start=1)
    return {number: line for number, line in lines if line}


def split_rows(text: str) -> list[Rows]:
    """Split a text into rows, once for each usual delimiter. Raises Invalid(UNREADABLE)."""
    tables = []
    for delimiter in DELIMITERS:
        reader = csv.reader(StringIO(text, newline=""), delimiter=delimiter, skipinitialspace=True)
        rows, line = Rows(), 1
        try:
            for cells in reader:
                rows.append((line, [cell.strip() for cell in cells]))
                line = reader.line_num + 1
        except csv.Error as error:
            raise Invalid(Reason.UNREADABLE, f"the roster is not a CSV file: {error}") from error
        tables.append(rows)
    return tables


def normalize_heading(heading: str) -> str:
    return "".join(filter(str.isalnum, fold_text(heading)))


def find_known_header(tables: Sequence[Rows], known: frozenset[str]) -> Rows | None:
    """Return the rows from the one with the most `known` headings on, or None if no row looks like a header."""

    def count_headings(row: tuple[int, list[str]]) -> int:
        return len(known.intersection(map(normalize_heading, row[1])))

    candidates = [rows[start:] for rows in tables for start in range(min(len(rows), MAX_TITLE_LINES))]
    if not candidates:
        return None
    rows = max(candidates, key=lambda one: count_headings(one[0]))
    # A single word such as "Student" is somebody's name or role if it is below the first line, or repeated.
    needed = 1 if rows in tables and not any(map(count_headings, rows[1:2])) else 2
    if count_headings(rows[0]) < needed:
        return None
    has_one_column = len(rows[0][1]) == 1  # then a comma is part of a name
    return [(line, [", ".join(cells)]) for line, cells in rows] if has_one_column else rows


def find_table(text: str) -> RosterTable | None:
    """Return the table in a text, or None if the text is a list of names. Raises Invalid."""
    tables = split_rows(text)
    rows = find_known_header(tables, KNOWN_HEADINGS)
    if rows is None or any(map(EMAIL.fullmatch, rows[0][1])):
        rows = _find_unknown_header(tables)
    if rows is None:
        return None
    (header_line, header), *body = rows
    headings = _name_columns(header, max(_measure_width(cells) for _, cells in rows))
    _validate_quotes(body, _measure_width(header) or len(headings))
    _validate_single_list(header, body)
    empty = dict.fromkeys(headings, "")
    filled = {line: empty | dict(zip(headings, cells, strict=False)) for line, cells in body if any(cells)}
    return RosterTable(headings, filled, [line for line in list_lines(text) if line < header_line])


def _find_unknown_header(tables: Sequence[Rows]) -> Rows | None:
    """Recognize a table by its values. Return its rows from the header on, which is empty if the file has none."""

    def rate_delimiter(rows: Rows) -> tuple[int, int]:
        cells = [cell for _, row in rows for cell in row]
        return sum(map(_is_identifier, cells)), len(cells)

    rows = [row for row in max(tables, key=rate_delimiter) if any(row[1])]
    if not rows:
        return None
    header = max(rows[:MAX_TITLE_LINES], key=lambda row: _measure_width(row[1]))
    if _measure_width(header[1]) == 1:
        has_heading = "mail" in normalize_heading(header[1][0]) and "@" not in header[1][0]
        return rows if has_heading and rows[1:] and all(EMAIL.fullmatch(row[0]) for _, row in rows[1:]) else None
    body = [cells for _, cells in rows[rows.index(header) :]]
    tabular = sum(len(cells) > NAME_PARTS or any(map(_is_identifier, cells)) for cells in body)
    if 2 * tabular < len(rows) - 1 or not tabular:
        return None
    is_person = any(map(EMAIL.fullmatch, header[1])) or any(map(_is_identifier, header[1][:NAME_PARTS]))
    return [(0, []), *rows] if is_person else rows[rows.index(header) :]


def _validate_quotes(rows: Rows, width: int) -> None:
    """Raise Invalid(BAD_DATA) if a cell has swallowed the next row. A comment of several lines is fine."""
    for line, cells in rows:
        later_lines = [text for cell in cells for text in cell.splitlines()[1:]]
        if any(text.count(delimiter) >= width - 1 for text in later_lines for delimiter in DELIMITERS):
            why = f"the roster's row in line {line} runs on into the next ones: look for an unclosed quote"
            raise Invalid(Reason.BAD_DATA, why)


def _validate_single_list(header: Sequence[str], rows: Rows) -> None:
    """Raise Invalid(BAD_DATA) if a row has two people, as in a list that was printed in two columns."""
    headings = list(map(normalize_heading, header))
    for known in sorted(KNOWN_HEADINGS.intersection(headings)):
        for line, cells in rows:
            values = {fold_text(cell) for one, cell in zip(headings, cells, strict=False) if one == known and cell}
            if len(values) > 1:
                why = f"the roster has two columns {header[headings.index(known)]!r}, which differ in line {line}"
                raise Invalid(Reason.BAD_DATA, f"{why}: give each student a row, or rename one of the columns")


def _name_columns(header: Sequence[str], width: int) -> list[str]:
    names: list[str] = []
    for number, heading in enumerate(map(clean_text, [*header, *[""] * width][:width]), start=1):
        names.append(heading if heading and heading not in names else f"{heading or 'column'} {number}")
    return names


def _measure_width(cells: Sequence[str]) -> int:
    return max((number for number, cell in enumerate(cells, start=1) if cell), default=0)


def _is_identifier(cell: str) -> bool:
    """Return whether a cell is an e-mail address, a number, or an ID such as s0412."""
    return bool(EMAIL.fullmatch(cell) or re.fullmatch(r"\d+|[\w-]*\d{3}[\w-]*", cell))


def _is_usual(test: Callable[[str], object], values: Iterable[str]) -> bool:
    results = [bool(test(one)) for one in values]
    return any(results) and 2 * sum(results) >= len(results)
