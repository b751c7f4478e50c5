"""Recognizes the rows of one table in another version of it, whose columns or labels may have been corrected."""

from collections.abc import Collection
from typing import Final

import numpy as np

from zarathustra.datasets.tables.table import fold_name
from zarathustra.drafting.equal_rows import COMMON, combine_hashes, find_copies, hash_column, match_rare_inputs
from zarathustra.formats.preprocessing import Array, Columns

MIN_SHARE: Final = 0.01  # of the rows; fewer are no finding
MIN_LEAD: Final = 3  # over the share of rows whose inputs match by chance
MIN_STANDARD_ERRORS: Final = 3
MAX_COLUMNS: Final = 12  # those with the most distinct values, which identify a row as well as all would
BITS: Final = 14  # of a number that are compared, since a standardized table does not keep all


def measure_known_share(rows: Columns, known: Columns, *, target: str, labels: Collection[str]) -> float:
    """Return the share of the rows that `known` has too, with their `target`, or 0 if chance can explain it.

    `labels` are the columns of the rows that are no inputs. Rows with common inputs do not count.
    """
    pairs = {name: (_hash(rows[name]), _hash(values)) for name, values in _pair_columns(rows, known).items()}
    inputs = [pair for name, pair in pairs.items() if name not in labels]
    if target not in pairs or not inputs:
        return 0.0
    (own_labels, known_labels), (own, theirs) = pairs[target], _combine(inputs)
    copies = find_copies(own, own_labels, theirs, known_labels)
    # A corrected column no longer matches, so the others must identify a row.
    distinct = np.unique(combine_hashes([theirs, known_labels], len(theirs)), return_index=True)[1]
    usable = [(mine, other[distinct]) for mine, other in inputs if np.isin(mine, other).mean() >= MIN_SHARE]
    usable = sorted(usable, key=lambda pair: -len(np.unique(pair[1])))[:MAX_COLUMNS]
    subsets = [usable, *(usable[:skipped] + usable[skipped + 1 :] for skipped in range(len(usable)))]
    shares = [float(copies.mean()), _measure_excess_matches(own, own_labels, theirs, known_labels)]
    share = max([*shares, *(_measure_beyond_chance(*_combine(subset)) for subset in subsets if subset)])
    return share if share >= MIN_SHARE else 0.0


def _pair_columns(rows: Columns, known: Columns) -> dict[str, Array]:
    """Return the known values for each column of the rows. If equally many others remain, they were renamed."""
    by_name = {fold_name(name): values for name, values in known.items()}
    pairs = {name: by_name.pop(fold_name(name)) for name in rows if fold_name(name) in by_name}
    renamed = [name for name in rows if name not in pairs]
    return pairs | dict(zip(renamed, by_name.values(), strict=True)) if len(renamed) == len(by_name) else pairs


def _hash(values: Array) -> Array:
    if values.dtype == object or values.ndim > 1:
        return hash_column(values)
    with np.errstate(over="ignore"):
        mantissas, exponents = np.frexp(values.astype(np.float32))
    return hash_column(np.ldexp(np.round(mantissas * 2**BITS), exponents - BITS))


def _combine(pairs: list[tuple[Array, Array]]) -> tuple[Array, Array]:
    own, theirs = zip(*pairs, strict=True)
    return combine_hashes(own, len(own[0])), combine_hashes(theirs, len(theirs[0]))


def _measure_excess_matches(inputs: Array, labels: Array, known_inputs: Array, known_labels: Array) -> float:
    """Return how much more often the rows equal a known row than known rows equal each other, if clearly more often.

    This also works on a table of a few categories, in which new rows have known inputs too.
    """
    rows, known = (
        combine_hashes([inputs, labels], len(inputs)),
        combine_hashes([known_inputs, known_labels], len(known_inputs)),
    )
    is_rare = _count_in(inputs, known_inputs) < COMMON
    has_rare_others = _count_in(known_inputs, known_inputs) - 1 < COMMON
    share, by_chance = np.mean(is_rare & np.isin(rows, known)), np.mean(has_rare_others & (_count_in(known, known) > 1))
    standard_error = np.sqrt(by_chance * (1 - by_chance) * (1 / len(rows) + 2 / len(known)))  # they match in pairs
    return float(share - by_chance) if share - by_chance > MIN_STANDARD_ERRORS * standard_error + MIN_SHARE else 0.0


def _count_in(values: Array, known: Array) -> Array:
    ordered = np.sort(known)
    return np.asarray(np.searchsorted(ordered, values, "right") - np.searchsorted(ordered, values))


def _measure_beyond_chance(inputs: Array, known: Array) -> float:
    """Return the share of the inputs that are known, if distinct known rows match each other far less often."""
    _, sizes = np.unique(known, return_counts=True)
    by_chance, share = sizes[sizes > 1].sum() / len(known), float(match_rare_inputs(inputs, known).mean())
    standard_error = np.sqrt(by_chance / len(inputs))
    return share if share > MIN_LEAD * (by_chance + standard_error) + MIN_SHARE else 0.0
