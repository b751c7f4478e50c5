"""The parts of a date as traced columns: as numbers, and as the text of `strftime`."""

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import pandas as pd

from zarathustra.converters.graph.calendar import extract_date_part, remainder
from zarathustra.converters.tracing import dates, texts
from zarathustra.converters.tracing.choices import build_choice, tabulate
from zarathustra.converters.tracing.errors import refuse_call
from zarathustra.converters.tracing.symbols import (
    Choice,
    Digits,
    Moment,
    Number,
    Series,
    Text,
    build_number,
    compute,
    sample,
)

PART_RANGES: Final = {
    "quarter": range(1, 5),
    "month": range(1, 13),
    "week": range(1, 54),
    "day_of_year": range(1, 367),
    "day": range(1, 32),
    "days_in_month": range(28, 32),
    "day_of_week": range(7),
    "is_leap_year": range(2),
    "hour": range(24),
    "minute": range(60),
    "second": range(60),
}
# For each part: the directives that depend on nothing else, and the step that leads through its values.
DIRECTIVES: Final = {
    "month": ("mbB", "MS"),
    "day": ("de", "D"),
    "day_of_week": ("aAwu", "D"),
    "hour": ("HIp", "h"),
    "minute": ("M", "min"),
    "second": ("S", "s"),
}
MONDAY: Final = "2001-01-01"
PERIOD_FORMATS: Final = {"D": "%F", "M": "%Y-%m", "Q-DEC": "%YQ%q", "Y-DEC": "%Y"}


def compute_part(part: str, moment: Moment) -> Number | Choice:
    """Return one of DATE_PARTS of a naive date."""
    day, second = dates.get_parts(moment)
    value = extract_date_part(part, day, None if moment.second == 0 else second)
    real = sample(Moment(day, second)).dt
    dtype = (real.isocalendar().week if part == "week" else getattr(real, part)).dtype
    if part not in PART_RANGES:
        return build_number(value, dtype, has_same_bits=True)
    choice = build_choice(value, PART_RANGES[part], dtype)
    return replace(choice, values=choice.values == 1) if part == "is_leap_year" else choice


def name_part(part: str, moment: Moment, write: Callable[[Any], Series]) -> Choice:
    """Apply a function of `.dt` whose result only depends on one part of the date."""
    keys, choice = PART_RANGES[part], compute_part(part, moment)
    assert isinstance(choice, Choice)  # noqa: S101
    names = write(pd.Series(pd.date_range(MONDAY, periods=len(keys), freq=DIRECTIVES[part][1]), keys).dt)
    return tabulate(lambda values: values.map(names), choice)


def format_date(moment: Moment, pattern: str) -> Text | Choice:
    """Return a naive date as `strftime` writes it."""
    pieces = re.findall(r"%-?.|[^%]+", pattern.replace("%F", "%Y-%m-%d").replace("%T", "%H:%M:%S"))
    return texts.join_texts(*(_format_piece(moment, one) if one[0] == "%" else one for one in pieces))


def _format_piece(moment: Moment, directive: str) -> Text | Choice:
    letter = directive[-1]
    for part, (letters, _) in DIRECTIVES.items():
        if letter in letters:
            return name_part(part, moment, lambda real: real.strftime(directive))
    if letter in "jUWVq":
        return tabulate(lambda days: days.dt.to_period("D").dt.strftime(directive), dates.list_typical_days(moment))
    year = compute_part("year", moment)
    if letter == "y":
        last_digits = build_choice(remainder(compute(year)[0], 100), range(100), year.dtype)
        return tabulate(lambda years: years.map("{:02.0f}".format, "ignore"), last_digits)
    if letter == "Y" and isinstance(year, Number):
        return Text((Digits(year, lambda years: years.map("{:.0f}".format, "ignore"), width=4),))
    raise refuse_call(directive)


def write_date(moment: Moment) -> Text | Choice:
    """Return a date as `astype(str)` writes it."""
    pattern = PERIOD_FORMATS.get(moment.period) if moment.period else "%F" if moment.second == 0 else "%F %T"
    if pattern is None or moment.is_span or moment.zone is not None:
        return tabulate(lambda values: values.astype(str), dates.list_days(moment))
    return format_date(moment, pattern)
