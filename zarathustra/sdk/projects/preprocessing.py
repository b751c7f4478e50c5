"""The preprocessing file of a published project, which its metadata links to."""

from zarathustra.core.errors import Invalid
from zarathustra.formats.metadata import (
    ANNOUNCEMENT_LINK,
    FORUM_LINK,
    IPFS,
    Metadata,
    link_preprocessing,
    parse_metadata,
    set_link,
)
from zarathustra.formats.preprocessing import MAX_BYTES
from zarathustra.sdk.network.client import Reader
from zarathustra.store.cid import parse_cid


async def fetch_linked_preprocessing(reader: Reader, metadata: bytes) -> bytes:
    """Download the preprocessing file that a project's metadata links to; empty if there is no valid link."""
    try:
        cid = parse_cid(parse_metadata(metadata).preprocessing_cid or "").cid
    except Invalid:
        return b""
    return await reader.artefacts.fetch(cid, max_bytes=MAX_BYTES)


def keep_links(current: Metadata, replacement: bytes) -> bytes:
    """Copy the links that an owner's local file usually lacks into a project's new metadata.

    These are the preprocessing file, the latest announcement and the forum. Readers take the terms from the first file.
    """
    if current.preprocessing_cid:  # it may have been added after publishing
        replacement = link_preprocessing(replacement, current.preprocessing_cid)
    if current.announcement_cid:  # an older one in the file would be posted again
        replacement = set_link(replacement, ANNOUNCEMENT_LINK, IPFS + current.announcement_cid)
    links = {**(current.links or {}), **(parse_metadata(replacement).links or {})}
    return set_link(replacement, FORUM_LINK, links.get(FORUM_LINK))
