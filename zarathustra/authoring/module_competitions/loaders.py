"""Finds the rows of a torch DataLoader. Its `dataset` alone would include the rows that its sampler hides."""

import operator
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain, islice
from typing import Any

import torch
from torch.utils.data import BatchSampler, DataLoader, IterableDataset, Subset

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

Batches = Sequence[Sequence[int]]  # each with the numbers of its rows


@dataclass(frozen=True)
class LoadedRows:
    """The rows that a DataLoader yields, in the order of its data set, and how it would batch them unshuffled."""

    dataset: Any
    batches: Batches


def follow_loader(loader: DataLoader[Any], part: str) -> LoadedRows:
    """Return a loader's rows. Raises Invalid(BAD_DATA) unless each epoch yields the same ones, each of them once."""
    if isinstance(loader.dataset, IterableDataset) or loader.batch_sampler is None:
        why = f"the {part} DataLoader streams its rows, or has no batch size: pass a Dataset with a length, or a list"
        raise Invalid(Reason.BAD_DATA, why)
    with torch.random.fork_rng(devices=[]):
        batches, again = _sample_epoch(loader), _sample_epoch(loader)
    indices = sorted(chain(*batches))
    if indices != sorted(chain(*again)) or len(set(indices)) < len(indices):
        why = f"the sampler of the {part} DataLoader repeats rows, or draws other rows in each epoch"
        raise Invalid(Reason.BAD_DATA, f"{why}: pass its `dataset` or a `Subset`, and its `collate_fn` as `collate`")
    is_whole = indices == list(range(len(loader.dataset)))  # type: ignore[arg-type]
    numbers = {index: number for number, index in enumerate(indices)}
    return LoadedRows(
        loader.dataset if is_whole else Subset(loader.dataset, indices),
        sorted([numbers[index] for index in batch] for batch in batches),
    )


def _sample_epoch(loader: Any) -> list[list[int]]:
    """Return the indices of each batch. torch's own batches are listed in order, and with the last incomplete one."""
    sampler, limit = loader.batch_sampler, len(loader.dataset) + 1  # an endless sampler has repeated a row by then
    if type(sampler) is BatchSampler:
        indices = sorted(map(_to_index, islice(sampler.sampler, limit)))
        return split_evenly(indices, sampler.batch_size)
    return [list(map(_to_index, batch)) for batch in islice(sampler, limit)]


def _to_index(index: Any) -> int:
    try:
        return operator.index(index)
    except TypeError as error:
        why = (
            f"a DataLoader's sampler must yield the numbers of rows, not a {type(index).__name__}: pass a list of rows"
        )
        raise Invalid(Reason.BAD_DATA, why) from error


def split_evenly(indices: Sequence[int], size: int) -> list[list[int]]:
    return [list(indices[start : start + size]) for start in range(0, len(indices), size)]
