"""Chooses the column that identifies students. A join code follows from its value, which is the student's key."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.spreadsheets import escape_cell
from zarathustra.core.reasons import Reason
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import fold_text
from zarathustra.sdk.competitions.host.roster_records import RosterRecord
from zarathustra.sdk.competitions.host.roster_rows import Person, Roster
from zarathustra.sdk.competitions.host.roster_tables import EMAIL, RosterTable, normalize_heading

FULL_NAME: Final = "full name"  # stands for a column, because a name can be spread over two
MIN_PLAIN_ID_LENGTH: Final = 5  # a shorter value under "ID" may be a seat or a place in a group
LIST_NUMBER: Final = re.compile(r"^\d{1,3}(?:[.)]\s*|\s+)(?=[^\W\d])")  # as in "1. Ada Okafor"
NO_NAMES: Final = Finding(
    Rule.DOUBTFUL_ROSTER,
    "No column of names was found, so nothing would show if a student's key went to another. If the roster has names, "
    "head their column 'Name'.",
)
ROW_NUMBERS: Final = Finding(
    Rule.ROW_NUMBER_IDS,
    "The IDs look like row numbers. If a student's number changes, the grade goes to somebody else. Unless you have "
    "sent codes already, delete that column.",
)


@dataclass(frozen=True)
class KeyedRoster:
    """A roster's people, each once and with a key. `rule` says where the keys are from, if the roster is a file."""

    people: Sequence[Person]
    rule: str
    findings: Sequence[Finding]
    column: str = ""


def assign_keys(roster: Roster, *, column: str | None = None, record: RosterRecord | None = None) -> KeyedRoster:
    """Take every key from one column: the given one, the one that the `record` was made with, or the safest.

    Raises Invalid(BAD_ARGUMENT) if several columns fit, or if a key is missing or shared.
    """
    if roster.table is None:
        if column is not None:
            raise Invalid(Reason.BAD_ARGUMENT, "the roster is a plain list without columns, so leave out `key` (--key)")
        return assign_earlier_keys(_strip_numbering(roster))
    columns = _list_keys_by_column(roster.people, roster.table)
    if column is None:
        column = (record and _recognize_column(columns, record)) or _choose_column(roster.table, columns)
    else:
        column = _find_heading(columns, column)
    people = [
        replace(person, key=key, name=person.name or key, email=key if EMAIL.fullmatch(key) else person.email)
        for person, key in zip(roster.people, columns[column], strict=True)
    ]
    people = _keep_issued_keys(people, roster, record)
    if missing := next((one for one in people if not one.key), None):
        why = f"line {missing.line} of the roster ({missing.name or 'no name'}) has no usable value under {column!r}"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: fill it in, delete the row, or {_suggest_columns(columns)}")
    if not any(one.email or one.name != one.id for one in roster.people):
        roster = replace(roster, findings=[*roster.findings, NO_NAMES])
    rule = f"Students are identified by {_describe_column(column)}, so those values must not change."
    remedy = f"correct {_describe_column(column)}, or {_suggest_columns(columns)}"
    return replace(_finish(roster, people, rule, remedy=remedy), column=column)


def assign_earlier_keys(roster: Roster, record: RosterRecord | None = None) -> KeyedRoster:
    """Give each person the key of release 0.6.0, or else their address, ID or name. Raises Invalid(BAD_ARGUMENT)."""
    people, findings = [], list(roster.findings)
    for one in roster.people:
        if key := roster.earlier_keys.get(one.line) or one.email or one.id or one.name:
            people.append(replace(one, key=key, name=one.name or key))
        else:
            remedy = "Add a name, an ID or an e-mail address."
            findings.append(Finding(Rule.SKIPPED_STUDENT, f"Line {one.line} gets no code.", remedy))
    if all(one.key == one.id for one in people) and _are_row_numbers([one.key for one in people]):
        findings.append(ROW_NUMBERS)
    rule, people = _describe_earlier_keys(people), _keep_issued_keys(people, roster, record)
    return _finish(replace(roster, findings=findings), people, rule, remedy="give each person their own e-mail or ID")


def _keep_issued_keys(people: Sequence[Person], roster: Roster, record: RosterRecord | None) -> list[Person]:
    """Restore the apostrophe of a key from our own sheet, if the person was invited with it.

    It may be a part of the name, or 0.12.0 may have read the sheet as a roster, without unescaping it.
    """
    issued = record.names if record and roster.is_own_sheet else {}
    return [replace(one, key=key) if fold_text(key := escape_cell(one.key)) in issued else one for one in people]


def _strip_numbering(roster: Roster) -> Roster:
    """Remove the numbers from a file's numbered list, because they change when a student is added."""
    people = [replace(one, name=LIST_NUMBER.sub("", one.name)) if one.line else one for one in roster.people]
    return replace(roster, people=people)


def normalize_key(cell: str) -> str:
    """Return a cell as a key. A spreadsheet drops a number's leading zeros, so a key has none."""
    return re.sub(r"^0+(?=\d+$)", "", clean_text(cell))


def _list_keys_by_column(people: Sequence[Person], table: RosterTable) -> dict[str, list[str]]:
    """Return the keys that each column would give."""
    columns = {heading: [normalize_key(one.cells[heading]) for one in people] for heading in table.headings}
    for heading in table.find_email_columns():  # a placeholder such as "n/a" is no key
        columns[heading] = [key if EMAIL.fullmatch(key) else "" for key in columns[heading]]
    if any(map(table.find_columns, ("name", "first", "last"))):
        return {FULL_NAME: ["" if one.name in (one.id, one.email) else one.name for one in people], **columns}
    return columns


def _recognize_column(columns: Mapping[str, Sequence[str]], record: RosterRecord) -> str | None:
    """Find the column that the host invited with: by its heading, or by its values if an export has renamed it."""
    if record.column in columns:
        return record.column
    folded = {heading: tuple(map(fold_text, keys)) for heading, keys in columns.items()}
    with_known_keys = [heading for heading, keys in folded.items() if record.names.keys() & keys]
    if len({folded[heading] for heading in with_known_keys}) > 1:  # such as the students' and their lab partners'
        why = f"the roster has values that you invited with under {' and '.join(map(repr, with_known_keys))}"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: {_suggest_columns(columns)}")
    return next(iter(with_known_keys), None)


def _choose_column(table: RosterTable, columns: Mapping[str, Sequence[str]]) -> str:
    """Prefer the e-mail address, then a student ID, then the name."""
    emails = table.find_email_columns()
    if len(emails) > 1:
        why = f"the roster has e-mail addresses under {' and '.join(map(repr, emails))}"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}: {_suggest_columns(columns)}")
    ids = [one for one in table.find_columns("id") if not _may_be_reassigned(one, columns[one])]
    for column in (*emails, *ids, FULL_NAME):
        if column in columns:
            return column
    why = "the roster has no e-mail addresses, and no known heading for a student's ID or name"
    raise Invalid(Reason.BAD_ARGUMENT, f"{why}: {_suggest_columns(columns)}")


def _may_be_reassigned(heading: str, keys: Sequence[str]) -> bool:
    """Return whether a column of IDs may only number the rows or the seats. A plain "ID" often does."""
    is_plain = normalize_heading(heading) == "id"
    is_short = max(map(len, keys)) < MIN_PLAIN_ID_LENGTH
    return (is_plain and is_short) or _are_row_numbers(keys, may_start_anywhere=is_plain)


def _are_row_numbers(keys: Sequence[str], *, may_start_anywhere: bool = False) -> bool:
    """Return whether keys count the rows, as 1, 2, 3 or S01, S02 do."""
    numbers = [int(found[1]) for key in keys if (found := re.fullmatch(r"\D*(\d{1,9})\.?", key))]
    if not numbers or len(numbers) < len(list(filter(None, keys))):
        return False
    start = min(numbers) if may_start_anywhere else 0
    return max(numbers) - start <= 2 * len(numbers)


def _find_heading(columns: Mapping[str, Sequence[str]], wanted: str) -> str:
    found = [wanted] if wanted in columns else [one for one in columns if fold_text(one) == fold_text(wanted)]
    if not found:
        raise Invalid(Reason.BAD_ARGUMENT, f"the roster has no column {wanted!r}: {_suggest_columns(columns)}")
    return found[0]


def _suggest_columns(columns: Mapping[str, Sequence[str]]) -> str:
    complete = [repr(name) for name, keys in columns.items() if all(keys) and 2 * len(set(keys)) > len(keys)]
    examples = f" ({', '.join(complete[:8])})" if complete else ""
    return f"pass `key` (--key) with the column that identifies students{examples}"


def _describe_column(column: str) -> str:
    return "their names" if column == FULL_NAME else f"the column {column!r}"


def _describe_earlier_keys(people: Sequence[Person]) -> str:
    if not any(one.line for one in people):  # the names or numbers came from the caller, and not from a file
        return ""
    if not any(one.cells for one in people):
        return f"The roster is a plain list. Each line, such as {people[0].key!r}, is one person, and must not change."
    sources = " or ".join(dict.fromkeys(map(_describe_source, people)))
    return f"People are identified by {sources}, so those values must not change."


def _describe_source(person: Person) -> str:
    for heading, cell in person.cells.items():
        if clean_text(cell) == person.key:
            return _describe_column(heading)
    return "their names" if person.key == person.name else "their whole lines"


def _finish(roster: Roster, people: Sequence[Person], rule: str, *, remedy: str) -> KeyedRoster:
    """Merge the rows of a student who is in two sections, and refuse two people with one key."""
    unique: dict[str, Person] = {}
    for person in people:
        first = unique.setdefault(fold_text(person.key), person)
        if first is person:
            continue
        may_be_namesake = not (person.email or person.id) and person.key == person.name
        if first != person or may_be_namesake:
            count = sum(fold_text(one.key) == fold_text(person.key) for one in people)
            raise Invalid(Reason.BAD_ARGUMENT, f"{person.key!r} is listed {count} times: {remedy}")
    return KeyedRoster(list(unique.values()), rule, roster.findings)
