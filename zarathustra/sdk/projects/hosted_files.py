"""Downloads and checks the files of training rows on a host's own server. The host is untrusted, and so is its URL."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from hashlib import file_digest, sha256
from pathlib import Path
from typing import BinaryIO, Final

from yarl import URL

from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import translate_write_error, write_file
from zarathustra.formats.hosted_rows import LINK, MAX_INDEX_BYTES, HostedFile, HostedRows, Index, parse_index
from zarathustra.formats.metadata import WEB_SCHEMES, Metadata
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.hosted_requests import (
    MIN_BYTES,
    Body,
    HostClient,
    Throttled,
    open_host_client,
    reject_web_page,
    retry,
)
from zarathustra.system.cache_folder import find_cache_folder
from zarathustra.system.loop_clock import get_time

STALL_SECONDS: Final = 60.0
INDEX_SECONDS: Final = 300.0  # its size is not declared, so the minimum speed alone would allow hours
CONCURRENT_CHECKS: Final = 8
REMEMBERED_CHECK_SECONDS: Final = 86_400
PARTIAL_SUFFIX: Final = ".part"
OTHER_CONTENT: Final = "the host serves another file than the one whose hash was published"
NO_SIZES: Final = "The server of the training rows does not give file sizes, so the check has to read the files."
HOW_TO_HOST: Final = (
    "Upload all files that were written for `hosted_at`, so that each downloads from that URL without a "
    f'sign-in. If the URL is wrong, correct the link "{LINK}" in metadata.json'
)


class MinimumSpeed:
    """Tells whether a download keeps the minimum speed across its connections."""

    def __init__(self, get_size: Callable[[], int]) -> None:
        self._get_size = get_size
        self._size, self._time = get_size(), get_time()

    def has_advanced(self) -> bool:
        """Return whether enough bytes have arrived since this last returned True."""
        # A connection that is cut every second needs less for each try than one that lasts a whole stall period.
        share_of_period = min(1, (get_time() - self._time) / STALL_SECONDS)
        if self._get_size() - self._size < max(1, share_of_period * MIN_BYTES):
            return False
        self._size, self._time = self._get_size(), get_time()
        return True


@dataclass(frozen=True)
class HostedFolder:
    """The folder at which a project's metadata says that its hosted rows are."""

    client: HostClient
    index_url: URL
    declared: HostedRows

    async def fetch_index(self) -> tuple[Index, bytes]:
        """Return the verified index and its file. Raises Retry or Invalid."""
        content = await retry(self._read_index, STALL_SECONDS)
        reject_web_page(content, self.index_url)
        try:
            return parse_index(content, self.declared), content
        except Invalid as error:
            raise Invalid(error.reason, error.message, url=self.index_url) from error

    async def check_files(self, files: Sequence[HostedFile], checked: set[str]) -> None:
        """Raise Retry or Invalid unless the server offers these files. It skips the names in `checked`, and adds to it.

        A file is read only if the server does not give its size.
        """
        pending, batch_size = [file for file in reversed(files) if file.name not in checked], CONCURRENT_CHECKS
        pending_before = len(pending)

        async def check_pending() -> None:
            nonlocal batch_size, pending_before
            pending_before = len(pending)
            while batch := pending[-batch_size:]:
                failures = await asyncio.gather(*map(self._check_file, batch), return_exceptions=True)
                checked.update(file.name for file, failure in zip(batch, failures, strict=True) if failure is None)
                pending[-batch_size:] = [file for file in batch if file.name not in checked]
                if any(failures):
                    batch_size = 1  # under a rate limit, concurrent requests would only be refused together
                    raise max(filter(None, failures), key=_rank_failure)

        await retry(check_pending, STALL_SECONDS, has_advanced=lambda: len(pending) < pending_before)

    async def download(self, file: HostedFile, folder: Path, on_size: Callable[[int], None] = lambda _: None) -> Path:
        """Download a file unless the folder has it, and continue a partial one. It gets its name only once verified.

        `on_size` is told how many of its bytes are there. Raises Retry if the server is down, and otherwise Invalid.
        """
        path = folder / file.name
        draft = path.with_suffix(PARTIAL_SUFFIX)
        with translate_write_error(path):
            if path.exists() and _has_content(path, file):
                return path
            # A crash can have damaged the part that an earlier run left, so that one gets a fresh start.
            for _attempt in range(2 if draft.exists() else 1):
                with draft.open("ab") as output:
                    speed = MinimumSpeed(output.tell)
                    await retry(partial(self._append, file, output, on_size), STALL_SECONDS, speed.has_advanced)
                if _has_content(draft, file):
                    return draft.replace(path)
                draft.unlink()
        raise Invalid(Reason.CID_MISMATCH, OTHER_CONTENT, url=self._locate(file))

    def _locate(self, file: HostedFile) -> URL:
        return self.index_url.with_name(file.name)

    async def _read_index(self) -> bytes:
        content = bytearray()
        try:
            async with asyncio.timeout(INDEX_SECONDS), self.client.open(self.index_url) as body:
                while len(content) <= MAX_INDEX_BYTES and (piece := await anext(body.pieces, b"")):
                    content += piece
        except TimeoutError as error:
            why = f"the index of the hosted rows has not arrived within {INDEX_SECONDS:g} seconds"
            raise Retry(Reason.UNAVAILABLE, why, url=self.index_url) from error
        return bytes(content)

    async def _check_file(self, file: HostedFile) -> None:
        # The last byte shows the size even if the headers do not. HEAD will not do: a signed URL may allow only GET.
        async with self.client.open(self._locate(file), file.size - 1) as body:
            if body.file_size is not None:
                self._require_size(file, body.file_size)
                return
            size, digest = body.offset, sha256()
            async for piece in self._read_file(file, body):
                size += len(piece)
                digest.update(piece)
                if size - body.offset > MIN_BYTES:
                    self.client.warn_once(NO_SIZES)
        if size < file.size:
            self._require_size(file, size)
        if size > file.size or (body.offset == 0 and digest.hexdigest() != file.sha256):
            raise Invalid(Reason.CID_MISMATCH, OTHER_CONTENT, url=self._locate(file))

    async def _append(self, file: HostedFile, output: BinaryIO, on_size: Callable[[int], None]) -> None:
        # A server may send less than the requested range, which is no failure.
        while (start := output.tell()) < file.size:
            async with self.client.open(self._locate(file), start) as body:
                if body.file_size is not None:
                    self._require_size(file, body.file_size)
                position = body.offset  # 0 if the server ignores ranges
                async for piece in self._read_file(file, body):
                    with translate_write_error(Path(output.name)):  # or a full disk would pass for a network failure
                        if position < output.tell():
                            output.truncate(output.seek(position))
                        position += output.write(piece)
                    on_size(min(position, file.size))
            if output.tell() < min(start + MIN_BYTES, file.size):
                raise Retry(Reason.UNAVAILABLE, "the host sends only a part of the file", url=self._locate(file))

    async def _read_file(self, file: HostedFile, body: Body) -> AsyncIterator[bytes]:
        """Yield a body's pieces until they exceed the file's size. Raises Invalid for a web page."""
        position = body.offset
        while position <= file.size and (piece := await anext(body.pieces, b"")):
            if position == 0:
                reject_web_page(piece, self._locate(file))
            position += len(piece)
            yield piece

    def _require_size(self, file: HostedFile, size: int) -> None:
        if size != file.size:
            why = f"{OTHER_CONTENT}, with {size:,} instead of {file.size:,} bytes"
            raise Invalid(Reason.CID_MISMATCH, why, url=self._locate(file))


@asynccontextmanager
async def open_hosted_folder(metadata: Metadata, network: Network) -> AsyncIterator[HostedFolder]:
    """Connect to the folder of a project's hosted rows. Raises Invalid if the metadata has no link to it."""
    link, declared = (metadata.links or {}).get(LINK, ""), metadata.dataset.hosted
    try:
        url = URL(link)
    except ValueError:
        url = URL()
    if declared is None or url.scheme not in WEB_SCHEMES or not url.host:
        raise Invalid(Reason.UNAVAILABLE, f'the project\'s metadata has no valid link "{LINK}"')
    async with open_host_client(network, STALL_SECONDS) as client:
        yield HostedFolder(client, url, declared)


async def validate_hosted_rows(metadata: Metadata, network: Network) -> None:
    """Raise Invalid or Retry unless entrants can reach every file of a project's hosted rows, if it has any."""
    if metadata.dataset.hosted is None:
        return
    try:
        async with open_hosted_folder(metadata, network) as folder:
            index, _ = await folder.fetch_index()
            with _remember_checks(folder.index_url) as checked:
                await folder.check_files([*index.files, index.hashes], checked)
    except Retry as error:
        raise add_advice(error, "Repeat the command later to continue the check") from error
    except Invalid as error:
        if error.has_own_remedy:
            raise
        raise add_advice(error, HOW_TO_HOST) from error


def add_advice(error: ZarathustraError, advice: str) -> ZarathustraError:
    """Return the error with a remedy, which replaces its reason's general advice about IPFS."""
    failure = Retry if isinstance(error, Retry) else Invalid
    return failure(error.reason, f"{error.message}. {advice}", **error.details).with_own_remedy()


@contextmanager
def _remember_checks(index_url: URL) -> Iterator[set[str]]:
    """Yield the names that a recent unfinished check has passed, or a strict rate limit would never let one finish."""
    checked: set[str] = set()
    if (cache := find_cache_folder("hosted-rows")) is None:
        yield checked
        return
    path = cache / sha256(str(index_url).encode()).hexdigest()
    with suppress(OSError, ValueError):
        if time.time() - path.stat().st_mtime < REMEMBERED_CHECK_SECONDS:
            checked.update(path.read_text().split())
        path.unlink()
    try:
        yield checked
    except (Retry, asyncio.CancelledError):  # after an Invalid, the owner uploads again, so all files need a new check
        with suppress(Invalid):
            write_file(path, "\n".join(checked).encode())
        raise


def _rank_failure(failure: BaseException) -> tuple[bool, float]:
    """Rank a permanent failure highest, and then the longest wait that the server asks for."""
    return not isinstance(failure, Retry), failure.seconds if isinstance(failure, Throttled) else -1


def _has_content(path: Path, file: HostedFile) -> bool:
    with path.open("rb") as opened:
        return file_digest(opened, "sha256").hexdigest() == file.sha256
