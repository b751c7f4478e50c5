"""Finds the columns of a table that hold free text, and decides whether the table is a data set of sentences."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import MAX_VALUES, is_mostly_unique, is_row_number
from zarathustra.datasets.tables.table import Table, refuse, sample_row_mask
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Array, is_present

SAMPLE_ROWS: Final = 2_000
MIN_WORDS: Final = 2.5  # on average, in mostly unique values; ids and people's names have fewer
MIN_REPEATED_WORDS: Final = 5  # in values that repeat; categories such as job titles have fewer
WORD_CHARACTERS: Final = 2  # in scripts without spaces, such as Chinese, Japanese and Thai
UNSPACED: Final = (("\u0e00", "\u0eff"), ("\u3040", "\u9fff"))
CELL_NOTES: Final = ("merged, if only spacing or Unicode form differs", "read as a category, not as missing")


def select_sentences(table: Table, *, labels: Collection[str] = ()) -> Table:
    """Return a table whose only usable input is text as a table of sentences, and any other table unchanged.

    `labels` are the columns besides the target that are no inputs. Raises Invalid(BAD_DATA) for several text columns.
    """
    inputs = {name: values for name, values in table.columns.items() if name != table.target and name not in labels}
    if table.text is not None or any(values.ndim > 1 for values in inputs.values()):
        return table
    numbers = (name for name, values in inputs.items() if values.dtype != object)
    if not all(_is_useless(name, inputs[name], is_date=name in table.dates) for name in numbers):
        return table
    unique = [name for name, values in inputs.items() if _has_unique_texts(values)]
    wordy = [name for name, values in inputs.items() if is_free_text(values)]
    others = (name for name, values in inputs.items() if values.dtype == object and name not in (*unique, *wordy))
    if not all(_is_useless(name, inputs[name]) for name in others):
        return table
    texts = wordy or [name for name in unique if _has_letters(inputs[name])]  # single words, such as names or URLs
    if len(texts) > 1:
        why = (
            f"a model reads one text, but the table has {_join(texts)}: join them into one column, leave out all but "
            "one with `drop` (--drop)"
        )
        raise refuse(f"{why}, or host the table as it is with `predictions=True` (--predictions)")
    if not texts:
        return table
    notes = {topic: text for topic, text in table.notes.items() if topic not in CELL_NOTES or table.target in text}
    if unused := [name for name in inputs if name not in texts]:
        notes["left out"] = ", ".join(f"{name} (an id or a constant)" for name in unused)
    columns = {name: values for name, values in table.columns.items() if name not in unused}
    return replace(table, columns=columns, notes=notes, text=texts[0])


def _has_unique_texts(values: Array) -> bool:
    if values.dtype != object:
        return False
    known = values[is_present(values)]
    return 2 * len(distinct := set(known.tolist())) > len(known) and is_mostly_unique(list(distinct), known)


def is_free_text(values: Array) -> bool:
    if values.dtype != object or values.ndim > 1:
        return False
    texts = _sample_texts(values)
    words = np.mean([_count_words(text) for text in texts]) if len(texts) > MAX_VALUES else 0
    return bool(words >= MIN_REPEATED_WORDS or (words >= MIN_WORDS and _has_unique_texts(values)))


def _count_words(text: str) -> float:
    unspaced = 0 if text.isascii() else sum(low <= one <= high for one in text for low, high in UNSPACED)
    return len(text.split()) + unspaced / WORD_CHARACTERS


def _has_letters(values: Array) -> bool:
    """Return whether a column's texts consist of letters, unlike ids such as "C-1042" and hashes."""
    text = "".join(_sample_texts(values))
    return sum(map(str.isalpha, text)) > 4 * sum(map(str.isdigit, text))


def _sample_texts(values: Array) -> list[str]:
    """Return the distinct texts in a sample of a column's rows."""
    return sorted(set(values[sample_row_mask(len(values), SAMPLE_ROWS)].tolist()) - {None})


def _is_useless(name: str, values: Array, *, is_date: bool = False) -> bool:
    """Return whether a column is empty, constant, or numbers the rows."""
    known = values[is_present(values)]
    is_constant = len(known) in (0, len(values)) and bool((known == known[:1]).all())
    return is_constant or (not is_date and is_row_number(name, values))


def _join(names: Sequence[str]) -> str:
    return " and ".join(map(repr, names))


def validate_sentence_options(table: Table, options: Options) -> None:
    if table.text is None and options.tokenizer:
        why = (
            "a tokenizer is for a text file, or a table whose only input is a column of text: leave the others out "
            "with `drop` (--drop)"
        )
        raise Invalid(Reason.BAD_SETTING, why)
    if table.text is not None and options.is_fixed:
        why = "sentences need an open architecture: leave out `fixed_architecture=True` (--fixed-architecture)"
        raise Invalid(Reason.BAD_SETTING, why)
