"""Types that all table readers share: the column selection, the unparsed table, and the parsed table."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from importlib import import_module
from pathlib import Path
from typing import Any, Final, Literal, Self

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from zarathustra.core.cell_text import clean_text
from zarathustra.core.decoding import EXCEL_ADVICE, NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import unescape_cell
from zarathustra.core.reasons import Reason
from zarathustra.starter_kit.install_source import build_install_hint

MAX_CELLS: Final = 24_000_000  # more than a training set and a test set can hold; larger tables are sampled
MAX_NAMES_SHOWN: Final = 20
INDEX_COLUMNS: Final = ("column 1", "Unnamed: 0")  # the unnamed index that pandas and R write, as we and pandas read it
SPLIT_COLUMN: Final = "zarathustra_split"

Kind = Literal["number", "date", "days", "text"]  # "days": dates, or float32 days since 2000-01-01
Cell = tuple[int, str]  # line number and text


@dataclass(frozen=True)
class Ambiguity:
    """A typical cell of a column whose numbers have two meanings, such as "1,659" or "12%". It was read as `value`.

    `is_plain` means that its only mark was taken for the decimal mark.
    """

    text: str
    value: float
    other: float
    is_plain: bool


class Avoidable(Invalid):
    """Unreadable data that an option of `project init` gets around. `plain` is the message without that advice."""

    def __init__(self, plain: str, advice: str) -> None:
        super().__init__(Reason.BAD_DATA, plain + advice)
        self.plain = plain


@dataclass(frozen=True)
class Table:
    """Parsed columns by name, and `notes` for the user on what was changed or left out.

    Numbers and dates (days since 2000-01-01 UTC) are float64 with NaN for missing values. Texts are object arrays with
    None for missing values. Images and vectors are arrays with more dimensions. `decimal` is the file's decimal mark,
    and `dates` maps each date column to the order of its fields ("ymd", "dmy" or "mdy"), or to "unix". `text` names the
    only input column, if it holds sentences. `units` has the currency or percent sign of numeric columns. A table
    for training has the `lines` of its `RawTable`, and `subsets` if it came with its own split. A folder's table has
    the path of each row in `files`. `spellings` has the file's own text for each cleaned text of the target.
    """

    columns: Mapping[str, NDArray[Any]]
    target: str
    notes: Mapping[str, str] = field(default_factory=dict)
    decimal: str = "."
    dates: Mapping[str, str] = field(default_factory=dict)
    text: str | None = None
    units: Mapping[str, str] = field(default_factory=dict)
    ambiguous: Mapping[str, Ambiguity] = field(default_factory=dict)
    lines: NDArray[np.int64] = field(default_factory=lambda: np.empty(0, np.int64), compare=False)
    subsets: NDArray[np.int64] | None = field(default=None, compare=False)
    files: Sequence[str] = field(default=(), compare=False)
    spellings: Mapping[str, str] = field(default_factory=dict, compare=False)


@dataclass(frozen=True)
class Request:
    """Selects the columns to read: all except `dropped` for training, and only `needed` for prediction.

    For prediction, no row is left out. If the caller knows a file's column `names`, or the `ids` in its first needed
    column, these help to recognize its header and its last rows. Among the columns that the source has as text, the
    `numeric` ones are known to hold numbers or times, and `classes` are known not to.
    """

    needed: Sequence[str]
    dropped: Sequence[str] = ()
    is_training: bool = True
    names: Sequence[str] = ()
    ids: frozenset[str] = frozenset()
    numeric: Sequence[str] = ()
    classes: Sequence[str] = ()

    def select(self, names: Sequence[str]) -> list[int]:
        """Return the positions of the requested columns. Raises Invalid(BAD_DATA) if one is absent or ambiguous."""
        unique = list(dict.fromkeys(names))
        folded = set(map(fold_name, unique))
        if not self.is_training and (absent := [name for name in self.needed if fold_name(name) not in folded]):
            raise refuse(
                f"the data lacks columns that the model needs: {_format_names(absent)} (it has {_format_names(unique)})"
            )
        needed = {find_column(name, unique) for name in self.needed}
        dropped = {found for name in self.dropped for found in _find_column_or_its_fields(name, unique)}
        if both := needed & dropped:
            raise refuse(f"the column {min(both)!r} is needed, so it cannot be dropped")
        chosen = set(unique) - dropped if self.is_training else needed
        if repeated := [name for name, count in Counter(names).items() if count > 1 and name in chosen]:
            raise Avoidable(
                f"the column {repeated[0]!r} appears twice: rename one", ", or leave both out with `drop` (--drop)"
            )
        return [position for position, name in enumerate(names) if name in chosen]


@dataclass(frozen=True)
class RawTable:
    """The requested columns of a table file, before their cells are parsed.

    `lines` has each row's line number in the file, or its position from 1 if the format has no lines. `is_typed` is
    true if the format declares column types, in which case strings of digits stay text. `decimal` is the decimal mark
    that the format suggests, if any.

    `declared_texts` names the columns that the source itself has as text. Those in `codes` stay text, although they
    would be read as numbers, booleans or dates from a CSV file.
    """

    cells: pa.Table
    lines: NDArray[np.int64]
    notes: Mapping[str, str] = field(default_factory=dict)
    is_typed: bool = False
    decimal: str | None = None
    declared_texts: frozenset[str] = frozenset()
    codes: frozenset[str] = frozenset()

    def keep(self, mask: NDArray[np.bool_], notes: Mapping[str, str]) -> Self:
        """Return the rows where `mask` is true. `notes` are added if any row is left out."""
        if mask.all():
            return self
        return replace(self, cells=self.cells.filter(mask), lines=self.lines[mask], notes={**self.notes, **notes})


def find_column(name: str, names: Sequence[str]) -> str:
    """Return a column's name as the table spells it. Raises Invalid(BAD_DATA), listing the table's columns."""
    found = [name] if name in names else [one for one in names if fold_name(one) == fold_name(name)]
    if not names:
        raise refuse(f"there is no column {name!r}: add it to the table")
    if len(found) != 1:
        raise refuse(f"there is no column {name!r}: name one of {_format_names(names)}")
    return found[0]


def _format_names(names: Sequence[str]) -> str:
    shown = ", ".join(repr(one[:60]) for one in names[:MAX_NAMES_SHOWN]) or "none"
    return shown + (f" and {len(names) - MAX_NAMES_SHOWN} more" if len(names) > MAX_NAMES_SHOWN else "")


def _find_column_or_its_fields(name: str, names: Sequence[str]) -> list[str]:
    """Resolve a column name to a list: the column itself, or the columns `name.field` if it was nested."""
    fields = [one for one in names if one.startswith(f"{name}.")]
    return fields if fields and name not in names else [find_column(name, names)]


def fold_name(name: str) -> str:
    """Normalize a column name for case-insensitive comparison."""
    return unescape_cell(clean_text(name)).casefold()


def clean_names(names: Sequence[str]) -> list[str]:
    """Return cleaned column names. An unnamed column is named after its position."""
    return [clean_text(name) or f"column {number}" for number, name in enumerate(names, start=1)]


def sample_row_mask(rows: int, limit: int) -> NDArray[np.bool_]:
    """Return the mask of a seeded random sample of at most `limit` rows."""
    mask = np.full(rows, rows <= limit)
    if rows > limit:
        mask[np.random.default_rng(0).choice(rows, limit, replace=False)] = True
    return mask


def refuse(why: str, **details: object) -> Invalid:
    """Build the Invalid(BAD_DATA) error for data that cannot be read. The caller raises it."""
    return Invalid(Reason.BAD_DATA, why, **details)


def explain_encoding_error(error: NotUnicodeError, path: Path, *, is_table: bool = False) -> Invalid:
    """Build the Invalid(BAD_DATA) error for a data file that is not Unicode. The caller raises it."""
    return refuse(f"{error}. {EXCEL_ADVICE}" if is_table else str(error), path=path).with_own_remedy()


def import_optional(module: str, purpose: str) -> Any:
    """Import a module of the extra `data`. Raises Invalid(BAD_SETTING) with the command that installs it."""
    try:
        return import_module(module)
    except ImportError as error:
        message = f"{purpose} need more packages: {build_install_hint('data')}"
        raise Invalid(Reason.BAD_SETTING, message) from error
