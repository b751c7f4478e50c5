"""Splits the rows of a competition as the owner's options say."""

from dataclasses import replace

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows, format_count
from zarathustra.datasets.splits import (
    MIN_TRAINING_ROWS,
    Split,
    count_hidden_rows,
    set_aside_leaderboard,
    split_at_random,
    split_by_group,
    split_by_time,
)
from zarathustra.datasets.tables.table import find_column
from zarathustra.drafting.labels import select_known_rows
from zarathustra.drafting.options import Options
from zarathustra.drafting.row_identity import find_copies, number_equal_rows, number_group_names
from zarathustra.formats.preprocessing import Array, Columns, is_present


def find_keys(columns: Columns, target: str, options: Options) -> Array | None:
    """Return the --group or --time column as numbers, with NaN for missing values; None for a random split."""
    if (wanted := options.group or options.time) is None:
        return None
    name = find_column(wanted, list(columns))
    values, flag = columns[name], "`group` (--group)" if options.group else "`time_column` (--time)"
    if name == target or values.ndim > 1:
        raise Invalid(Reason.BAD_SETTING, f"{flag} needs a plain column other than the target, not {name!r}")
    if values.dtype != object:
        return values
    if options.time:
        raise Invalid(Reason.BAD_DATA, f"`time_column` (--time) needs dates or numbers, but {name!r} holds text")
    return number_group_names(values)


def split_rows(  # noqa: PLR0913  (the facts of the rows, and the limits of the split)
    rows: Rows,
    keys: Array | None,
    options: Options,
    *,
    inputs: Array,
    classes: Array | None,
    most: int,
    is_first: bool = True,
    outputs: int = 1,
    seed: int = 0,
) -> Split:
    """Split rows into training and test sets at random, by group or by time. The test set has at most `most` rows.

    `keys` and `inputs` have a value for each row of the table, the latter a hash. A random split keeps rows with equal
    inputs together. In a split by group or time, rows whose group or time is missing are left out. The size of the
    leaderboard split depends on the number of a model's `outputs` per row.
    """
    key, left_out = str(options.group or options.time), dict[str, str]()
    known = rows if keys is None else select_known_rows(rows, is_present(keys[rows]), key, left_out)
    minimums = options.minimums
    min_rows, spare = options.min_hidden_rows, minimums.training_rows if is_first else 0
    count = count_hidden_rows(len(known), options.holdout, most=most, spare=spare, min_rows=min_rows)
    equal = number_equal_rows(inputs)
    if keys is None:
        split = split_at_random(rows, classes, count, seed=seed, equal=equal[rows], min_rows=min_rows)
    elif options.group:
        split = split_by_group(known, keys[known], count, min_rows=min_rows, min_groups=minimums.hidden_groups)
    else:
        split = split_by_time(known, keys[known], count, most=most, min_rows=min_rows)
    notes = split.notes | left_out
    if count != round(options.holdout * len(known)):
        limit = f"the test set has at least {min_rows}" if count == min_rows else f"operators can score {most:,}"
        notes["holdout"] = f"adjusted to {len(split.hidden) / len(known):.1%}, because {limit} rows"
    split = replace(split, notes=notes)
    if not options.has_leaderboard:
        return split
    if keys is not None:
        by_key = {"groups" if options.group else "times": keys[split.public]}
        return set_aside_leaderboard(split, outputs=outputs, minimums=minimums, **by_key)
    labels = None if classes is None else classes[np.searchsorted(rows, split.public)]
    return set_aside_leaderboard(split, outputs=outputs, minimums=minimums, classes=labels, equal=equal[split.public])


def require_training_rows(split: Split, min_rows: int = MIN_TRAINING_ROWS) -> None:
    """Raise Invalid(BAD_DATA) if the split leaves too few rows to train a baseline."""
    if len(split.public) < min_rows:
        why = f"the split leaves {len(split.public):,} rows for training, which needs at least {min_rows}"
        raise Invalid(Reason.BAD_DATA, why)


def describe_split(options: Options) -> str:
    """Return which rows are hidden, as a noun phrase."""
    if options.time:
        return f"the latest rows by {options.time}"
    if options.group:
        return f"whole groups by {options.group}"
    return "new rows, in random order" if options.holdout == 1 else "a random sample of the rows"


def leave_out_copies(split: Split, inputs: Array, labels: Array, options: Options) -> tuple[Split, list[Finding]]:
    """Remove the hidden rows and leaderboard rows that are copies of rows on another side, and return any findings.

    A random split has none. A split by group, by time or by a column cannot move them. `inputs` and `labels` have a
    hash for each row. If too few hidden rows would remain, they all stay, with an objection.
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
        return split, [Finding(Rule.MEMORIZABLE_TEST, finding)]
    if not (count := copies + len(split.leaderboard) - len(board)):
        return split, []
    board = board[-len(hidden) :] if len(board) >= options.minimums.leaderboard_rows else board[:0]
    notes = {**split.notes, "duplicates": f"{format_count(count)} not scored, as copies of rows on another side"}
    return replace(split, hidden=hidden, leaderboard=board, notes=notes), []
