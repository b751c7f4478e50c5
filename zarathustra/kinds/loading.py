"""Loads an owner's labelled rows from a table, or from a folder of files that one of the kinds recognizes."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import drop_columns
from zarathustra.datasets.sources import Table, is_image_folder, read_table
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.datasets.tables.table import Request, find_column, refuse
from zarathustra.drafting.column_roles import build_request
from zarathustra.drafting.options import Options
from zarathustra.drafting.split_column import add_folder_split, take_split_column
from zarathustra.drafting.splitting import find_keys
from zarathustra.formats.preprocessing import Array, fold_text
from zarathustra.kinds.registry import recognize_folder
from zarathustra.kinds.sentences.recognition import select_sentences, validate_sentence_options


def load_table_and_split_keys(data: Path | Any, options: Options) -> tuple[Table, Array | None]:
    """Load the table, and each row's group or time for splitting.

    The group column is dropped from the features, because no test group occurs in training.
    """
    if options.image_size is not None and not _takes_image_size(data):
        raise Invalid(
            Reason.BAD_SETTING, "`image_size` (--image-size) is for a folder with a subfolder of images for each class"
        )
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
        options=options,
    )
    table = take_split_column(add_folder_split(table, data) if table.files else table, options)
    roles = [table.target, *(find_column(name, list(table.columns)) for name in kept + labels)]
    if labels and (repeated := [name for name in roles if roles.count(name) > 1]):
        raise Invalid(
            Reason.BAD_SETTING, f"{repeated[0]!r} is named twice among the target, weight, group and time columns"
        )
    keys = find_keys(table.columns, table.target, options)
    if options.group and (merged := _find_merged_groups(table.columns[roles[1]])):
        table = replace(table, notes={**table.notes, "merged groups": merged})
    is_feature = key is None or (options.time is not None and len(early) == len(options.dropped))
    found = select_sentences(drop_columns(table, kept), labels=roles[1 + len(kept) :])
    validate_sentence_options(found, options)
    if found.text is not None:  # a time column only orders the rows then
        return found, keys
    return (table if is_feature else drop_columns(table, kept)), keys


def load_table(
    path: Path | Any,
    target: str | None,
    *,
    decimal: str | None = None,
    dropped: Sequence[str] = (),
    texts: Sequence[str] = (),
    kept: Sequence[str] = (),
    time: str | None = None,
    options: Options | None = None,
) -> Table:
    """Read a table, or a folder of images or text files, for training. Rows without a target are left out.

    In place of a path, this also takes a mapping of columns, a pandas DataFrame or an Arrow table.

    The columns named in `dropped` are left out before parsing. Those in `texts` are read as text, even if they look
    like numbers. Those in `kept` are read even if they are a pandas index, which is normally ignored. `time` names
    a column that may hold Unix times, whatever its name. A competition's `options` choose the size of images.

    Raises Invalid(BAD_DATA) for unusable data, and Invalid(UNREADABLE | OVERSIZE) if the file cannot be read.
    """
    if isinstance(path, Path) and is_image_folder(path):
        if dropped:
            raise refuse("a folder of images or text files has no columns to drop", path=path)
        return recognize_folder(path).load_folder(path, options)
    if target is None:
        raise refuse("name the column to predict with `target` (--target)")
    needed = [target, *texts, *kept]
    request = build_request(needed, dropped, options) if options else Request(needed, dropped)
    return read_table(path, target, request, decimal=decimal, texts=texts, time=time)


def _takes_image_size(data: Path | Any) -> bool:
    return isinstance(data, Path) and is_image_folder(data) and "image_size" in recognize_folder(data).options


def _find_merged_groups(values: Array) -> str:
    """Return an example of two spellings that name the same group, or an empty string."""
    seen: dict[str, str] = {}
    for name in encode_texts(values)[1]:
        if (first := seen.setdefault(fold_text(name), name)) != name:
            return f"{first[:30]!r} and {name[:30]!r}, for example, count as one group"
    return ""
