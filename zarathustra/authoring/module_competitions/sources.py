"""Turns the owner's DataLoaders, and data sets with a collate function, into rows of one shape."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import prod
from os import PathLike
from typing import Any, Final

import numpy as np
from torch import nn
from torch.utils.data import DataLoader, default_collate

from zarathustra.authoring.continuous.torch_model import apply_call
from zarathustra.authoring.module_competitions.collating import Collator, Longest, list_rows
from zarathustra.authoring.module_competitions.description import TOKENS
from zarathustra.authoring.module_competitions.loaders import Batches, follow_loader, split_evenly
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import USUAL_TARGETS
from zarathustra.authoring.module_competitions.sizes import choose_limit
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import (
    CHUNK_ROWS,
    ChunkedRows,
    SizeLimit,
    count_rows,
    explain_word_labels,
    find_words,
    is_text,
    open_rows,
    to_columns,
)
from zarathustra.drafting.options import Options
from zarathustra.files.model_parts import COMPILED

TRAINER_BATCH_ROWS: Final = 8  # the default of transformers' Trainer
TRAINER_LABELS: Final = ("label", "label_ids")  # its collators rename these to `labels`


@dataclass(frozen=True)
class CollatedRows(ChunkedRows):
    """A data set whose rows are padded like the `longest` ones. `batches` are those that the owner would form."""

    dataset: Any
    collator: Collator
    batches: Batches
    renamed: Mapping[str, str]  # from the collator's name for a column to the owner's
    beside: Sequence[str]  # the columns that bypass the collator
    unused: Sequence[str] = ()
    longest: Sequence[Any] = ()

    def __len__(self) -> int:
        return len(self.dataset)

    def read_chunk(self, numbers: Sequence[int]) -> dict[str, Any]:
        return self.pad_like(fetch_rows(self.dataset, numbers), self.longest)

    def list_unused(self) -> Sequence[str]:
        return self.unused

    def pad_like(self, rows: Sequence[Any], longest: Sequence[Any]) -> dict[str, Any]:
        padded = {
            self.renamed.get(name, name): values for name, values in self.collator.pad_like(rows, longest).items()
        }
        return padded | {name: [row[name] for row in rows] for name in self.beside}


@dataclass(frozen=True)
class _ColumnRows:
    """Equally long columns as a sequence of rows, which are tuples if the columns were one."""

    columns: Mapping[str, Any]
    has_tuples: bool

    def __len__(self) -> int:
        return count_rows(self.columns)

    def __getitem__(self, number: int) -> Any:
        row = {name: getattr(column, "iloc", column)[number] for name, column in self.columns.items()}
        return tuple(row.values()) if self.has_tuples else row


def open_sources(data: Any, module_options: ModuleOptions, options: Options) -> tuple[Any, ModuleOptions]:
    """Return the training rows, and the options with the other rows, as `read_array_set` takes them.

    Files are opened. Other rows stay as they are without a DataLoader or `collate`. Raises Invalid.
    """
    given = {"training": data, "validation": module_options.validation, "test": module_options.test}
    # A Dataset beside a DataLoader gets its function. That of the test rows is the least likely to augment them.
    shared = next((rows.collate_fn for rows in reversed(given.values()) if isinstance(rows, DataLoader)), None)
    parts = {
        part: _open_part(rows, part, shared, module_options, options)
        for part, rows in given.items()
        if rows is not None
    }
    collated = {part: rows for part, rows in parts.items() if isinstance(rows, CollatedRows)}
    longest: Longest = {}
    for part, rows in collated.items():
        longest = _scan(rows, longest, choose_limit(part, rows.dataset, module_options, options))
    parts |= {part: replace(rows, longest=list_rows(longest)) for part, rows in collated.items()}
    return parts.get("training"), replace(module_options, validation=parts.get("validation"), test=parts.get("test"))


def get_dataset(source: Any) -> Any:
    """Return the owner's own data set behind the rows that `open_sources` has returned."""
    return source.dataset if isinstance(source, CollatedRows) else source


def fetch_rows(dataset: Any, numbers: Sequence[int]) -> list[Any]:
    """Return rows as a DataLoader reads them: all at once if the data set can do that."""
    fetch_all = getattr(dataset, "__getitems__", None)
    return list(fetch_all(list(numbers))) if fetch_all else [dataset[number] for number in numbers]


def _open_part(
    data: Any, part: str, shared: Callable[..., Any] | None, module_options: ModuleOptions, options: Options
) -> Any:
    function, batches = module_options.collate, None
    if isinstance(data, str | PathLike):
        data = open_rows(data, part, choose_limit(part, None, module_options, options))
    if isinstance(data, DataLoader):
        function, loaded = function or data.collate_fn, follow_loader(data, part)
        data, batches = loaded.dataset, loaded.batches
    if (function or shared) in (None, default_collate):
        return data
    dataset = open_rows(data, part)
    if isinstance(dataset, Mapping):
        if function is None:  # arrays are a batch already
            return dataset
        dataset = _ColumnRows(dataset, has_tuples=isinstance(data, tuple))
    if not len(dataset):
        raise Invalid(Reason.BAD_DATA, f"the {part} data has no rows")
    collator = Collator(function or shared, dropped=options.dropped, group=options.group)  # type: ignore[arg-type]
    return _plan_columns(
        dataset, collator, batches or split_evenly(range(len(dataset)), TRAINER_BATCH_ROWS), module_options, options
    )


def _plan_columns(
    dataset: Any, collator: Collator, batches: Batches, module_options: ModuleOptions, options: Options
) -> CollatedRows:
    """Decide from the first rows which columns the collator gets, and which ones bypass it."""
    rows = fetch_rows(dataset, range(min(len(dataset), TRAINER_BATCH_ROWS)))
    columns = to_columns(rows) if isinstance(rows[0], Mapping) else {}
    if collator.is_from_transformers:  # the owner's own function may need any column
        collator = replace(collator, withheld=_list_withheld(columns, module_options, options))
        _require_token_labels(columns, collator, options)
    returned, kept = collator.call(rows), collator.collate(rows)
    renames_label = "label" in columns.keys() - returned.keys() and "labels" in kept.keys() - columns.keys()
    renamed = {"labels": "label"} if renames_label and options.target != "labels" else {}
    beside = [name for name in (options.group, options.weight) if name in columns and name not in kept]
    unused = [name for name in {**columns, **returned} if name not in (*kept, *beside, *renamed.values())]
    return CollatedRows(dataset, collator, batches, renamed, beside, unused)


def _list_withheld(columns: Mapping[str, Any], module_options: ModuleOptions, options: Options) -> set[str]:
    """Return the columns that a collator of transformers does not get. With `collate`, Trainer's rule applies too."""
    withheld = {name for name, values in columns.items() if is_text(values)}
    withheld |= {name for name in (*options.dropped, options.group, options.weight) if name}
    if module_options.collate is not None and (taken := _find_parameters(module_options, columns)):
        needed = {*taken, TOKENS, *TRAINER_LABELS, *USUAL_TARGETS, options.target, *options.other_targets}
        withheld |= columns.keys() - needed
    return withheld & columns.keys()


def _find_parameters(module_options: ModuleOptions, columns: Mapping[str, Any]) -> set[str]:
    """Return the columns that are parameters of `call`, or of the module's `forward` if `call` may pass them on."""
    given = module_options.module
    module: Any = given.module if isinstance(given, nn.DataParallel) else given
    module = getattr(module, COMPILED, module)
    parameters = inspect.signature(apply_call(module, module_options.call).forward).parameters
    taken = columns.keys() & parameters.keys()
    if not taken or any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values()):
        base = module.get_base_model() if hasattr(module, "get_base_model") else module  # below peft's wrapper
        taken |= columns.keys() & inspect.signature(base.forward).parameters.keys()
    return taken


def _require_token_labels(columns: Mapping[str, Any], collator: Collator, options: Options) -> None:
    """Refuse labels for words beside tokens. The collator would pad them to the tokens' length without an error."""
    for name in columns.keys() & ({options.target} if options.target else {*USUAL_TARGETS}):
        words = find_words(name, columns) if name not in collator.withheld else None
        if words and (TOKENS not in columns or find_words(TOKENS, columns) != words):
            raise Invalid(Reason.BAD_DATA, explain_word_labels(name, words))


def _scan(source: CollatedRows, longest: Longest, limit: SizeLimit) -> Longest:
    """Return `longest`, updated with a data set's rows. One that is too large is refused later, and not read here."""
    for numbers in split_evenly(range(len(source)), CHUNK_ROWS):
        longest = source.collator.find_longest(fetch_rows(source.dataset, numbers), longest)
        smallest_row = {"values": np.empty((1, _count_values(longest)), np.uint8)}
        if len(source) > limit.count_rows(smallest_row):
            break
    return longest


def _count_values(longest: Longest) -> int:
    names = {name for name, _ in longest}
    return sum(prod(size for (column, _), (size, _) in longest.items() if column == name) for name in names)
