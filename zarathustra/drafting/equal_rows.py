"""Finds rows with equal inputs. If they were on both sides of a split, a model could win by memorizing."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from hashlib import blake2b, sha256
from typing import Final

import numpy as np

from zarathustra.datasets.features import Rows, format_count, is_mostly_unique, is_row_number
from zarathustra.datasets.splits import Split
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.drafting.findings import refuse_unless_class
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Array, Columns, fold_text, is_present

COMMON: Final = 20  # inputs that occur this often are a category, whose mean any model learns, and not one row
MIN_CONFLICTS: Final = 5  # that shuffled labels must give, or equal labels could be luck
MAX_CONFLICT_SHARE: Final = 0.1  # of those that shuffled labels give


def hash_column(values: Array) -> Array:
    """Return a 64-bit hash of each value. Case, spacing and the digits that float32 lacks do not matter."""
    if values.dtype == object:
        codes, texts = encode_texts(values)
        return _hash_bytes([*(fold_text(text).encode() for text in texts), b""])[codes]
    if values.ndim > 1:
        return _hash_bytes((row if row.dtype == np.uint8 else _to_float32(row)).tobytes() for row in values)
    return combine_hashes([_to_float32(values).view("<u4").astype(np.uint64)], len(values))


def _to_float32(values: Array) -> Array:
    """Round to float32, with one bit pattern for zero and one for a missing value."""
    with np.errstate(over="ignore"):
        return np.where(np.isfinite(values), values + 0.0, np.nan).astype("<f4")


def _hash_bytes(contents: Iterable[bytes]) -> Array:
    return np.frombuffer(b"".join(blake2b(content, digest_size=8).digest() for content in contents), "<u8")


def combine_hashes(columns: Iterable[Array], rows: int) -> Array:
    """Return a hash of each row from the hashes of its cells, with the mixing function of SplitMix64."""
    mixed: Array = np.zeros(rows, np.uint64)
    for hashes in columns:
        mixed = mixed + hashes + np.uint64(0x9E3779B97F4A7C15)
        mixed = (mixed ^ (mixed >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
        mixed = (mixed ^ (mixed >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
        mixed = mixed ^ (mixed >> np.uint64(31))
    return mixed


def hash_inputs(inputs: Columns, rows: int, *, meaningful: Collection[str | None]) -> Array:
    """Return a hash of each row's inputs, without the row numbers and text ids in which two copies of a row differ.

    The `meaningful` columns, such as dates and sentences, count even if they look like ids.
    """
    used = (values for name, values in inputs.items() if name in meaningful or not _is_id(name, values))
    return combine_hashes(map(hash_column, used), rows)


def _is_id(name: str, values: Array) -> bool:
    if values.dtype != object:
        return is_row_number(name, values)
    known = values[is_present(values)]
    return is_mostly_unique(encode_texts(known)[1], known)


def derive_seed(inputs: Array, labels: Array) -> int:
    """Return a seed from the hashes of all rows, so that the host can repeat a split and entrants cannot.

    With a known seed, entrants would know which positions of the table are hidden. If the table is sorted by its label,
    even in part, an input such as a date would then tell them something about every hidden label.
    """
    return int.from_bytes(sha256(np.append(inputs, labels).astype("<u8").tobytes()).digest())


def number_equal_rows(inputs: Array) -> Rows:
    """Return a group number for each row from the hash of its inputs. A row with common inputs is a group by itself."""
    _, firsts, numbers, sizes = np.unique(inputs, return_index=True, return_inverse=True, return_counts=True)
    return np.where(sizes[numbers] < COMMON, firsts[numbers], np.arange(len(inputs)))


def match_rare_inputs(inputs: Array, known: Array) -> Array:
    """Return which of these hashes are also `known`, unless they are common."""
    _, numbers, sizes = np.unique(np.append(inputs, known), return_inverse=True, return_counts=True)
    return np.asarray(np.isin(inputs, known) & (sizes[numbers[: len(inputs)]] < COMMON))


def find_copies(inputs: Array, labels: Array, known_inputs: Array, known_labels: Array) -> Array:
    """Return which rows are copies of known rows. All arguments are hashes.

    In a table of a few categories, different rows have equal inputs by chance, and their labels often conflict. No row
    is a copy then. The labels only decide this for all rows together: leaving out just the rows whose label agrees
    would reward a model that contradicts the training rows.
    """
    is_match = match_rare_inputs(inputs, known_inputs)
    known = combine_hashes([known_inputs, known_labels], len(known_inputs))

    def count_conflicts(candidates: Array) -> int:
        return int(np.count_nonzero(is_match & ~np.isin(combine_hashes([inputs, candidates], len(inputs)), known)))

    by_chance = count_conflicts(np.random.default_rng(0).permutation(labels))
    are_copies = by_chance >= MIN_CONFLICTS and count_conflicts(labels) <= MAX_CONFLICT_SHARE * by_chance
    return is_match if are_copies else np.zeros_like(is_match)


def leave_out_copies(split: Split, inputs: Array, labels: Array, options: Options) -> tuple[Split, list[str]]:
    """Remove the hidden rows and leaderboard rows that are copies of rows on another side, and return any warnings.

    A random split has none. A split by group, by time or by a column cannot move them. `inputs` and `labels` have a
    hash for each row. Raises Invalid(BAD_DATA) if too few hidden rows would remain for a prize.
    """

    def select_new(rows: Rows, known: Rows) -> Rows:
        return np.asarray(rows[~find_copies(inputs[rows], labels[rows], inputs[known], labels[known])])

    board = select_new(split.leaderboard, split.public)
    hidden = select_new(split.hidden, np.append(split.public, split.leaderboard))
    copies = len(split.hidden) - len(hidden)
    if copies and len(hidden) < options.min_hidden_rows:
        finding = (
            f"{copies / len(split.hidden):.0%} of the rows to hide are copies of public rows, so memorizing earns a "
            f"gain. A test set needs {options.min_hidden_rows} new rows, but has {len(hidden)}: add some, or hide more."
        )
        return split, refuse_unless_class([finding], options)
    if not (count := copies + len(split.leaderboard) - len(board)):
        return split, []
    board = board[-len(hidden) :] if len(board) >= options.minimums.leaderboard_rows else board[:0]
    notes = {**split.notes, "duplicates": f"{format_count(count)} not scored, as copies of rows on another side"}
    return replace(split, hidden=hidden, leaderboard=board, notes=notes), []
