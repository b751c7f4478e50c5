"""Loads the rows of a competition, and splits them as the owner's options say."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows, drop_columns, format_count
from zarathustra.datasets.images import PhotoSize
from zarathustra.datasets.sources import Table, is_image_folder, load_table
from zarathustra.datasets.splits import (
    MIN_TRAINING_ROWS,
    Split,
    count_hidden_rows,
    set_aside_leaderboard,
    split_at_random,
    split_by_group,
    split_by_time,
)
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.datasets.tables.table import find_column
from zarathustra.datasets.text_columns import select_sentences
from zarathustra.datasets.text_files import is_text_folder
from zarathustra.formats.architecture import OPEN_FORMAT
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.preprocessing import Array, Columns, fold_text, is_present
from zarathustra.sdk.competitions.drafts import Options


def load_table_and_split_keys(data: Path | Any, options: Options) -> tuple[Table, Array | None]:
    """Load the table, and each row's group or time for splitting.

    The group column is dropped from the features, because no test group occurs in training.
    """
    key, labels = options.group or options.time, [*options.other_targets, *filter(None, [options.weight])]
    early = [name for name in options.dropped if key is None or name.casefold() != key.casefold()]
    texts, kept = ([] if name is None else [name] for name in (options.group, key))
    table = load_table(
        data,
        options.target,
        decimal=options.decimal,
        dropped=early,
        texts=texts,
        kept=kept + labels,
        time=options.time,
        photos=_choose_photo_size(data, options),
    )
    roles = [table.target, *(find_column(name, list(table.columns)) for name in kept + labels)]
    if labels and (repeated := [name for name in roles if roles.count(name) > 1]):
        raise Invalid(
            Reason.BAD_SETTING, f"{repeated[0]!r} is named twice among --target, --weight, --group and --time"
        )
    keys = find_keys(table.columns, table.target, options)
    if options.group and (merged := _find_merged_groups(table.columns[roles[1]])):
        table = replace(table, notes={**table.notes, "merged groups": merged})
    is_feature = key is None or (options.time is not None and len(early) == len(options.dropped))
    found = select_sentences(drop_columns(table, kept), labels=roles[1 + len(kept) :])
    _validate_sentence_options(found, options)
    if found.text is not None:  # a time column only orders the rows then
        return found, keys
    return (table if is_feature else drop_columns(table, kept)), keys


def _choose_photo_size(data: Path | Any, options: Options) -> PhotoSize | None:
    """Return the size of a folder's images, or None for the small size that a fixed network or an owner's model has."""
    if options.image_size is None:
        return None if options.is_fixed or options.model is not None else PhotoSize(options.holdout)
    if not isinstance(data, Path) or not is_image_folder(data) or is_text_folder(data):
        raise Invalid(Reason.BAD_SETTING, "--image-size is for a folder with a subfolder of images for each class")
    return PhotoSize(options.holdout, options.image_size)


def _validate_sentence_options(table: Table, options: Options) -> None:
    if table.text is None and options.tokenizer:
        why = "a tokenizer is for a text file, or a table whose only input is a column of text: --drop the others"
        raise Invalid(Reason.BAD_SETTING, why)
    if table.text is not None and options.is_fixed:
        why = f"sentences need a network that has enabled {OPEN_FORMAT}, and no --fixed-architecture"
        raise Invalid(Reason.BAD_SETTING, why)


def _find_merged_groups(values: Array) -> str:
    """Return an example of two spellings that name the same group, or an empty string."""
    seen: dict[str, str] = {}
    for name in encode_texts(values)[1]:
        if (first := seen.setdefault(fold_text(name), name)) != name:
            return f"{first[:30]!r} and {name[:30]!r}, for example, count as one group"
    return ""


def find_keys(columns: Columns, target: str, options: Options) -> Array | None:
    """Return the --group or --time column as numbers, with NaN for missing values; None for a random split."""
    if (wanted := options.group or options.time) is None:
        return None
    name = find_column(wanted, list(columns))
    values, flag = columns[name], "--group" if options.group else "--time"
    if name == target or values.ndim > 1:
        raise Invalid(Reason.BAD_SETTING, f"{flag} needs a plain column other than the target, not {name!r}")
    if values.dtype != object:
        return values
    if options.time:
        raise Invalid(Reason.BAD_DATA, f"--time needs dates or numbers, but {name!r} holds text")
    codes, names = encode_texts(values)
    firsts: dict[str, int] = {}  # P7 and p7 are one patient, who must not be in both sets
    merged = [firsts.setdefault(fold_text(one), code) for code, one in enumerate(names)]
    return np.asarray(np.array([*merged, np.nan])[codes])


def split_rows(
    rows: Rows,
    keys: Array | None,
    options: Options,
    *,
    classes: Array | None,
    most: int,
    is_first: bool = True,
    outputs: int = 1,
    seed: int = 0,
) -> Split:
    """Split rows into training and test sets at random, by group or by time. The test set has at most `most` rows.

    In a split by group or time, rows whose group or time is missing are left out. The size of the leaderboard split
    depends on the number of a model's `outputs` per row.
    """
    known = rows if keys is None else rows[is_present(keys[rows])]
    count = count_hidden_rows(len(known), options.holdout, most=most, spare=MIN_TRAINING_ROWS if is_first else 0)
    if keys is None:
        split = split_at_random(rows, classes, count, seed=seed)
    elif options.group:
        split = split_by_group(known, keys[known], count)
    else:
        split = split_by_time(known, keys[known], count, most=most)
    notes = dict(split.notes)
    if len(known) < len(rows):
        notes[f"without {options.group or options.time}"] = f"{format_count(len(rows) - len(known))} left out"
    if count != round(options.holdout * len(known)):
        limit = f"the test set has at least {MIN_ROWS}" if count == MIN_ROWS else f"operators can score {most:,}"
        notes["holdout"] = f"adjusted to {len(split.hidden) / len(known):.1%}, because {limit} rows"
    split = replace(split, notes=notes)
    if not options.has_leaderboard:
        return split
    if keys is not None:
        values = keys[split.public]
        return set_aside_leaderboard(split, outputs=outputs, **{"groups" if options.group else "times": values})
    labels = None if classes is None else classes[np.searchsorted(rows, split.public)]
    return set_aside_leaderboard(split, outputs=outputs, classes=labels)


def require_training_rows(split: Split) -> None:
    """Raise Invalid(BAD_DATA) if the split leaves too few rows to train a baseline."""
    if len(split.public) < MIN_TRAINING_ROWS:
        why = f"the split leaves {len(split.public):,} rows for training, which needs at least {MIN_TRAINING_ROWS}"
        raise Invalid(Reason.BAD_DATA, why)


def describe_split(options: Options) -> str:
    """Return which rows are hidden, as a noun phrase."""
    if options.time:
        return f"the latest rows by {options.time}"
    if options.group:
        return f"whole groups by {options.group}"
    return "new rows, in random order" if options.holdout == 1 else "a random sample of the rows"
