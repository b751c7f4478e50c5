"""Rebuilds the notifier's projects and competitions from `chain-events.v1` when its file is new.

Kafka remembers how far the notifier has read. After a lost file it would therefore never see the events of running
competitions again, and would send their entrants neither messages nor reminders.
"""

import sqlite3
from collections.abc import AsyncIterator, Callable
from typing import Final

from services.notifier.handlers import read_time
from services.notifier.subjects import Subjects
from zarathustra.bus.records import Delivery
from zarathustra.core.errors import Invalid
from zarathustra.core.events import Retracted
from zarathustra.runtime.records import read_chain_event
from zarathustra.system.sqlite_errors import translate_sqlite_full_errors
from zarathustra.telemetry.log import get_logger

SCHEMA: Final = "CREATE TABLE IF NOT EXISTS history (is_read INTEGER PRIMARY KEY) STRICT"

IterHistory = Callable[[], AsyncIterator[Delivery]]
"""Yields all current records of `chain-events.v1`."""


async def restore_history(connection: sqlite3.Connection, subjects: Subjects, iter_history: IterHistory) -> None:
    """Index all past events, unless this file has done so before. It queues no messages.

    Raises Retry if Kafka is unreachable or the disk is full, and then changes nothing.
    """
    connection.execute(SCHEMA)
    if connection.execute("SELECT 1 FROM history").fetchone():
        return
    records = 0
    with translate_sqlite_full_errors("OUTBOX_FILE"), connection:
        connection.execute("BEGIN")
        async for delivery in iter_history():
            _index(subjects, delivery)
            records += 1
        connection.execute("INSERT INTO history (is_read) VALUES (1)")
    get_logger(component="notifier").info("Projects and competitions read into the outbox file", records=records)


def _index(subjects: Subjects, delivery: Delivery) -> None:
    try:
        value = read_chain_event(delivery)
    except Invalid:
        return  # the consumer loop reports it
    event = value.event if isinstance(value, Retracted) else value
    subjects.learn(event.fact)
    subjects.competitions.record(event.fact, read_time(delivery) // 1_000, is_retracted=event is not value)
