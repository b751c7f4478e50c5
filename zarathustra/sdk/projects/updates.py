"""Reads a project's announcements and the edits of its description, dated by their blocks."""

import asyncio
from dataclasses import dataclass
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.core.errors import escape
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.project_history import REMEMBERED_METADATA
from zarathustra.core.types import Cid, ProjectId
from zarathustra.formats.metadata_changes import TERMS_STAY, Edit, iter_changes
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import fetch_published_metadata, find_announcement, find_metadata

JOINERS: Final = "\u200c\u200d"  # invisible, but Persian, Indic scripts and emoji need them


@dataclass(frozen=True, repr=False)
class Update:
    """A project's announcement, or an edit of its description. Its text is untrusted.

    Attributes:
        time: The Unix time of its block.
        metadata_cid: The version of the project's metadata that it created.
        announcement: The announced text, if there is one.
        edits: Each changed `field`, with the text that was `removed` and `added`.
        has_other_terms: Whether the edit tried to replace the licence or the score to beat, which has no effect.
        is_available: False if a file was malformed, too old or taken down, or did not arrive in time.
    """

    time: int
    metadata_cid: Cid
    announcement: str = ""
    edits: tuple[Edit, ...] = ()
    has_other_terms: bool = False
    is_available: bool = True

    def __repr__(self) -> str:
        parts = [f"announcement\n{quote_lines(self.announcement)}"] if self.announcement else []
        for edit in self.edits:
            lines = f"edited the {edit.field}", quote_lines(edit.removed, "-"), quote_lines(edit.added, "+")
            parts.append("\n".join(filter(None, lines)))
        parts += [TERMS_STAY] if self.has_other_terms else []
        parts += [] if self.is_available else ["an update whose text is not available"]
        return "\n".join(f"{format_date(self.time)}  {part}" for part in parts or ["saved without a visible change"])


class _Updates(list[Update]):
    def __repr__(self) -> str:
        return "\n\n".join(map(repr, self)) or "There has been no announcement and no edit."


async def fetch_updates(reader: Reader, project_id: ProjectId) -> list[Update]:
    """Return all of a project's updates, oldest first. Only those whose files gateways keep have their text."""
    project = await reader.market.fetch_project(project_id)
    versions = await EventSearch(reader.rpc, reader.deployment).find_metadata_versions(project_id, project.created_at)
    published = await fetch_published_metadata(reader, project)
    kept = await asyncio.gather(*(find_metadata(reader, one.cid) for one in versions[-REMEMBERED_METADATA:]))
    changes = list(iter_changes(published, published, [*[None] * (len(versions) - len(kept)), *kept]))
    texts = await asyncio.gather(*(find_announcement(reader, one.announcement_cid) for one in changes))
    return _Updates(
        Update(
            version.time,
            version.cid,
            text,
            change.edits,
            change.has_other_terms,
            is_available=change.is_readable and bool(text or not change.announcement_cid),
        )
        for version, change, text in zip(versions, changes, texts, strict=True)
    )


def quote_lines(text: str, mark: str = "|") -> str:
    """Mark and escape each line of an untrusted text, so that it cannot pass for our own output in a terminal."""
    return "\n".join(f"  {mark} {_escape_prose(line)}".rstrip() for line in text.expandtabs(4).splitlines())


def _escape_prose(line: str) -> str:
    return "".join(character if character in JOINERS else escape(character) for character in line)
