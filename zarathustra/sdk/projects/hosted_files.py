"""Downloads and checks the files of training rows on a host's own server. The host is untrusted, and so is its URL."""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from hashlib import file_digest
from http import HTTPStatus
from pathlib import Path
from typing import BinaryIO, Final, TypeVar

from aiohttp import ClientResponse
from yarl import URL

from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import translate_write_error
from zarathustra.formats.hosted_rows import LINK, MAX_INDEX_BYTES, HostedFile, HostedRows, Index, parse_index
from zarathustra.formats.metadata import WEB_SCHEMES, Metadata
from zarathustra.sdk.network.config import Network
from zarathustra.system.http_client import (
    RETRY_BACKOFF,
    TRANSIENT_STATUSES,
    AddressGuard,
    HttpClient,
    HttpError,
    Timeouts,
)

T = TypeVar("T")

STALL_SECONDS: Final = 60.0
MAX_REDIRECTS: Final = 10
MAX_TRIES: Final = 7  # in a row that get no further; they span half a minute
CONCURRENT_CHECKS: Final = 8
REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
CONTENT_RANGE: Final = re.compile(r"bytes ([0-9]{1,18})-[0-9]{1,18}/([0-9]{1,18})")
PARTIAL_SUFFIX: Final = ".part"
OTHER_CONTENT: Final = "the host serves another file than the one whose hash was published"
HOW_TO_HOST: Final = (
    "Upload all files that `create_competition` wrote for `hosted_at`, so that each downloads from that URL without a "
    f'sign-in. If the URL is wrong, correct the link "{LINK}" in metadata.json'
)


@dataclass(frozen=True)
class HostedFolder:
    """The folder at which a project's metadata says that its hosted rows are."""

    http: HttpClient
    index_url: URL
    declared: HostedRows
    backoff: Backoff = RETRY_BACKOFF

    async def fetch_index(self) -> tuple[Index, bytes]:
        """Return the verified index and its file. Raises Retry or Invalid."""
        content = await self._retry(self._read_index)
        try:
            return parse_index(content, self.declared), content
        except Invalid as error:
            raise Invalid(error.reason, error.message, url=self.index_url) from error

    async def check_file(self, file: HostedFile) -> None:
        """Raise Retry or Invalid unless the server offers a file of this name and size. It is not downloaded."""

        async def request_first_byte() -> None:  # a signed redirect may allow only GET
            async with self._open(self._locate(file), "bytes=0-0") as response:
                self._read_offset(response, file)

        await self._retry(request_first_byte)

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
                    await self._retry(partial(self._append, file, output, on_size), output.tell)
                if _has_content(draft, file):
                    return draft.replace(path)
                draft.unlink()
        raise Invalid(Reason.CID_MISMATCH, OTHER_CONTENT, url=self._locate(file))

    def _locate(self, file: HostedFile) -> URL:
        return self.index_url.with_name(file.name)

    async def _read_index(self) -> bytes:
        content = bytearray()
        async with self._open(self.index_url) as response:
            while len(content) <= MAX_INDEX_BYTES and (piece := await response.content.readany()):
                content += piece
        return bytes(content)

    async def _append(self, file: HostedFile, output: BinaryIO, on_size: Callable[[int], None]) -> None:
        if output.tell() >= file.size:
            return
        async with self._open(self._locate(file), f"bytes={output.tell()}-") as response:
            offset = self._read_offset(response, file)  # 0 if the server ignores ranges
            if offset > output.tell():
                raise Invalid(Reason.UNAVAILABLE, "the host sends another part of the file than the requested one")
            output.truncate(output.seek(offset))
            while output.tell() <= file.size and (piece := await response.content.readany()):
                with translate_write_error(Path(output.name)):  # or a full disk would pass for a network failure
                    output.write(piece)
                on_size(min(output.tell(), file.size))
        if output.tell() < file.size:
            raise Retry(Reason.UNAVAILABLE, "the host sends only a part of the file", url=self._locate(file))

    def _read_offset(self, response: ClientResponse, file: HostedFile) -> int:
        """Return where in the file a response starts. Raises Invalid if its headers show another size."""
        offset, size = 0, response.content_length
        if response.status == HTTPStatus.PARTIAL_CONTENT:
            found = CONTENT_RANGE.fullmatch(response.headers.get("Content-Range", ""))
            offset, size = (int(found[1]), int(found[2])) if found else (0, None)
        if size not in (None, file.size):
            why = f"{OTHER_CONTENT}, with {size:,} instead of {file.size:,} bytes"
            raise Invalid(Reason.CID_MISMATCH, why, url=self._locate(file))
        return offset

    @asynccontextmanager
    async def _open(self, url: URL, byte_range: str = "") -> AsyncIterator[ClientResponse]:
        """Yield a successful response. The guard checks the address behind each redirect. Raises Retry or Invalid."""
        location, headers = url, {"Range": byte_range} if byte_range else None
        try:
            for _redirect in range(MAX_REDIRECTS + 1):
                async with self.http.stream("GET", location, headers=headers) as response:
                    if response.status not in REDIRECTS:
                        _require_success(response.status, url)
                        yield response
                        return
                    # A signed URL must not be quoted again.
                    location = location.join(URL(response.headers.get("Location", ""), encoded=True))
        except HttpError as error:
            failure = Retry if error.is_transient else Invalid
            raise failure(Reason.UNAVAILABLE, "cannot download the hosted rows", url=url, cause=error.cause) from error
        raise Invalid(Reason.UNAVAILABLE, "the host of the training rows redirects without end", url=url)

    async def _retry(self, attempt: Callable[[], Awaitable[T]], get_size: Callable[[], int] = lambda: 0) -> T:
        """Repeat an attempt after temporary failures, for as long as a download gets further than ever before."""
        failures, largest = 0, get_size()
        while True:
            try:
                return await attempt()
            except Retry:
                failures = 0 if get_size() > largest else failures + 1
                largest = max(largest, get_size())
                if failures >= MAX_TRIES:
                    raise
            await asyncio.sleep(self.backoff.compute_delay(failures))


@asynccontextmanager
async def open_hosted_folder(metadata: Metadata, network: Network) -> AsyncIterator[HostedFolder]:
    """Connect to the folder of a project's hosted rows. Raises Invalid if the metadata has no link to it."""
    link, declared = (metadata.links or {}).get(LINK, ""), metadata.dataset.hosted
    try:
        url = URL(link)
    except ValueError:
        url = URL()
    if declared is None or url.scheme not in WEB_SCHEMES:
        raise Invalid(Reason.UNAVAILABLE, f'the project\'s metadata has no valid link "{LINK}"')
    guard = AddressGuard(network.allows_local_gateways, network.private_ranges)
    async with HttpClient(Timeouts(stall=STALL_SECONDS), guard=guard) as http:
        yield HostedFolder(http, url, declared, RETRY_BACKOFF)


async def validate_hosted_rows(metadata: Metadata, network: Network) -> None:
    """Raise Invalid or Retry unless entrants can reach every file of a project's hosted rows, if it has any."""
    if metadata.dataset.hosted is None:
        return
    try:
        async with open_hosted_folder(metadata, network) as folder:
            index, _ = await folder.fetch_index()
            files = [*index.files, index.hashes]
            for start in range(0, len(files), CONCURRENT_CHECKS):
                checks = map(folder.check_file, files[start : start + CONCURRENT_CHECKS])
                for failure in filter(None, await asyncio.gather(*checks, return_exceptions=True)):
                    raise failure
    except Invalid as error:
        raise Invalid(error.reason, f"{error.message}. {HOW_TO_HOST}", **error.details) from error


def _require_success(status: int, url: URL) -> None:
    if status not in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT):
        failure = Retry if status in TRANSIENT_STATUSES or status >= HTTPStatus.INTERNAL_SERVER_ERROR else Invalid
        raise failure(Reason.UNAVAILABLE, "the host does not serve a file of the training rows", url=url, status=status)


def _has_content(path: Path, file: HostedFile) -> bool:
    with path.open("rb") as opened:
        return file_digest(opened, "sha256").hexdigest() == file.sha256
