"""The preprocessing file of a published project, which its metadata links to."""

from zarathustra.core.errors import Invalid
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import ANNOUNCEMENT_LINK, FORUM_LINK, IPFS, parse_metadata, restore_terms, set_link
from zarathustra.formats.preprocessing import MAX_BYTES
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import fetch_metadata
from zarathustra.store.cid import parse_cid


async def fetch_linked_preprocessing(reader: Reader, metadata: bytes) -> bytes:
    """Download the preprocessing file that a project's metadata links to; empty if there is no valid link."""
    try:
        cid = parse_cid(parse_metadata(metadata).preprocessing_cid or "").cid
    except Invalid:
        return b""
    return await reader.artefacts.fetch(cid, max_bytes=MAX_BYTES)


async def copy_preprocessing_link(reader: Reader, project_id: ProjectId, metadata: bytes) -> bytes:
    """Copy the published link to the preprocessing file into new metadata. Predicting raw rows needs that link.

    The licence and the other published terms are copied too, because clients up to 0.4.0 read only the latest file.
    So are the latest announcement and the forum, which an owner's local file usually lacks.
    """
    published = await fetch_metadata(reader, project_id, await reader.market.fetch_project(project_id))
    if published is None:
        return metadata
    if published.announcement_cid:  # an older one in the file would be posted again
        metadata = set_link(metadata, ANNOUNCEMENT_LINK, IPFS + published.announcement_cid)
    links = {**(published.links or {}), **(parse_metadata(metadata).links or {})}
    return restore_terms(published, set_link(metadata, FORUM_LINK, links.get(FORUM_LINK)))
