"""Reads the single file in a multipart/form-data upload."""

from collections.abc import AsyncIterator
from dataclasses import dataclass

from aiohttp import BodyPartReader, MultipartReader, web

from services.store.options import refuse
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.web.body import GRACE_SECONDS, iter_body, read_within
from zarathustra.store.unixfs import CHUNK_BYTES

MULTIPART_OVERHEAD_BYTES = 1 << 16


@dataclass(frozen=True)
class UploadedFile:
    """The single file in a multipart request body, ready to be streamed."""

    name: str
    parts: MultipartReader
    content: BodyPartReader

    async def iter_pieces(self, limit: int) -> AsyncIterator[bytes]:
        """Yield the file's bytes. Raises Invalid if the body is too large or incomplete, or holds a second part."""
        received = 0
        async for piece in iter_body(lambda: self.content.read_chunk(CHUNK_BYTES)):
            received += len(piece)
            if received > limit:
                raise Invalid(Reason.OVERSIZE, "body is too large", limit=limit)
            yield piece
        if await read_within(GRACE_SECONDS, self.parts.next) is not None:
            refuse("body must hold one file")


async def open_file(request: web.Request, limit: int) -> UploadedFile:
    """Read the headers of a multipart upload, and return its file without reading the content yet.

    Raises Invalid(OVERSIZE | BAD_ARGUMENT | INCOMPLETE_REQUEST).
    """
    if (request.content_length or 0) > limit + MULTIPART_OVERHEAD_BYTES:
        raise Invalid(Reason.OVERSIZE, "body is too large", length=request.content_length, limit=limit)
    if not request.content_type.startswith("multipart/"):
        refuse("body must be multipart/form-data with one file")
    parts = await request.multipart()
    content = await read_within(GRACE_SECONDS, parts.next)
    if not isinstance(content, BodyPartReader):
        refuse("body must hold one file")
    if content.headers.get("Content-Type") == "application/x-directory":
        refuse("directories are not supported")
    return UploadedFile(content.filename or "", parts, content)
