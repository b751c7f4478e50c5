"""Parses handwritten table cells: missing-value markers, and numbers in the notations of different countries."""

import re
from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.cell_text import clean_text
from zarathustra.datasets.tables.dates import is_date, parse_clock, require_dates
from zarathustra.datasets.tables.table import Ambiguity, Avoidable, Cell, refuse

# These mean "no value" among numbers and dates. In a text column only an empty cell does.
MISSING: Final = frozenset(
    {"", "-", "--", "–", "—", "?", ".", "..", "na", "n/a", "n.a.", "<na>", "nan", "nat", "null", "none", "missing"}
    | {"#n/a", "#na", "#div/0!", "#value!", "#ref!", "#num!", "#name?", "#null!", "\\n"}
    | {"unknown", "0000-00-00", "0000-00-00 00:00:00"}
)
# The texts that `pandas.read_csv` and `read_excel` read as missing by default.
PANDAS_MISSING: Final = frozenset(
    {"#N/A", "#N/A N/A", "#NA", "-1.#IND", "-1.#QNAN", "-NaN", "-nan", "1.#IND", "1.#QNAN", "<NA>"}
    | {"N/A", "NA", "NULL", "NaN", "None", "n/a", "nan", "null"}
)
BOOLEANS: Final = {"true": "1", "false": "0"}  # a boolean column is read as these numbers
POINT, COMMA = ".", ","
TWO_MEANINGS: Final = "has two meanings"  # ends the error for a number such as "1,234"
MOST: Final = 0.8  # above this fraction of numbers or dates, a column's other values count as typos
TYPICAL_OF: Final = 255  # cells, of which the median is shown
_UNIT: Final = r"(?:US|[ACR])?\$|[€£¥₹₩₽￥]|USD|EUR|GBP|CHF|JPY|CNY|INR|CAD|AUD"
_FRAME: Final = re.compile(rf"([-+]?)(?:({_UNIT}) ?)?(.*?)(?: ?({_UNIT}|%))?", re.DOTALL)
_BRACKETS: Final = re.compile(rf"((?:{_UNIT})? ?)\((.+)\)")  # accountants' minus sign
_SPACES_IN_NUMBERS: Final = re.compile(r"(?<=[0-9])[ '’](?=[0-9]{3}(?![0-9]))")
_NUMBERS: Final = {
    mark: re.compile(
        rf"[-+]?(?:(?:(?:[0-9]+|[1-9][0-9]{{0,2}}(?:[{group}][0-9]{{3}})+|[1-9][0-9]?(?:,[0-9]{{2}})+[{group}][0-9]{{3}})"
        rf"(?:[{mark}][0-9]*)?|[{mark}][0-9]+)(?:e[-+]?[0-9]+)?|inf|infinity)",
        re.IGNORECASE,
    )
    for mark, group in ((POINT, COMMA), (COMMA, POINT))
}


def is_missing(text: str) -> bool:
    """Return whether a cell in a numeric or date column is a missing-value marker, such as "N/A"."""
    return text.lower() in MISSING


def is_number(text: str) -> bool:
    """Return whether a cell is a number with either decimal mark, or a time of day."""
    return bool(_list_decimal_marks(text)) or parse_clock(text) is not None


def find_decimal_mark(cells: Iterable[Cell], default: str | None) -> str:
    """Return the decimal mark that a file's numbers use: "." or ",".

    A cell such as "1,234" is ambiguous, so the mark is taken from any cell that is not, or else from `default`. Raises
    Invalid(BAD_DATA) with the line number if cells use different marks, or if the mark remains ambiguous.
    """
    found: dict[str, Cell] = {}
    ambiguous: Cell | None = None
    for line, text in cells:
        marks = _list_decimal_marks(text) if POINT in text or COMMA in text else []
        if len(marks) == 1:
            found.setdefault(marks[0], (line, text))
        elif marks:
            ambiguous = ambiguous or (line, text)
    if len(found) > 1:
        lines = " and ".join(f"line {line}: {text!r}" for line, text in found.values())
        raise Avoidable(
            f"numbers are written in two ways, {lines}: use one decimal mark",
            ", or leave a column out with `drop` (--drop)",
        )
    if found or ambiguous is None or default is not None:
        return next(iter(found), default or POINT)
    line, text = ambiguous
    raise Avoidable(f"line {line}: {text!r} {TWO_MEANINGS}", ": set `decimal` (--decimal) to '.' or ','")


def write_with_point(text: str) -> str:
    """Rewrite a number that has a decimal comma, such as "1.234,5" as "1234.5". Any other cell stays as it is."""
    if COMMA not in _list_decimal_marks(cleaned := clean_text(text)):
        return text
    return _SPACES_IN_NUMBERS.sub("", cleaned).replace(POINT, "").replace(COMMA, POINT)


def parse_numbers(name: str, cells: Sequence[Cell], mark: str) -> NDArray[np.float64] | None:
    """Parse a text column as numbers, with NaN for missing values. Return None unless most values are numbers."""
    known = [is_number(text) for _, text in cells if not is_missing(text)]
    return None if known and np.mean(known) <= MOST else require_numbers(name, cells, mark)


def parse_dates(name: str, cells: Sequence[Cell]) -> NDArray[np.float64] | None:
    """Parse a text column as days since `EPOCH`. Return None unless all of its non-missing values are dates."""
    cells = [(line, "" if is_missing(text) else text) for line, text in cells]
    known = [text for _, text in cells if text]
    return require_dates(name, cells)[0] if known and all(map(is_date, known)) else None


def require_numbers(name: str, cells: Sequence[Cell], mark: str) -> NDArray[np.float64]:
    """Parse a column of numbers, with NaN for missing values. "12%" is 12, and a time of day is in seconds.

    Raises Invalid(BAD_DATA) with the line of a cell that is not a number, or whose unit differs from the rest.
    """
    values = np.full(len(cells), np.nan)
    units: dict[str, Cell] = {}
    for position, (line, text) in enumerate(cells):
        if is_missing(text):
            continue
        if (found := _parse_number(text, mark)) is None:
            why = f"line {line}: {text[:40]!r} is not a number, but the column {name!r} holds numbers"
            raise refuse(f"{why}: correct or empty the cell, or leave the column out")
        values[position], unit = found
        if found[0]:  # zero is the same in every unit
            units.setdefault(unit, (line, text))
    if len(units) > 1 and not (len(units) == 2 and "" in units and re.fullmatch(_UNIT, max(units))):
        lines = " and ".join(f"line {line}: {text!r}" for line, text in list(units.values())[:3])
        raise refuse(f"the column {name!r} mixes units, {lines}: convert them to one")
    return values


def find_unit(cells: Iterable[Cell], mark: str) -> str:
    """Return the unit of the first number that has one and is not zero, or an empty string."""
    numbers = filter(None, (_parse_number(text, mark) for _, text in cells))
    return next((unit for value, unit in numbers if value and unit), "")


def find_ambiguity(cells: Sequence[Cell], mark: str, unit: str) -> Ambiguity | None:
    """Return a typical cell if a column has percentages, or if none of its own cells settles the decimal mark."""
    sign = "%" if unit == "%" else "[.,][0-9]"
    texts = [text for _, text in cells if re.search(sign, text)]
    if unit != "%" and any(len(_list_decimal_marks(text)) < 2 for text in texts):
        return None
    parsed = ((_parse_number(text, mark), text) for text in texts[:: 1 + len(texts) // TYPICAL_OF])
    if not (numbers := sorted((abs(one[0]), one[0], text) for one, text in parsed if one and one[0])):
        return None
    _, value, text = numbers[len(numbers) // 2]
    if unit == "%":
        return Ambiguity(text, value, value / 100, is_plain=False)
    return Ambiguity(text, value, value * 1000 if mark in text else value / 1000, is_plain=mark in text)


def _parse_number(text: str, mark: str) -> tuple[float, str] | None:
    """Return a cell's value and unit."""
    plain, unit = _split_unit(text)
    if _NUMBERS[mark].fullmatch(plain):
        return float(plain.replace(COMMA if mark == POINT else POINT, "").replace(mark, POINT)), unit
    seconds = parse_clock(text)
    return None if seconds is None else (seconds, ":" * text.count(":"))  # "59:30" beside "1:02:03" may be minutes


def _list_decimal_marks(text: str) -> list[str]:
    """Return the decimal marks under which a cell parses as a number."""
    plain, _ = _split_unit(text)
    return [mark for mark, pattern in _NUMBERS.items() if pattern.fullmatch(plain)]


def _split_unit(text: str) -> tuple[str, str]:
    """Separate a number from its currency or percent sign, and remove spaces between thousands."""
    text = text.replace("−", "-").replace("–", "-")
    if bracketed := _BRACKETS.fullmatch(text):
        text = f"-{bracketed[1]}{bracketed[2]}"
    elif text.endswith("-"):  # as SAP writes negative numbers
        text = f"-{text[:-1]}"
    framed = _FRAME.fullmatch(text)
    if framed is None or (framed[2] and framed[4]):
        return text, ""
    return framed[1] + _SPACES_IN_NUMBERS.sub("", framed[3]), framed[2] or framed[4] or ""
