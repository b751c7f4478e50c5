"""Hosted training rows in an entrant's folder, which `project pull --all-rows` downloads and `ModuleRows` reads."""

import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays
from zarathustra.files.arrays import map_array_file
from zarathustra.files.user_files import read_file, write_file
from zarathustra.formats.evaluators.data_set import EVALUATOR_9_DTYPES
from zarathustra.formats.hosted_rows import MAX_INDEX_BYTES, HostedFile, HostedRows, Index, format_size, parse_index
from zarathustra.formats.metadata import Metadata
from zarathustra.formats.preprocessing import Array
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.folder import locate_hosted_folder
from zarathustra.sdk.projects.hosted_files import PARTIAL_SUFFIX, HostedFolder, open_hosted_folder
from zarathustra.telemetry.progress import Transfer, track_transfer
from zarathustra.telemetry.user_warnings import warn_user

FOLDER: Final = "training"  # in a pulled folder
REPORTS: Final = 10  # lines of progress for a whole download


async def download_hosted_rows(
    folder: Path, metadata: Metadata, network: Network, report: Callable[[str], None]
) -> Path:
    """Download and verify the files that a pulled folder lacks, and return their folder. Raises Invalid or Retry."""
    target = folder / FOLDER
    async with open_hosted_folder(metadata, network) as hosted:
        if (index := _find_index(target, hosted.declared)) is None:
            index, content = await hosted.fetch_index()
            write_file(target / hosted.declared.index_name, content)
        _require_disk_space(target, index)
        report(f"downloading {hosted.declared.describe()} from {hosted.index_url.host}")
        try:
            with track_transfer("Downloading", index.size) as transfer:
                await _download_files(hosted, index, target, transfer, report)
        except Retry as error:
            why = f"{error.message}. Repeat the command to continue"
            raise Retry(error.reason, why, **error.details) from error
    return target


async def _download_files(
    hosted: HostedFolder, index: Index, target: Path, transfer: Transfer, report: Callable[[str], None]
) -> None:
    verified = 0

    def show_size(size: int) -> None:
        transfer.update(verified + size)

    for file in index.files:
        await hosted.download(file, target, show_size)
        show_size(file.size)
        reports_before = REPORTS * verified // index.size
        verified += file.size
        if REPORTS * verified // index.size > reports_before:
            report(f"{format_size(verified)} of {format_size(index.size)} verified")


def _find_index(target: Path, declared: HostedRows) -> Index | None:
    with suppress(Invalid):
        return parse_index(read_file(target / declared.index_name, max_bytes=MAX_INDEX_BYTES), declared)
    return None


def _require_disk_space(target: Path, index: Index) -> None:
    paths = {target / file.name for file in index.files}
    paths |= {path.with_suffix(PARTIAL_SUFFIX) for path in paths}
    needed = index.size - sum(path.stat().st_size for path in paths if path.exists())
    if needed > (free := shutil.disk_usage(target).free):
        why = f"the training rows need {format_size(needed)} more, but the disk has only {format_size(free)} free"
        raise Invalid(Reason.OVERSIZE, why, path=target)


class DownloadedRows:
    """The published rows, followed by those of the downloaded files.

    A file is mapped only while rows are copied from it, so neither memory nor open files grow with the data.
    """

    def __init__(self, published: Mapping[str, Array], folder: Path, files: Sequence[HostedFile] = ()) -> None:
        self._published = dict(published)
        self._paths = [folder / file.name for file in files]
        self._starts = np.cumsum([0, len(next(iter(published.values()))), *(file.rows for file in files)])
        for path, file in zip(self._paths, files, strict=True):
            _require_layout(path, file.rows, published)

    def __len__(self) -> int:
        return int(self._starts[-1])

    def select(self, rows: Array | slice) -> Arrays:
        """Return a copy of these rows, which are indexed as in NumPy."""
        if not self._paths:
            return {name: values[rows] for name, values in self._published.items()}
        numbers = self._to_numbers(rows)
        parts = np.searchsorted(self._starts, numbers, side="right") - 1
        pieces = [self._read(part, numbers[parts == part]) for part in np.unique(parts)] or [self._read(0, numbers)]
        order = np.argsort(np.argsort(parts, kind="stable"))
        return {name: np.concatenate([piece[name] for piece in pieces])[order] for name in self._published}

    def _to_numbers(self, rows: Array | slice) -> Array:
        count = len(self)
        if isinstance(rows, slice) or rows.dtype.kind not in "iu":
            return np.arange(count)[rows]
        if ((rows < -count) | (rows >= count)).any():
            raise IndexError(f"there are only {count:,} rows")
        return rows.astype(np.int64) % count

    def _read(self, part: int, numbers: Array) -> Arrays:
        columns = map_array_file(self._paths[part - 1]) if part else self._published
        return {name: values[numbers - self._starts[part]] for name, values in columns.items()}


def open_downloaded_rows(folder: Path, published: Mapping[str, Array], hosted: HostedRows | None) -> DownloadedRows:
    """Return the rows of a pulled or an owner's folder. Unless all hosted ones are there, it warns and omits them."""
    if hosted is None:
        return DownloadedRows(published, folder)
    for target in (folder / FOLDER, locate_hosted_folder(folder)):
        index = _find_index(target, hosted)
        if index and all((target / file.name).is_file() for file in index.files):
            return DownloadedRows(published, target, index.files)
    warn_user(f"Only a sample of the training rows is used. {describe_pull(hosted)}")
    return DownloadedRows(published, folder)


def describe_pull(hosted: HostedRows) -> str:
    return f"To download {hosted.describe()} from the host's server, repeat `project pull` with `--all-rows`."


def _require_layout(path: Path, rows: int, published: Mapping[str, Array]) -> None:
    columns = map_array_file(path)
    expected = {name: (rows, *values.shape[1:]) for name, values in published.items()}
    has_known_types = all(values.dtype in EVALUATOR_9_DTYPES.values() for values in columns.values())
    if not has_known_types or {name: values.shape for name, values in columns.items()} != expected:
        raise Invalid(Reason.BAD_DATA, "a file of hosted rows has other columns than the published rows", path=path)
