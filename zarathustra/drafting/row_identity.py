"""Recognizes the same row in two places, since a model could win by memorizing a hidden row that is also public.

A table's rows are compared by tolerant hashes: across a split, and with another version of the table. A module's rows
are compared by the exact digests that `hosted-rows/1` stores, because they may not fit in memory.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from hashlib import blake2b, sha256
from typing import Final

import numpy as np

from zarathustra.datasets.arrays import Arrays, ArraySet, hash_rows
from zarathustra.datasets.features import Rows, is_mostly_unique, is_row_number
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.datasets.tables.table import fold_name
from zarathustra.formats.preprocessing import Array, Columns, fold_text, is_present

COMMON: Final = 20  # inputs that occur this often are a category, whose mean any model learns, and not one row
MIN_CONFLICTS: Final = 5  # that shuffled labels must give, or equal labels could be luck
MAX_CONFLICT_SHARE: Final = 0.1  # of those that shuffled labels give
MIN_SHARE: Final = 0.01  # of the rows; fewer are no finding
MIN_LEAD: Final = 3  # over the share of rows whose inputs match by chance
MIN_STANDARD_ERRORS: Final = 3
MAX_COLUMNS: Final = 12  # those with the most distinct values, which identify a row as well as all would
BITS: Final = 14  # of a number that are compared, since a standardized table does not keep all
TRAINING, VALIDATION, TEST = "training rows", "validation rows", "other test rows"


# ---- hashing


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


def identify_rows(inputs: Array, labels: Array) -> Array:
    """Return a distinct hash for each row from those of its inputs and label. It survives edits of other rows.

    The label counts only among common inputs, so that correcting it usually does not change the hash.
    """
    is_rare = _count_in(inputs, inputs) < COMMON
    hashes = combine_hashes([inputs, np.where(is_rare, np.uint64(0), labels)], len(inputs))
    order, occurrences = np.argsort(hashes, kind="stable"), np.zeros(len(hashes), np.uint64)
    occurrences[order] = np.arange(len(hashes)) - np.searchsorted(hashes[order], hashes[order])
    return combine_hashes([hashes, occurrences], len(hashes))


def derive_seed(inputs: Array, labels: Array) -> int:
    """Return a seed from the hashes of all rows, so that the host can repeat a split and entrants cannot.

    With a known seed, entrants would know which positions of the table are hidden. If the table is sorted by its label,
    even in part, an input such as a date would then tell them something about every hidden label.
    """
    return int.from_bytes(sha256(np.append(inputs, labels).astype("<u8").tobytes()).digest())


# ---- equal rows and groups in a table


def number_equal_rows(inputs: Array) -> Rows:
    """Return a group number for each row from the hash of its inputs. A row with common inputs is a group by itself."""
    _, firsts, numbers, sizes = np.unique(inputs, return_index=True, return_inverse=True, return_counts=True)
    return np.where(sizes[numbers] < COMMON, firsts[numbers], np.arange(len(inputs)))


def number_group_names(values: Array) -> Array:
    """Return a number for each text, with NaN for missing ones. Case and spacing do not matter."""
    codes, names = encode_texts(values)
    firsts: dict[str, int] = {}  # P7 and p7 are one patient, who must not be in both sets
    merged = [firsts.setdefault(fold_text(one), code) for code, one in enumerate(names)]
    return np.asarray(np.array([*merged, np.nan])[codes])


def number_shared_groups(training: Array, test: Array) -> tuple[Array, Array]:
    """Replace the groups' names with numbers that both parts share."""
    numbers = number_group_names(np.append(test, training).astype(object))
    in_test, in_training = np.split(numbers, [len(test)])
    return in_training, in_test


def _match_rare_inputs(inputs: Array, known: Array) -> Array:
    """Return which of these hashes are also `known`, unless they are common."""
    is_rare = _count_in(inputs, np.append(inputs, known)) < COMMON
    return np.asarray(np.isin(inputs, known) & is_rare)


def find_copies(inputs: Array, labels: Array, known_inputs: Array, known_labels: Array) -> Array:
    """Return which rows are copies of known rows. All arguments are hashes.

    In a table of a few categories, different rows have equal inputs by chance, and their labels often conflict. No row
    is a copy then. The labels only decide this for all rows together: leaving out just the rows whose label agrees
    would reward a model that contradicts the training rows.
    """
    is_match = _match_rare_inputs(inputs, known_inputs)
    known = combine_hashes([known_inputs, known_labels], len(known_inputs))

    def count_conflicts(candidates: Array) -> int:
        return int(np.count_nonzero(is_match & ~np.isin(combine_hashes([inputs, candidates], len(inputs)), known)))

    by_chance = count_conflicts(np.random.default_rng(0).permutation(labels))
    are_copies = by_chance >= MIN_CONFLICTS and count_conflicts(labels) <= MAX_CONFLICT_SHARE * by_chance
    return is_match if are_copies else np.zeros_like(is_match)


# ---- another version of a table, whose columns or labels may have been corrected


def measure_known_share(rows: Columns, known: Columns, *, target: str, labels: Collection[str]) -> float:
    """Return the share of the rows that `known` has too, with their `target`, or 0 if chance can explain it.

    `labels` are the columns of the rows that are no inputs. Rows with common inputs do not count.
    """
    pairs = {
        name: (_hash_coarsely(rows[name]), _hash_coarsely(values))
        for name, values in _pair_columns(rows, known).items()
    }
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


def _hash_coarsely(values: Array) -> Array:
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
    by_chance, share = sizes[sizes > 1].sum() / len(known), float(_match_rare_inputs(inputs, known).mean())
    standard_error = np.sqrt(by_chance / len(inputs))
    return share if share > MIN_LEAD * (by_chance + standard_error) + MIN_SHARE else 0.0


# ---- the rows of a module


class RepeatFinder:
    """Collects the test rows whose `inputs` or groups occur in public rows, and the validation rows that do.

    The public rows pass by one part at a time, and nothing of them is kept. `digests` are those of the test rows.
    """

    def __init__(self, test: ArraySet, validation: Arrays | None, inputs: Sequence[str]) -> None:
        self.inputs = inputs
        self.test = test
        self.digests = hash_rows(test.arrays, inputs)
        self._validation_digests = [] if validation is None else hash_rows(validation, inputs)
        self._wanted = {*self.digests, *self._validation_digests}
        self._found = defaultdict[str, set[bytes]](set, {TRAINING: set(), VALIDATION: set(self._validation_digests)})
        self.shared_groups = np.array([], str)

    def add_training_rows(self, rows: ArraySet) -> list[bytes]:
        """Compare a part of the training rows, and return their digests."""
        if rows.groups is not None and self.test.groups is not None:
            names = np.unique(rows.groups)
            in_training, in_test = number_shared_groups(names, np.unique(self.test.groups))
            self.shared_groups = np.union1d(self.shared_groups, names[np.isin(in_training, in_test)])
        digests = hash_rows(rows.arrays, self.inputs)
        self._found[TRAINING] |= self._wanted.intersection(digests)
        return digests

    def add_digests(self, origin: str, digests: Iterable[bytes], columns: Sequence[str]) -> None:
        """Compare other public rows by the digests of these columns, which the test rows must have."""
        is_usual = list(columns) == list(self.inputs)
        own = self.digests if is_usual else hash_rows(self.test.arrays, columns)
        found = set(own).intersection(digests)
        self._found[origin] |= {usual for usual, other in zip(self.digests, own, strict=True) if other in found}

    def find_new_rows(self) -> tuple[list[int], Counter[str]]:
        """Return the positions of the test rows that are new so far, and how many others repeat each origin."""
        origins = {digest: origin for origin, digests in self._found.items() for digest in digests}
        new, repeats = [], Counter[str]()
        for row, digest in enumerate(self.digests):
            if digest in origins:
                repeats[origins[digest]] += 1
            else:
                origins[digest] = TEST
                new.append(row)
        return new, repeats

    def count_repeated_validation_rows(self) -> int:
        return sum(digest in self._found[TRAINING] for digest in self._validation_digests)
