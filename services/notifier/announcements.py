"""Adds the text of an owner's announcement to its `MetadataChanged` event.

The event waits in the outbox file until a background job has the text, so a missing file delays nothing else.
"""

import asyncio
import sqlite3
from contextlib import suppress
from dataclasses import replace
from typing import Final

from services.notifier.dispatch import POLL_SECONDS
from services.notifier.handlers import Hear
from services.notifier.outbox import PATIENCE_MS
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import Fact, MetadataChanged
from zarathustra.core.messages import Message
from zarathustra.core.types import ProjectId
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.notifications.announcements import fetch_announcement
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.stopping import finishes_before, pause, watch
from zarathustra.store.port import ArtefactReader
from zarathustra.wire.json_view import to_json_value

WAIT_MS: Final = 600_000  # for a file to reach the store; the event is then reported without its text
MAX_TOGETHER: Final = 32
# `announcement` is NULL while an event waits. Each row costs its owner a transaction.
SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS metadata_versions (
    sequence     INTEGER PRIMARY KEY,
    id           TEXT    NOT NULL UNIQUE,
    project_id   INTEGER NOT NULL,
    cid          TEXT    NOT NULL,
    time_ms      INTEGER NOT NULL,
    announcement TEXT
) STRICT;
CREATE INDEX IF NOT EXISTS project_versions ON metadata_versions (project_id, sequence);
CREATE INDEX IF NOT EXISTS waiting_versions ON metadata_versions (sequence) WHERE announcement IS NULL;
"""


class Announcements:
    """A filter in front of `hear`, which passes all other events on at once."""

    def __init__(
        self,
        connection: sqlite3.Connection,
        artefacts: ArtefactReader,
        denylist: DenylistFile,
        hear: Hear,
        runtime: Runtime,
    ) -> None:
        self._connection = connection
        self._artefacts = artefacts
        self._denylist = denylist
        self._hear = hear
        self._runtime = runtime
        connection.executescript(SCHEMA)

    async def on_event(self, notification: Notification, fact: Fact | Message, time_ms: int) -> None:
        if not isinstance(fact, MetadataChanged):
            await self._hear(notification, fact, time_ms)
        elif notification.is_retracted:
            await self._retract(notification, fact, time_ms)
        else:
            is_old = self._runtime.now_ms() - time_ms > PATIENCE_MS
            values = notification.id, fact.project_id, fact.metadata_cid, time_ms, "" if is_old else None
            self._connection.execute("INSERT OR IGNORE INTO metadata_versions VALUES (NULL, ?, ?, ?, ?, ?)", values)

    async def _retract(self, notification: Notification, fact: MetadataChanged, time_ms: int) -> None:
        query = "SELECT max(sequence), announcement FROM metadata_versions WHERE project_id = ? AND cid = ?"
        sequence, text = self._connection.execute(query, (fact.project_id, fact.metadata_cid)).fetchone()
        if text is not None:
            await self._hear(_add_text(notification, text), fact, time_ms)
        self._connection.execute("DELETE FROM metadata_versions WHERE sequence = ?", (sequence,))

    async def run(self) -> None:
        """Report the waiting events until the service stops."""
        async with watch(self._runtime.stop) as stopping:
            while not self._runtime.stop.is_set():
                with suppress(Retry):  # the disk is full, as `/readyz` says
                    await finishes_before(stopping, self.report_waiting())
                await pause(self._runtime.stop, POLL_SECONDS)

    async def report_waiting(self) -> None:
        """Try the oldest waiting event of each project, which keeps a correction behind what it corrects."""
        query = (
            "SELECT min(sequence), id, project_id, cid, time_ms FROM metadata_versions WHERE announcement IS NULL"
            " GROUP BY project_id ORDER BY 1 LIMIT ?"
        )
        await asyncio.gather(
            *(self._report(*row) for row in self._connection.execute(query, (MAX_TOGETHER,)).fetchall())
        )

    async def _report(self, sequence: int, record_id: str, project_id: ProjectId, cid: str, time_ms: int) -> None:
        query = "SELECT max(sequence), cid FROM metadata_versions WHERE project_id = ? AND sequence < ?"
        _, previous = self._connection.execute(query, (project_id, sequence)).fetchone()
        denylist, text = self._denylist.read(), ""
        try:
            denylist.validate_project(project_id)
            text = await fetch_announcement(self._artefacts, denylist, previous, cid)
        except (Invalid, Retry) as error:
            if isinstance(error, Retry) and self._runtime.now_ms() < time_ms + WAIT_MS:
                return
        if not self._connection.execute("SELECT 1 FROM metadata_versions WHERE id = ?", (record_id,)).fetchone():
            return  # retracted during the download
        fact = MetadataChanged(project_id, cid)
        notification = Notification(record_id, MetadataChanged.__name__, is_retracted=False, data=to_json_value(fact))
        await self._hear(_add_text(notification, text), fact, time_ms)
        self._connection.execute("UPDATE metadata_versions SET announcement = ? WHERE id = ?", (text, record_id))


def _add_text(notification: Notification, text: str) -> Notification:
    return replace(notification, data={**notification.data, "announcement": text}) if text else notification
