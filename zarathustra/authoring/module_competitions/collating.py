"""Pads rows with the owner's own collate function, which alone knows each column's padding value.

Such a function pads a batch to its longest row. Each chunk is therefore collated together with the longest rows of all
the data, which are then removed again.
"""

import copy
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from os import PathLike
from typing import Any, Final

import numpy as np
from torch import Tensor

from zarathustra.converters.loading import summarize
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, concatenate_rows, count_rows, is_text, name_items, select_rows
from zarathustra.files.arrays import to_array

Axis = tuple[str, int]  # a column, and one of the axes of its rows
Longest = dict[Axis, tuple[int, Any]]  # the largest size of each axis, and a row that has it

TOLERANCE: Final = 1e-4  # a spectrogram's last bits depend on the size of its batch
NOT_ROW_WISE: Final = (
    "the collate function is random, or a row's values depend on the rest of its batch. Pass a function as `collate` "
    "that only pads and converts rows, and mask, crop or normalize them in the data set"
)


@dataclass(frozen=True)
class Collator:
    """The owner's collate function, with the columns that it does not get, and those of its results that we omit."""

    function: Callable[[list[Any]], Any]
    withheld: Collection[str] = ()
    dropped: Collection[str] = ()
    group: str | None = None  # the only column of text that is kept

    @property
    def is_from_transformers(self) -> bool:
        return str(getattr(self.function, "__module__", "")).startswith("transformers.data.")

    def pad_like(self, rows: Sequence[Any], longest: Sequence[Any]) -> Arrays:
        """Return the rows in their order, padded as in a batch with `longest`. Raises Invalid(BAD_DATA).

        The longest rows may be hidden ones, so the result is checked to contain nothing of them.
        """
        longest = _avoid_single_row(longest)
        batch, count = self.collate([*rows, *longest]), len(rows)
        padded = select_rows(batch, slice(count))
        if self.is_from_transformers:  # these keep the order and mix no rows, but some mask tokens at random
            return padded
        companions = self.collate(longest)
        backwards = select_rows(self.collate([*longest, *reversed(rows)]), slice(None, None, -1))
        keeps_order = _are_close(padded, select_rows(backwards, slice(count)))
        if keeps_order and _are_close(select_rows(batch, slice(count, None)), companions):
            return padded
        # It may sort each batch by length, as functions for `pack_padded_sequence` do.
        return concatenate_rows([_remove_rows(self.collate([row, *longest]), companions) for row in rows])

    def find_longest(self, rows: Sequence[Any], known: Longest) -> Longest:
        """Return `known`, updated with those of these rows that make a batch longer on some axis.

        Rows are measured by collating them, because they may be texts or paths that only the function can read.
        """
        longest = dict(known)
        for axis, size in self._measure(rows).items():
            if axis not in known or size > known[axis][0]:
                longest[axis] = size, self._bisect(rows, axis, size)
        return longest

    def _bisect(self, rows: Sequence[Any], axis: Axis, size: int) -> Any:
        while len(rows) > 1:
            first, second = rows[: len(rows) // 2], rows[len(rows) // 2 :]
            rows = first if self._measure(first).get(axis, 0) >= size else second
        return rows[0]

    def _measure(self, rows: Sequence[Any]) -> dict[Axis, int]:
        shapes = {name: values.shape[1:] or (1,) for name, values in self.collate(_avoid_single_row(rows)).items()}
        return {(name, axis): size for name, shape in shapes.items() for axis, size in enumerate(shape)}

    def collate(self, rows: Sequence[Any]) -> Arrays:
        """Return one batch as arrays. Raises Invalid(BAD_DATA) unless each has a row for each of these rows."""
        batch = self.call(rows)
        arrays = {
            name: _to_column(name, values, len(rows)) for name, values in batch.items() if self._keeps(name, values)
        }
        if not arrays:
            raise Invalid(Reason.BAD_DATA, "the collate function returns no numbers: tokenize texts")
        return arrays

    def _keeps(self, name: str, values: Any) -> bool:
        return name == self.group or not (name in self.dropped or _has_only_text(values))

    def call(self, rows: Sequence[Any]) -> Mapping[str, Any]:
        """Return the function's result by the names of its columns. It gets copies, since some change rows in place."""
        if self.withheld:
            rows = [{name: value for name, value in row.items() if name not in self.withheld} for row in rows]
        try:
            batch = self.function([_copy(row) for row in rows])
        except Exception as error:  # the owner's code may raise anything
            columns = f" with the columns {', '.join(map(str, rows[0]))}" if isinstance(rows[0], Mapping) else ""
            raise Invalid(
                Reason.BAD_DATA, f"the collate function fails on rows{columns}: {summarize(error)}"
            ) from error
        if not isinstance(batch, Mapping) and not (isinstance(batch, tuple | list) and len(batch) > 1):
            why = f"the collate function returns a {type(batch).__name__}"
            raise Invalid(Reason.BAD_DATA, f"{why}, and not a dict, or a tuple of the inputs and the target")
        return name_items(batch)


def list_rows(longest: Longest) -> list[Any]:
    """Return each of the longest rows once."""
    return list({id(row): row for _, row in longest.values()}.values())


def _has_only_text(value: Any) -> bool:
    """Return whether an item of a batch is text or nothing: one string for the whole batch, or any nest of them."""
    if isinstance(value, np.ndarray):
        return value.dtype.kind in "OSU" and _has_only_text(value.tolist())
    if isinstance(value, Mapping):
        return all(map(_has_only_text, value.values()))
    if isinstance(value, list | tuple):
        return is_text(value) or all(map(_has_only_text, value))  # `is_text` allows for empty cells, such as NaN
    return value is None or isinstance(value, str | bytes | PathLike)


def _avoid_single_row(rows: Sequence[Any]) -> Sequence[Any]:
    """Return a single row twice, because `squeeze` would remove the axis of its batch."""
    return [*rows, *rows] if len(rows) == 1 else rows


def _copy(value: Any) -> Any:
    """Return a copy of a row. `deepcopy` is slow for lists of tokens, and copies a tensor's whole storage."""
    if isinstance(value, Tensor):
        return value.detach().clone()
    if type(value) is dict:
        return {name: _copy(item) for name, item in value.items()}
    if type(value) in (list, tuple) and not all(isinstance(item, int | float) for item in value):
        return type(value)(map(_copy, value))
    return copy.copy(value)


def _to_column(name: str, values: Any, rows: int) -> Any:
    try:
        array = to_array(values)
    except (ValueError, TypeError, RuntimeError) as error:
        why = f"the collate function does not return {name!r} as one padded tensor"
        raise Invalid(Reason.BAD_DATA, f"{why}: pad it there, and do not pack or nest it") from error
    if array.shape[:1] != (rows,):
        why = f"the collate function returns {name!r} with the shape {list(array.shape)} for {rows} rows"
        advice = "The first axis must have each row once, as with `pad_sequence(…, batch_first=True)`"
        raise Invalid(Reason.BAD_DATA, f"{why}. {advice}")
    return array.copy()  # the function may reuse its buffer


def _remove_rows(batch: Arrays, companions: Arrays) -> Arrays:
    """Return a batch without one copy of each companion. Raises Invalid(BAD_DATA) if one is not in it."""
    left = list(range(count_rows(batch)))
    for number in range(count_rows(companions)):
        companion = select_rows(companions, slice(number, number + 1))
        found = next((row for row in left if _are_close(select_rows(batch, slice(row, row + 1)), companion)), None)
        if found is None:
            raise Invalid(Reason.BAD_DATA, NOT_ROW_WISE)
        left.remove(found)
    return select_rows(batch, np.array(left))


def _are_close(first: Arrays, second: Arrays) -> bool:
    return first.keys() == second.keys() and all(_is_close(values, second[name]) for name, values in first.items())


def _is_close(first: Any, second: Any) -> bool:
    if first.dtype.kind != "f" or first.shape != second.shape:
        return np.array_equal(first, second)
    largest = np.abs(first[np.isfinite(first)]).max(initial=0)
    return np.allclose(first, second, rtol=0, atol=TOLERANCE * largest, equal_nan=True)
