"""Splits a solution's rows between the test set and the public leaderboard, and checks that the two are independent."""

from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows
from zarathustra.datasets.minimums import PRIZE_MINIMUMS, Minimums
from zarathustra.datasets.splits import LEADERBOARD_SHARE
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.datasets.tables.table import RawTable, refuse
from zarathustra.drafting.options import Options
from zarathustra.drafting.row_identity import number_equal_rows
from zarathustra.formats.preprocessing import Array, is_present
from zarathustra.kinds.predictions.ids import mark_first_matches, parse_column
from zarathustra.kinds.predictions.leaks import explain_by_group
from zarathustra.kinds.predictions.public_tables import PublicTestTable, hash_table_inputs
from zarathustra.kinds.predictions.solution import PRIVATE, PUBLIC, Solution

MIN_EXPLAINED: Final = 0.01  # of the hidden labels' variance, by groups that the leaderboard has too
PERIODS: Final = 50  # into which a column of dates is cut, besides its days


def split_solution(
    solution: Solution, keys: Array | None, *, is_by_time: bool, most: int, minimums: Minimums
) -> tuple[Rows, Rows]:
    """Return the rows of the test set and those of the leaderboard, which are at most `most`.

    `keys` are the rows' groups or times. The leaderboard then gets whole groups or the earliest rows, and rows with
    the same key are adjacent. Raises Invalid if that is impossible.
    """
    rows = solution.used_rows  # in random order, so a slice is a sample
    if solution.usage is not None and (solution.usage == PUBLIC).any():
        hidden, board = np.flatnonzero(solution.usage == PRIVATE), np.flatnonzero(solution.usage == PUBLIC)[:most]
        if keys is None:
            return hidden, board
        hidden, board = (one[np.argsort(keys[one], kind="stable")] for one in (hidden, board))
        is_mixed = keys[hidden] <= keys[board[-1]] if is_by_time else np.isin(keys[hidden], keys[board])
        if not len(hidden) or is_mixed.any():
            why = (
                "the column Usage already chooses the leaderboard's rows: remove it, or leave out `group` (--group) "
                "and `time_column` (--time)"
            )
            raise Invalid(Reason.BAD_SETTING, why)
        return hidden, board
    count = min(most, int(LEADERBOARD_SHARE * len(rows)))
    if keys is not None:
        rows = rows[np.argsort(keys[rows] if is_by_time else _rank_groups(keys[rows], count), kind="stable")]
    if count < minimums.leaderboard_rows:
        return rows, rows[:0]
    cut = (
        count
        if keys is None
        else _find_cut(keys[rows], count, "`time_column` (--time)" if is_by_time else "`group` (--group)", minimums)
    )
    board = rows[:cut]
    return rows[cut:], board[np.isin(board, np.sort(board)[:most])]  # a surplus is not scored at all


def _rank_groups(groups: Array, count: int) -> Array:
    """Return each row's place in a random order of the groups, in which those of over `count` rows come last."""
    _, numbers, sizes = np.unique(groups, return_inverse=True, return_counts=True)
    order = np.lexsort((np.random.default_rng(0).permutation(len(sizes)), sizes.clip(count)))
    return np.asarray(np.argsort(order)[numbers])


def _find_cut(keys: Array, count: int, flag: str, minimums: Minimums) -> int:
    """Return the position nearest to `count` at which the key changes."""
    cuts, latest = np.flatnonzero(keys[1:] != keys[:-1]) + 1, min(len(keys) // 2, len(keys) - minimums.hidden_rows)
    if not len(allowed := cuts[(cuts >= minimums.leaderboard_rows) & (cuts <= latest)]):
        if count < PRIZE_MINIMUMS.leaderboard_rows:  # a small class does without a leaderboard
            return 0
        raise refuse(
            f"{flag}: rows with the same value must stay together, and no split gives the leaderboard "
            f"{minimums.leaderboard_rows} to {latest:,} of them. Use a column with more than {len(cuts) + 1:,} values"
        )
    return int(allowed[np.abs(allowed - count).argmin()])


def group_equal_rows(solution: Solution, test: PublicTestTable) -> Array | None:
    """Return keys that keep the solution's rows with equal inputs together, or None if there are no such rows."""
    numbers = number_equal_rows(hash_table_inputs(test.raw.keep(mark_first_matches(test.rows), {}), test.id_columns))
    if (numbers == np.arange(len(numbers))).all():
        return None
    keys = np.full(len(solution.ids), np.nan)
    keys[test.order] = numbers
    return keys


class SharedColumn(NamedTuple):
    """A column whose values link the leaderboard to the test set, and the `share` of the labels' variance in that."""

    share: float
    name: str
    is_date: bool

    def split_by(self, options: Options) -> Options:
        return replace(options, time=self.name) if self.is_date else replace(options, group=self.name)

    def describe(self, table: str) -> str:
        flag = "`time_column` (--time)" if self.is_date else "`group` (--group)"
        return (
            f"The leaderboard and the test set share values of {self.name!r} in {table}, which explain "
            f"{self.share:.0%} of the labels' variance. An entrant can learn them by probing the leaderboard, and win "
            f"without any skill. Split the rows by {self.name} with {flag}, or in a column Usage. If your training "
            "data has the same values, name the column in `keep` (--keep)."
        )


def find_shared_column(
    test: PublicTestTable, training: RawTable | None, labels: Array, options: Options, *, hidden: Rows, board: Rows
) -> SharedColumn | None:
    """Return the column by which the leaderboard teaches most about hidden rows, beyond what the training rows do."""
    is_scored = mark_first_matches(test.rows) & np.isin(test.rows, np.append(hidden, board))
    raw, rows = test.raw.keep(is_scored, {}), test.rows[is_scored]
    found, is_public = [], np.isin(rows, board)
    for name in raw.cells.column_names:
        with suppress(Invalid):
            values, is_date = parse_column(raw, name)
            groupings = _list_groupings(values, is_date=is_date)
            share = max((_measure_sharing(one, labels[rows], is_public) for one in groupings), default=0)
            if share > MIN_EXPLAINED and not options.keeps(name) and not _occurs_in(training, name, values):
                found.append(SharedColumn(share, name, is_date))
    return max(found, default=None)


def _list_groupings(values: Array, *, is_date: bool) -> list[Array]:
    """Return the ways to read a column as groups. Measurements and a few categories are none."""
    if is_date:
        return [values, np.floor(values), np.searchsorted(np.sort(values), values) * PERIODS // len(values)]
    if values.dtype != object and (values[is_present(values)] % 1).any():
        return []
    groups = encode_texts(values)[0] if values.dtype == object else values
    return [groups] if len(np.unique(groups)) >= PRIZE_MINIMUMS.leaderboard_groups else []


def _measure_sharing(groups: Array, labels: Array, is_public: Array) -> float:
    """Return the share of the hidden labels' variance that is explained by groups which the leaderboard has too."""
    chance = 8 * np.sqrt(len(np.unique(groups))) / len(groups)  # at least four standard deviations of an adjusted R²
    explained = explain_by_group(groups, labels)
    return float(explained * np.isin(groups[~is_public], groups[is_public]).mean()) if explained > chance else 0


def _occurs_in(training: RawTable | None, name: str, values: Array) -> bool:
    """Return whether most of a column's values are also in the training table, where anybody can learn about them."""
    with suppress(Invalid):
        known = set() if training is None else set(parse_column(training, name)[0].tolist())
        present = values[is_present(values)].tolist()
        return 2 * sum(one in known for one in present) > len(present)
    return False
