"""Matches the classes in a file of predictions by value, however a library or a spreadsheet has written them."""

from collections.abc import Sequence
from contextlib import suppress

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.datasets.features import Rows
from zarathustra.datasets.tables.cells import BOOLEANS, POINT, find_decimal_mark, is_missing, require_numbers
from zarathustra.formats.preprocessing import match_categories


def match_classes(classes: Sequence[str], texts: Sequence[str]) -> Rows:
    """Return each text's position among the classes, or -1.

    A text without a match by name may have the value of exactly one class, as True, 1, 1.0 and 1,0 do, or 5 and 5%.
    """
    codes = match_categories(classes, np.array(texts, object))
    if unmatched := np.flatnonzero(codes < 0).tolist():
        values = list(map(parse_value, classes))
        known = {value: code for code, value in enumerate(values) if value is not None and values.count(value) == 1}
        found = {text: parse_value(text) for text in {texts[row] for row in unmatched}}
        codes[unmatched] = [-1 if (value := found[texts[row]]) is None else known.get(value, -1) for row in unmatched]
    return codes


def could_be_class(classes: Sequence[str], text: str) -> bool:
    """Return whether an unlisted value is of the classes' kind: a word among words, or a whole number among those."""
    return not is_missing(text) and any(_is_whole(one) == _is_whole(text) for one in classes)


def parse_value(text: str) -> float | None:
    """Return the number that a cell denotes, or None if it is a word or empty."""
    cells = [(0, BOOLEANS.get(text.casefold(), text))]
    with suppress(Invalid):
        return None if is_missing(text) else float(require_numbers("", cells, find_decimal_mark(cells, POINT))[0])
    return None


def _is_whole(text: str) -> bool | None:
    return None if (value := parse_value(text)) is None else value.is_integer()
