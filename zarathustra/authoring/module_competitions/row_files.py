"""Rows that are too many for memory, and the folder in which creation keeps them until it ends."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from zarathustra.datasets.arrays import Arrays
from zarathustra.files.arrays import map_array_file


@dataclass(frozen=True)
class RowFiles:
    """Iterable over the rows in `loaded` and then those of each file, with the columns and row shapes of `example`."""

    example: Arrays
    paths: Sequence[Path]
    loaded: Sequence[Arrays] = ()

    def __iter__(self) -> Iterator[Arrays]:
        yield from self.loaded
        for stored in map(map_array_file, self.paths):
            yield {name: stored[name].reshape(-1, *values.shape[1:]) for name, values in self.example.items()}


def locate_workspace(folder: Path) -> Path:
    """Return the path for a project's unfinished files. It is on the project's disk, as /tmp is often in memory."""
    folder = folder.resolve()
    parent = next((parent for parent in folder.parents if parent.exists()), folder)
    return parent / f".unfinished-{sha256(bytes(folder)).hexdigest()[:16]}"


@contextmanager
def using_workspace(folder: Path) -> Iterator[Path]:
    """Yield that path, and delete whatever a killed run has left there or this one writes there."""
    workspace = locate_workspace(folder)
    shutil.rmtree(workspace, ignore_errors=True)
    try:
        yield workspace
    finally:
        shutil.rmtree(workspace, ignore_errors=True)
