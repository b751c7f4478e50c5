"""Separates an owner's description from the column formulas that `project init` wrote into it up to version 0.2.0.

Those projects have no preprocessing file, so the formulas are the only record of their column names and units.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from services.portal.pages.markdown import summarize_markdown
from services.portal.schemas import Project
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.preprocessing import CategoryColumn, NumberColumn, TablePreprocessing, Target
from zarathustra.kit.problem import describe_problem

MAX_CACHED: Final = 1_000
NUMBER: Final = r"-?\d{1,20}(?:\.\d{1,20})?(?:e[+-]\d\d)?"
SCALED: Final = re.compile(rf"\(value − ({NUMBER})\) / ({NUMBER})")
FORMULA: Final = re.compile(rf"(.+?): ({SCALED.pattern}|1 for .+|0 = .+|\d+ columns, scaled|from 0 to 1)")
IS_TARGET: Final = ("(value", "0 = ")  # the last formula is the target's
OTHER: Final = "(other)"  # a column with two categories names only the second


@dataclass(frozen=True)
class Description:
    """The owner's own text, the formulas by column name, and the table that they describe if they are complete."""

    text: str
    formulas: tuple[tuple[str, str], ...] = ()
    table: TablePreprocessing | None = None


def write_description(project: Project) -> str:
    """Return a project's description as Markdown. If it has only formulas, the problem is stated in their place."""
    parsed = parse_description(project.about.description if project.about else "")
    if parsed.text or not parsed.formulas:
        return parsed.text
    if parsed.table is not None:
        return describe_problem(parsed.table)
    *inputs, target = (name for name, _ in parsed.formulas)
    return describe_problem(TablePreprocessing(tuple(CategoryColumn(name, ()) for name in inputs), Target(target)))


def summarize(project: Project) -> str:
    """Return the start of a project's description as plain text, for lists."""
    return summarize_markdown(write_description(project))


@lru_cache(MAX_CACHED)
def parse_description(description: str) -> Description:
    """Split a description. One without a block of at least two formulas that ends in a target is all text."""
    lines = [(line, FORMULA.fullmatch(line)) for line in description.split("\n")]
    formulas = tuple((found[1], found[2]) for _, found in lines if found)
    if len(formulas) < 2 or not formulas[-1][1].startswith(IS_TARGET):
        return Description(description)
    text = "\n".join(line for line, found in lines if not found).strip()
    with suppress(ValueError):
        columns = tuple(_parse_column(*one) for one in formulas[:-1])
        return Description(text, formulas, TablePreprocessing(columns, _parse_target(*formulas[-1])))
    return Description(text, formulas)


def _parse_column(name: str, formula: str) -> NumberColumn | CategoryColumn:
    if formula.startswith("1 for "):
        categories = tuple(formula.removeprefix("1 for ").split(", then for "))
        return CategoryColumn(name, categories, OTHER if len(categories) == 1 else None)
    mean, scale = _parse_scale(formula)
    return NumberColumn(name, median=mean, mean=mean, scale=scale, limit=MAX_BOUND)


def _parse_target(name: str, formula: str) -> Target:
    if formula.startswith("0 = "):
        return Target(name, tuple(re.split(r"(?:^|, )\d+ = ", formula)[1:]))
    return Target(name, (), *_parse_scale(formula))


def _parse_scale(formula: str) -> tuple[float, float]:
    found = SCALED.fullmatch(formula)
    if found is None or float(found[2]) <= 0:
        raise ValueError(f"not the formula of a numeric column: {formula}")
    return float(found[1]), float(found[2])
