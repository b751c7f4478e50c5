"""The portal's copies of the notes of continuous projects' winners, which come from untrusted relayers."""

from collections.abc import Iterable

import msgspec
from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import relayed
from services.portal.schemas import Submission, WriteUp
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.types import ProjectId
from zarathustra.relaying.codec import decode
from zarathustra.relaying.messages import Digests
from zarathustra.relaying.win_notes import WIN_NOTES_PATH, WinNote, WinNotes, select_current
from zarathustra.runtime.denylist import DenylistFile


def parse_win_notes(digests: Digests, project_id: ProjectId, content: bytes) -> dict[str, list[WinNote]]:
    """Parse a relayer's response into the copy to store, without forged notes. Raises Invalid."""
    return {WIN_NOTES_PATH.format(project_id): decode(WinNotes, content).list_genuine(digests, project_id)}


async def read_win_notes(
    connection: AsyncConnection, project_id: int, submissions: Iterable[Submission], denylist: DenylistFile
) -> dict[int, WriteUp]:
    """Return the notes of those submissions whose wins stand, by number, without any that is taken down."""
    winners = {
        submission.index: parse_address(submission.contributor)
        for submission in submissions
        if submission.outcome == "IMPROVED" and submission.reward_status != "RETURNED"
    }
    if not winners:
        return {}
    query = select(relayed.c.document).where(relayed.c.path == WIN_NOTES_PATH.format(project_id))
    documents = await connection.scalars(query)
    copies = [note for document in documents for note in msgspec.msgpack.decode(document, type=list[WinNote])]
    return {
        index: WriteUp(format_address(signed.account), signed.text, signed.cid)
        for index, signed in select_current(copies, winners).items()
        if not denylist.read().has_file(signed.cid)
    }
