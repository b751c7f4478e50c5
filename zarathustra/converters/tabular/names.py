"""Matches the column names that a model was fitted on to the project's columns, and to their dummy columns."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.tabular.features import IGNORED
from zarathustra.formats.preprocessing import RawColumn

# Placeholders that users commonly substitute for a missing category before fitting a model.
MISSING_LABELS: Final = ("nan", "NaN", "<NA>", "None", "NA", "N/A", "", "-1", "-999", "?", "__missing__")
MISSING_WORDS: Final = tuple(
    form for word in ("missing", "unknown", "none", "null", "na") for form in (word, word.title(), word.upper())
)
DEFAULT_NAME: Final = re.compile(r"(Column_|f)?(\d+)")  # what libraries call the columns of an array
MAX_NUMERIC_DUMMIES: Final = 256
MIN_COVERAGE: Final = 0.95  # of the rows; a fold may lack a rare value


@dataclass(frozen=True)
class Dummy:
    """A column of `pandas.get_dummies`. It is 1 where the project's column `index` equals `key`, which may be NaN."""

    index: int
    key: float


def match_names(names: Sequence[str], labels: Sequence[str]) -> list[int]:
    """Return each name's position among the labels, or IGNORED.

    Case and punctuation may differ, as LightGBM changes some characters.
    """
    exact, folded = {label: index for index, label in enumerate(labels)}, [normalize_name(label) for label in labels]
    counts, taken = Counter(folded), set(names)
    loose = {name: index for index, name in enumerate(folded) if counts[name] == 1 and labels[index] not in taken}
    return [exact.get(name, loose.get(normalize_name(name), IGNORED)) if name else IGNORED for name in names]


def normalize_name(name: str) -> str:
    return re.sub(r'[\s_\[\]{}",:<]', "", name).casefold()


def are_default_names(names: Sequence[str]) -> bool:
    """Return whether these are the names that a library gives to the columns of an array."""
    matches = map(DEFAULT_NAME.fullmatch, names)
    return all(match and int(match[2]) == index for index, match in enumerate(matches))


def match_dummies(names: Sequence[str], described: Sequence[RawColumn], rows: Array) -> dict[str, Dummy]:
    """Return those of a model's columns that are dummies of the project's columns, such as `plan_basic`."""
    indices = match_names(names, [column.label for column in described])
    unknown = [name for name, index in zip(names, indices, strict=True) if name and index == IGNORED]
    prefixes = {name[:end] for name in map(normalize_name, unknown) for end in range(len(name) + 1)}
    candidates = {
        f"{column.label}_{text}": Dummy(index, key)
        for index, column in enumerate(described)
        if normalize_name(column.label) in prefixes and (column.categories or index not in indices)
        for text, key in _list_dummy_values(column, rows[:, index])
    }
    dummies, pairs = list(candidates.values()), zip(unknown, match_names(unknown, list(candidates)), strict=True)
    found = {name: dummies[position] for name, position in pairs if position != IGNORED}
    keys: Mapping[int, list[float]] = defaultdict(list)
    for dummy in found.values():
        keys[dummy.index].append(dummy.key)
    complete = {index for index in keys if described[index].categories or _are_complete(keys[index], rows[:, index])}
    return {name: dummy for name, dummy in found.items() if dummy.index in complete}


def _list_dummy_values(column: RawColumn, values: Array) -> Iterator[tuple[str, float]]:
    if column.categories:
        taken = set(map(normalize_name, column.categories))
        words = {normalize_name(word) for word in (*MISSING_LABELS, *MISSING_WORDS)} - taken - {""}
        yield from ((word, np.nan) for word in sorted(words))
        yield from ((text, code) for code, text in enumerate(column.categories))
    elif column.date_order is None and len(distinct := np.unique(values)) <= MAX_NUMERIC_DUMMIES:
        yield from ((str(number), float(number)) for number in distinct)
        yield from ((str(int(number)), float(number)) for number in distinct if float(number).is_integer())


def _are_complete(keys: Sequence[float], values: Array) -> bool:
    """Return whether dummies cover a numeric column but for one value. Otherwise `age_2` may well mean age²."""
    others = values[~np.isin(values, np.array(keys, np.float32)) & ~np.isnan(values)]
    dropped = np.unique(others, return_counts=True)[1].max(initial=0)
    return bool(len(others) - dropped <= (1 - MIN_COVERAGE) * len(values))
