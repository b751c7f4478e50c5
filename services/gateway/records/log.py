"""The in-memory log of active tasks' verified records, which peers read with a cursor."""

import asyncio
import secrets
from bisect import bisect_right
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Container
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from services.gateway.records.intake import Verified
from services.gateway.records.pages import MAX_PAGE_BYTES, MAX_PAGE_RECORDS, Scope, SignedRecord, encode_page
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, OperatorId, TaskId

# Limits for each signer and type of record. They count only verified records, so nobody can use up another's.
MAX_IN_ATTEMPT: Final = 4  # one, or more after reorgs; two conflicting votes must pass, because they are evidence
MAX_IN_TASK: Final = 288  # a task has up to 255 attempts, and an operator may vote in each before a quorum is back
# Beyond this, a signer's oldest records are no longer offered, but are still recognized as duplicates. Refusing its
# new ones instead would let an attacker stop all votes by opening many tasks.
MAX_SIGNER_BYTES: Final = 2 << 20
PAGE_OVERHEAD: Final = 1_024  # cursor, brackets and commas


@dataclass(eq=False, slots=True)
class Entry:
    """A verified record in the log. A proposal is offered to peers only once its report is at hand."""

    type: str
    attempt: Attempt
    operator: OperatorId
    is_local: bool = False
    was_offered: bool = False
    encoded: bytes = b""  # empty unless it is on offer


class RecordLog:
    """Deduplicates and limits verified records, and lists them in order of arrival for each scope."""

    def __init__(self) -> None:
        self._epoch = secrets.token_hex(8)  # cursors from before a restart must not match
        self._last = 0
        self._tasks: dict[TaskId, dict[OperatorId, dict[bytes, Entry]]] = {}
        self._orders: dict[Scope, list[tuple[int, Entry]]] = {scope: [] for scope in Scope}
        self._news = {scope: asyncio.Event() for scope in Scope}
        self._offered = defaultdict[OperatorId, OrderedDict[Entry, None]](OrderedDict)
        self._bytes = Counter[OperatorId]()

    def __len__(self) -> int:
        """Return the number of records on offer."""
        return sum(map(len, self._offered.values()))

    def find(self, signed: SignedRecord) -> Entry | None:
        """Return the entry of an identical record that was verified earlier, or None."""
        return self._tasks.get(signed.task_id, {}).get(signed.operator, {}).get(signed.digest)

    def add(self, verified: Verified) -> Entry:
        """Remember a new record. Raises Invalid(TOO_MANY_RECORDS) if its signer is over a limit."""
        signed = verified.signed
        entries = self._tasks.setdefault(signed.task_id, {}).setdefault(signed.operator, {})
        attempts = [entry.attempt for entry in entries.values() if entry.type == signed.type]
        if len(attempts) >= MAX_IN_TASK or attempts.count(verified.attempt) >= MAX_IN_ATTEMPT:
            raise Invalid(Reason.TOO_MANY_RECORDS, "too many records of one signer about one task")
        entry = entries[signed.digest] = Entry(signed.type, verified.attempt, signed.operator)
        return entry

    def offer(self, entry: Entry, signed: SignedRecord) -> None:
        """Make a record available to peers. A proposal must have its report."""
        entry.was_offered, entry.encoded = True, signed.encode()
        offered = self._offered[entry.operator]
        offered[entry] = None
        self._bytes[entry.operator] += len(entry.encoded)
        while self._bytes[entry.operator] > MAX_SIGNER_BYTES:
            self._withdraw(next(iter(offered)))
        self._append(Scope.ALL, entry)
        if entry.is_local:
            self._append(Scope.LOCAL, entry)

    def mark_local(self, entry: Entry) -> None:
        """Note that an operator wrote the record to our broker. On a shared cluster, a peer may deliver it first."""
        if not entry.is_local and entry.encoded:
            self._append(Scope.LOCAL, entry)
        entry.is_local = True

    def retain(self, active: Container[TaskId]) -> None:
        """Forget the records of all other tasks."""
        for task_id in [task_id for task_id in self._tasks if task_id not in active]:
            for entries in self._tasks.pop(task_id).values():
                for entry in entries.values():
                    self._withdraw(entry)
        self._orders = {scope: [one for one in order if one[1].encoded] for scope, order in self._orders.items()}

    async def read(self, cursor: str, scope: Scope, *, wait_seconds: float) -> bytes:
        """Return the page after `cursor`, waiting for a record if there is none. An unknown cursor starts over."""
        epoch, _, number = cursor.partition(".")
        after = int(number) if epoch == self._epoch and number.isdecimal() and int(number) <= self._last else 0
        last, records = self._list_after(after, scope)
        if not records and wait_seconds:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_seconds):
                    await self._news[scope].wait()
            last, records = self._list_after(after, scope)
        return encode_page(f"{self._epoch}.{last}", records)

    def wake_readers(self) -> None:
        """End all waits, so that the service can stop."""
        for news in self._news.values():
            news.set()

    def _list_after(self, after: int, scope: Scope) -> tuple[int, list[bytes]]:
        order, room = self._orders[scope], MAX_PAGE_BYTES - PAGE_OVERHEAD
        records: list[bytes] = []
        for index in range(bisect_right(order, after, key=lambda one: one[0]), len(order)):
            number, entry = order[index]
            room -= len(entry.encoded)
            if room < 0 or len(records) == MAX_PAGE_RECORDS:
                break
            after = number
            if entry.encoded:
                records.append(entry.encoded)
        return after, records

    def _append(self, scope: Scope, entry: Entry) -> None:
        self._last += 1
        self._orders[scope].append((self._last, entry))
        news, self._news[scope] = self._news[scope], asyncio.Event()
        news.set()

    def _withdraw(self, entry: Entry) -> None:
        self._offered[entry.operator].pop(entry, None)
        self._bytes[entry.operator] -= len(entry.encoded)
        entry.encoded = b""
