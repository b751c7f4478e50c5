"""Fetches an owner's announcement for its subscribers, and quotes it so that it stays text in e-mail and chat."""

import asyncio
import re
from contextlib import suppress
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import MAX_BYTES, Metadata, clean_text, parse_metadata
from zarathustra.formats.metadata_changes import find_new_announcement
from zarathustra.formats.posts import MAX_ANNOUNCEMENT_BYTES, parse_announcement
from zarathustra.runtime.denylist import Denylist
from zarathustra.store.port import ArtefactReader

FILE_SECONDS: Final = 10.0  # an owner can name files that nobody serves
MAX_QUOTED: Final = 600  # characters; a chat message must keep room for reminders
# Each chat service has its own markup and escapes, so the characters of tags, mentions and links become look-alikes.
_MARKUP: Final = re.compile(r"[<>@\[\]*`~|\\]|&(?=#?\w)|(?<![^\W_])_|_(?![^\W_])")
_FULLWIDTH_OFFSET: Final = 0xFEE0
# Mail and chat clients turn URLs and bare host names into links.
_LINK_PARTS: Final = re.compile(r":(?=//)|(?<=\w)\.(?=[^\W\d_]{2})")


async def fetch_announcement(artefacts: ArtefactReader, denylist: Denylist, previous_cid: str | None, cid: str) -> str:
    """Return the text that a replacement of a project's metadata announces, or "" if it is only an edit.

    Raises Retry if a file is not available, and Invalid if it is malformed or taken down.
    """

    async def fetch(name: str, max_bytes: int) -> bytes:
        denylist.validate_file(name)
        try:
            async with asyncio.timeout(FILE_SECONDS):
                return await artefacts.fetch(name, max_bytes=max_bytes)
        except TimeoutError as error:
            raise Retry(Reason.UNAVAILABLE, "a file of the project is not available", cid=name) from error

    before, after = Metadata(title=""), parse_metadata(await fetch(cid, MAX_BYTES))
    with suppress(Invalid, Retry):  # a repeated announcement is better than a lost one
        before = parse_metadata(await fetch(previous_cid, MAX_BYTES)) if previous_cid else before
    posted = find_new_announcement(before, after)
    return parse_announcement(await fetch(posted, MAX_ANNOUNCEMENT_BYTES)) if posted else ""


def describe_announcement(project_id: ProjectId, text: str) -> str:
    """Return the message about an announcement. It quotes the start on one line, without markup or clickable links."""
    line = re.sub("[“”]", '"', clean_text(text))
    line = _LINK_PARTS.sub(r"(\g<0>)", _MARKUP.sub(lambda found: chr(ord(found[0]) + _FULLWIDTH_OFFSET), line))
    return (
        f"Project {project_id} announces: “{line[:MAX_QUOTED]}{'…' if line[MAX_QUOTED:] else ''}”\n"
        "Nobody has checked this text. Never give anyone your account's secret."
        f" `zarathustra project updates {project_id}` shows the original."
    )
