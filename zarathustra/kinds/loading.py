"""Loads an owner's labelled rows from a table, or from a folder of files that one of the kinds recognizes."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import drop_columns
from zarathustra.datasets.images import PhotoSize
from zarathustra.datasets.sources import Table, is_image_folder, load_table
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.datasets.tables.table import find_column
from zarathustra.datasets.text_files import is_text_folder
from zarathustra.drafting.options import Options
from zarathustra.drafting.splitting import find_keys
from zarathustra.formats.architecture import OPEN_FORMAT
from zarathustra.formats.preprocessing import Array, fold_text
from zarathustra.kinds.sentences.recognition import select_sentences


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
