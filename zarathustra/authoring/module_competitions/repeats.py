"""Finds the test rows that are not new. Other rows pass by one part at a time, and nothing of them is kept."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.authoring.module_competitions.splitting import check_groups, choose_test_rows, number_groups
from zarathustra.datasets.arrays import Arrays, ArraySet, hash_rows
from zarathustra.drafting.findings import refuse_unless_class
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Array

TRAINING, VALIDATION = "training rows", "validation rows"
NO_GROUPS: Final = np.array([], str)


@dataclass(frozen=True)
class Selection:
    """The `positions` of the usable test rows in the owner's data, in a secret random order, and their groups."""

    positions: Array
    groups: Array | None
    warnings: Sequence[str]


class RepeatFinder:
    """Collects the test rows whose `inputs` or groups occur in public rows, and the validation rows that do."""

    def __init__(self, test: ArraySet, validation: Arrays | None, inputs: Sequence[str]) -> None:
        self.inputs = inputs
        self._test = test
        self._test_digests = hash_rows(test.arrays, inputs)
        self._validation_digests = [] if validation is None else hash_rows(validation, inputs)
        self._wanted = {*self._test_digests, *self._validation_digests}
        self._found = defaultdict[str, set[bytes]](set, {TRAINING: set(), VALIDATION: set(self._validation_digests)})
        self._shared_groups = NO_GROUPS

    def add_training_rows(self, rows: ArraySet) -> list[bytes]:
        """Compare a part of the training rows, and return their digests."""
        if rows.groups is not None and self._test.groups is not None:
            names = np.unique(rows.groups)
            in_training, in_test = number_groups(names, np.unique(self._test.groups))
            self._shared_groups = np.union1d(self._shared_groups, names[np.isin(in_training, in_test)])
        digests = hash_rows(rows.arrays, self.inputs)
        self._found[TRAINING] |= self._wanted.intersection(digests)
        return digests

    def add_digests(self, origin: str, digests: Iterable[bytes], columns: Sequence[str]) -> None:
        """Compare other public rows by the digests of these columns, which the test rows must have."""
        is_usual = list(columns) == list(self.inputs)
        own = self._test_digests if is_usual else hash_rows(self._test.arrays, columns)
        found = set(own).intersection(digests)
        self._found[origin] |= {usual for usual, other in zip(self._test_digests, own, strict=True) if other in found}

    def select(self, options: Options) -> Selection:
        """Choose the test rows that are new so far. Raises Invalid(BAD_DATA) if too few are, or if a group is not."""
        shared, groups = None, None
        if self._test.groups is not None:
            shared, groups = number_groups(self._shared_groups, self._test.groups)
        origins = {digest: origin for origin, digests in self._found.items() for digest in digests}
        positions, removed = choose_test_rows(self._test_digests, groups, origins, options.minimums)
        groups = None if groups is None else groups[positions]

        warnings, total = [], len(self._test_digests)
        if repeats := sum(digest in self._found[TRAINING] for digest in self._validation_digests):
            warnings.append(f"{repeats:,} validation rows repeat training rows, so they reward memorizing.")
        if removed:
            count = total - len(positions)
            warnings.append(f"{count:,} of the {total:,} test rows are left out as duplicates: {removed}.")
        if options.group:
            warnings += refuse_unless_class(check_groups(shared, groups, options.group, options.minimums), options)
        return Selection(positions, groups, warnings)
