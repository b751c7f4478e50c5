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
from zarathustra.formats.metadata import MAX_TEXT
from zarathustra.formats.preprocessing import CategoryColumn, NumberColumn, TablePreprocessing, Target
from zarathustra.kinds.registry import get_kind

MAX_CACHED: Final = 1_000
NUMBER: Final = r"-?\d{1,20}(?:\.\d{1,20})?(?:e[+-]\d\d)?"
SCALED: Final = re.compile(rf"\(value − ({NUMBER})\) / ({NUMBER})")
FORMULA: Final = re.compile(rf"(.+?): ({SCALED.pattern}|1 for .+|0 = .+|\d+ columns, scaled|from 0 to 1)")
MANY_CLASSES: Final = re.compile(r", … (\d{1,4}) classes$")  # only the first ones are named
IS_TARGET: Final = ("(value", "0 = ")  # the last formula is the target's
OTHER: Final = "(other)"  # a column with two categories names only the second


@dataclass(frozen=True)
class Description:
    """A project's description, split into the owner's own text and generated formulas for preprocessing each column.

    `target` is None if the description was cut off before the target column's formula. `table` is the reconstructed
    preprocessing, or None if any column's formula is missing.
    """

    text: str
    formulas: tuple[tuple[str, str], ...] = ()
    target: Target | None = None
    table: TablePreprocessing | None = None


def read_description(project: Project) -> Description:
    """Return a project's description, with any generated column formulas separated from the owner's text.

    If the project has a preprocessing file, the whole description counts as the owner's text.
    """
    if project.about is None:
        return Description("")
    text = project.about.description
    return Description(text) if project.about.preprocessing_cid else parse_description(text)


def write_description(parsed: Description) -> str:
    """Return the Markdown to show as a project's description.

    If the owner wrote no text, a sentence about the prediction task is generated from the column formulas.
    """
    if parsed.text or not parsed.formulas:
        return parsed.text
    if parsed.target is None:
        return f"Predict the target from more than {len(parsed.formulas):,} columns."
    inputs = tuple(CategoryColumn(name, ()) for name, _ in parsed.formulas[:-1])
    return get_kind(TablePreprocessing(inputs, parsed.target)).describe_problem()


def summarize(project: Project) -> str:
    """Return the start of a project's description as plain text, for lists."""
    return summarize_markdown(write_description(read_description(project)))


@lru_cache(MAX_CACHED)
def parse_description(description: str) -> Description:
    """Split a project's description into the owner's text and the generated column formulas.

    The whole description counts as the owner's text unless it has at least two formulas, and the last one is for the
    target column.
    """
    lines = [(line, FORMULA.fullmatch(line)) for line in description.split("\n")]
    formulas = tuple((found[1], found[2]) for _, found in lines if found)
    if len(description) == MAX_TEXT and len(lines) > 1 and all(found for _, found in lines[:-1]):
        return Description("", formulas[: len(lines) - 1])  # cut off at the format's limit, within the last line
    if len(formulas) < 2 or not formulas[-1][1].startswith(IS_TARGET):
        return Description(description)
    text, target, table = "\n".join(line for line, found in lines if not found).strip(), None, None
    with suppress(ValueError):
        target = _parse_target(*formulas[-1])
        table = TablePreprocessing(tuple(_parse_column(*one) for one in formulas[:-1]), target)
    return Description(text, formulas, target, table)


def _parse_column(name: str, formula: str) -> NumberColumn | CategoryColumn:
    if formula.startswith("1 for "):
        categories = tuple(formula.removeprefix("1 for ").split(", then for "))
        return CategoryColumn(name, categories, OTHER if len(categories) == 1 else None)
    mean, scale = _parse_scale(formula)
    return NumberColumn(name, median=mean, mean=mean, scale=scale, limit=MAX_BOUND)


def _parse_target(name: str, formula: str) -> Target:
    if not formula.startswith("0 = "):
        return Target(name, (), *_parse_scale(formula))
    many = MANY_CLASSES.search(formula)
    names = re.split(r"(?:^|, )\d+ = ", formula[: many.start()] if many else formula)[1:]
    return Target(name, (*names, *(f"class {number}" for number in range(len(names), int(many[1]) if many else 0))))


def _parse_scale(formula: str) -> tuple[float, float]:
    found = SCALED.fullmatch(formula)
    if found is None or float(found[2]) <= 0:
        raise ValueError(f"not the formula of a numeric column: {formula}")
    return float(found[1]), float(found[2])
