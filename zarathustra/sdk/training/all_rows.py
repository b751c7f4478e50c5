"""Hosted training rows in an entrant's folder, which `project pull --all-rows` downloads and `ModuleRows` reads."""

import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays
from zarathustra.files.arrays import map_array_file
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import translate_write_error, write_file
from zarathustra.formats.evaluators.data_set import EVALUATOR_9_DTYPES
from zarathustra.formats.hosted_rows import MAX_INDEX_BYTES, HostedFile, HostedRows, Index, format_size, parse_index
from zarathustra.formats.metadata import Metadata
from zarathustra.formats.preprocessing import Array
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.folder import locate_hosted_folder
from zarathustra.sdk.projects.hosted_files import PARTIAL_SUFFIX, HostedFolder, add_advice, open_hosted_folder
from zarathustra.system.atomic_files import lock_folder
from zarathustra.telemetry.progress import Transfer, track_transfer
from zarathustra.telemetry.user_warnings import warn_user

FOLDER: Final = "training"  # in a pulled folder
REPORTS: Final = 10  # lines of progress for a whole download


async def download_hosted_rows(
    folder: Path, metadata: Metadata, network: Network, report: Callable[[str], None]
) -> Path:
    """Download and verify the files that a pulled folder lacks, and return their folder. Raises Invalid or Retry."""
    target = folder / FOLDER
    with _lock_download(target):
        try:
            async with open_hosted_folder(metadata, network) as hosted:
                if (index := _find_index(target, hosted.declared)) is None:
                    index, content = await hosted.fetch_index()
                    write_file(target / hosted.declared.index_name, content)
                _require_disk_space(target, index)
                report(f"downloading {hosted.declared.describe()} from {hosted.index_url.host}")
                with track_transfer("Downloading", index.size) as transfer:
                    await _download_files(hosted, index, target, transfer, report)
        except (Retry, Invalid) as error:
            if "path" in error.details:  # the user's own disk has failed
                raise
            raise add_advice(error, _describe_remedy(error, target)) from error
    return target


@contextmanager
def _lock_download(target: Path) -> Iterator[None]:
    """Keep a second download from appending to the same partial files. Raises Retry if another one is running."""
    with ExitStack() as stack:
        with translate_write_error(target):
            target.mkdir(parents=True, exist_ok=True)
            try:
                stack.enter_context(lock_folder(target, waits=False))
            except BlockingIOError as error:
                why = "another pull is downloading the training rows into this folder. Wait for it to end, or stop it"
                raise Retry(Reason.UNAVAILABLE, why, path=target).with_own_remedy() from error
        yield


def _describe_remedy(error: ZarathustraError, target: Path) -> str:
    by_hand = f"copy the index and its files into {target} by hand"
    if isinstance(error, Retry):
        return f"Repeat the command to continue, or {by_hand}"
    if error.has_own_remedy:
        return f"You can also {by_hand}"
    return f"Ask the competition's host to fix this. If you can get the rows in another way, {by_hand}"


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
        raise Invalid(Reason.OVERSIZE, f"{why}. Make room, or pull to another disk", path=target).with_own_remedy()


class DownloadedRows:
    """The published rows, followed by those of the downloaded files.

    Only the file that was read last stays mapped, so neither memory nor open files grow with the data.
    """

    def __init__(self, published: Mapping[str, Array], folder: Path, files: Sequence[HostedFile] = ()) -> None:
        self._published = dict(published)
        self._paths = [folder / file.name for file in files]
        self._last_mapped: tuple[int, Arrays] | None = None
        self._starts = np.cumsum([0, len(next(iter(published.values()))), *(file.rows for file in files)])
        for path, file in zip(self._paths, files, strict=True):
            _require_layout(path, file.rows, published)

    def __getstate__(self) -> dict[str, object]:
        """Omit the mapped file, which pickle would copy to each worker of a DataLoader."""
        return vars(self) | {"_last_mapped": None}

    def __len__(self) -> int:
        return int(self._starts[-1])

    def select(self, rows: Array | slice) -> Arrays:
        """Return a copy of these rows, which are indexed as in NumPy."""
        if not self._paths:
            return {name: values[rows] for name, values in self._published.items()}
        numbers = self._to_numbers(rows)
        order = None
        if (numbers[1:] < numbers[:-1]).any():  # in ascending order, each file's rows are one run
            numbers, order = np.unique(numbers, return_inverse=True)
        parts, firsts = np.unique(np.searchsorted(self._starts, numbers, side="right") - 1, return_index=True)
        runs = np.split(numbers, firsts[1:])
        pieces = list(map(self._read, parts, runs)) or [self._read(0, numbers)]
        if len(pieces) == 1:
            columns = pieces[0]
        else:
            columns = {name: np.concatenate([piece[name] for piece in pieces]) for name in self._published}
        return {name: columns[name] if order is None else columns[name][order] for name in self._published}

    def _to_numbers(self, rows: Array | slice) -> Array:
        count = len(self)
        if isinstance(rows, slice):
            return np.arange(*rows.indices(count))
        if rows.dtype.kind not in "iu":  # a mask, which has an entry for every row anyway
            return np.arange(count)[rows]
        if ((rows < -count) | (rows >= count)).any():
            raise IndexError(f"there are only {count:,} rows")
        return rows.astype(np.int64) % count

    def _read(self, part: int, numbers: Array) -> Arrays:
        columns = self._map_file(part) if part else self._published
        return {name: values[numbers - self._starts[part]] for name, values in columns.items()}

    def _map_file(self, part: int) -> Arrays:
        """Return a file's columns. Mapping costs ten times as much as copying a batch, so consecutive ones share it."""
        mapped = self._last_mapped  # another thread may replace it
        if mapped is None or mapped[0] != part:
            mapped = self._last_mapped = part, map_array_file(self._paths[part - 1])
        return mapped[1]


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
    return f"To download {hosted.describe()} from the host's server, pull again with `all_rows=True` (--all-rows)."


def _require_layout(path: Path, rows: int, published: Mapping[str, Array]) -> None:
    columns = map_array_file(path)
    expected = {name: (rows, *values.shape[1:]) for name, values in published.items()}
    has_known_types = all(values.dtype in EVALUATOR_9_DTYPES.values() for values in columns.values())
    if not has_known_types or {name: values.shape for name, values in columns.items()} != expected:
        raise Invalid(Reason.BAD_DATA, "a file of hosted rows has other columns than the published rows", path=path)
