"""Texts that are made from numbers and dates, such as the key "2023-4".

The engine has no strings. A lookup therefore splits its own keys into the text's parts, and compares those.
"""

import operator
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial, reduce
from itertools import accumulate
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import where
from zarathustra.converters.tracing import dates, zones
from zarathustra.converters.tracing.choices import (
    MAX_COMBINATIONS,
    build_constant,
    count_combinations,
    find_rows,
    is_constant,
    list_ranges,
    single_out,
    tabulate,
)
from zarathustra.converters.tracing.symbols import (
    Choice,
    Digits,
    Moment,
    Number,
    Series,
    Text,
    compute,
    get_source,
    sample,
    to_floats,
    write_text,
)

OTHER: Final = "\N{REPLACEMENT CHARACTER}other"  # stands for all texts that a lookup does not have
NUMBER: Final = re.compile(r"-?(\d+(\.\d+)?(e[-+]\d+)?|inf)")
MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")


def join_texts(*operands: Text | Choice | str) -> Text | Choice:
    """Concatenate texts. The result is a `Choice` if it has few possible values."""
    given = [build_constant(one) if isinstance(one, str) else one for one in operands]
    text = Text(tuple(part for one in given for part in (one.parts if isinstance(one, Text) else [one])))
    choices = [part for part in text.parts if isinstance(part, Choice)]
    is_small = len(choices) == len(text.parts) and count_combinations(choices) <= MAX_COMBINATIONS
    return tabulate(partial(write_text, text), *choices) if is_small else text


def single_out_texts(text: Text, wanted: Iterable[Any]) -> Choice:
    """Return a text as a choice between these texts, NaN, and one text that stands for all others."""
    known = [set(part.values.dropna()) if isinstance(part, Choice) else None for part in text.parts]
    gaps = {one for part in text.parts if isinstance(part, Digits) for one in _single_out_part(part, []).values[-1:]}
    splits = [pieces for one in dict.fromkeys(wanted) if isinstance(one, str) for pieces in _split(one, known, gaps)]
    splits = splits or [(OTHER,) * len(known)]  # a lookup needs at least one key
    table = [pd.Series(column, dtype=object) for column in zip(*splits, strict=True)]
    parts = list(map(_single_out_part, text.parts, table))
    has_gap = reduce(partial(tabulate, operator.or_), [tabulate(pd.isna, part) for part in parts])
    rows, listed = find_rows(parts, table), pd.Series([*map("".join, splits), OTHER])
    key = replace(rows.key, source=where(compute(has_gap)[0], np.nan, rows.key.value))
    return Choice(key, pd.Series([*listed.take(rows.values[:-1]), np.nan]), listed.dtype)


def _split(text: str, known: Sequence[set[str] | None], gaps: set[Any]) -> Iterator[tuple[str, ...]]:
    """Yield every way to split a text into one of each part's `known` values. None stands for a number or a gap."""
    for end in range(len(text) + 1) if len(known) > 1 else [len(text)]:
        if (NUMBER.fullmatch(text[:end]) or text[:end] in gaps) if known[0] is None else text[:end] in known[0]:
            yield from ((text[:end], *rest) for rest in (_split(text[end:], known[1:], gaps) if known[1:] else [()]))


def _single_out_part(part: Choice | Digits, pieces: Series) -> Choice:
    if isinstance(part, Choice):
        return part
    numbers = [float(one) for one in set(pieces) if NUMBER.fullmatch(one)]
    return tabulate(part.write, single_out(part.number, numbers))


def list_texts(text: Text) -> Choice:
    """Return a text as a choice between its values for a range of each of its numbers."""
    return tabulate(partial(write_text, text), *list_ranges(list(map(get_source, text.parts))))


def rewrite_number(text: Text, function: Callable[[Series], Series]) -> Text | None:
    """Apply a function that leaves a number readable, such as `zfill`. Return None unless the text is one number."""
    part = text.parts[0]
    if len(text.parts) > 1 or not isinstance(part, Digits):
        return None
    return Text((Digits(part.number, lambda values: function(part.write(values))),))


def _measure(part: Choice | Digits) -> int | None:
    if isinstance(part, Digits):
        return part.width
    lengths = set(map(len, part.values.dropna()))
    return lengths.pop() if len(lengths) == 1 else None


def slice_text(text: Text, key: Any) -> Text | Choice | None:
    """Return a slice that consists of whole parts of fixed width, such as a date's month, and otherwise None."""
    widths = [width for part in text.parts if (width := _measure(part))]
    if len(widths) < len(text.parts) or not isinstance(key, slice):
        return None
    starts, (start, stop, step) = [0, *accumulate(widths)], key.indices(sum(widths))
    if step != 1 or start >= stop or not {start, stop} <= set(starts):
        return None
    return join_texts(Text(text.parts[starts.index(start) : starts.index(stop)]))


def split_text(text: Text, separator: str) -> list[Text | Choice] | None:
    """Split a text whose separators are parts of their own, as in a date. Return None for any other."""
    groups: list[list[Choice | Digits]] = [[]]
    for part in text.parts:
        if isinstance(part, Choice) and set(part.values) == {separator}:
            groups.append([])
        elif not part.width if isinstance(part, Digits) else any(separator in one for one in part.values.dropna()):
            return None
        else:
            groups[-1].append(part)
    return [join_texts(Text(tuple(group))) for group in groups] if len(groups) > 1 and all(groups) else None


def list_digit_groups(text: Text) -> list[tuple[Number | Choice, int]] | None:
    """Return the numbers and their place values, if a text consists of digits in fixed places as "202304" does."""
    groups, place = [], 1
    for part in reversed(text.parts):
        width = _measure(part)
        if not width or (isinstance(part, Choice) and not all(map(str.isdigit, part.values.dropna()))):
            return None
        groups.append((_read_field(part), place))
        place *= 10**width
    return groups


def parse_date(text: Text, parsed: Series) -> Moment | None:
    """Return the date that a text spells out, if each varying part is one field of the `parsed` sample, or None."""
    unused = [_read_field(part) for part in text.parts if isinstance(part, Digits) or not is_constant(part)]
    fields: dict[str, Any] = {}
    for name in dates.FIELDS:
        values = getattr(parsed.dropna().dt, name)
        if matching := [one for one in unused if np.array_equal(to_floats(sample(one))[values.index], values)]:
            fields[name] = unused.pop(unused.index(matching[0]))
        elif values.nunique() != 1:
            return None
        elif values.iloc[0]:
            fields[name] = values.iloc[0]
    return None if unused else zones.localize(dates.build_date(fields), parsed.dt.tz)


def _read_field(part: Choice | Digits) -> Number | Choice:
    def read(text: str) -> float:
        word = text.strip(" -/:.").lower()
        return int(word) if word.isdecimal() else MONTHS.index(word[:3]) + 1 if word[:3] in MONTHS else np.nan

    return part.number if isinstance(part, Digits) else tabulate(lambda x: x.astype(object).map(read, "ignore"), part)
