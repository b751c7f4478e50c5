"""Registers entrants' commitments on chain, in batches.

A request is on disk before it is acknowledged. The contract skips known commitments, so a batch may be sent twice.
"""

from collections.abc import Sequence
from sqlite3 import Row
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota
from services.relayer.policy import Purpose, decline
from services.relayer.wallet import Funds
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.relaying.messages import RegistrationRequest, require_signer
from zarathustra.relaying.responses import Entry, EntryState

MAX_BATCH: Final = 200
BATCH_GAS: Final = 50_000
ENTRY_GAS: Final = 30_000  # an entry needs about 27,000
PRICE_MARGIN_PERCENT: Final = 125  # gas may get more expensive while an entry waits
CONFIRMATIONS: Final = 12  # blocks after which a registration is read again, in case a reorg removed it


class Registrations:
    """The queue of free registrations."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._database = context.database
        self._settings = context.settings
        self._quota = DailyQuota(context.settings.entries_per_client, "registrations")

    async def accept(self, snapshot: Snapshot, request: RegistrationRequest, client: str) -> Entry:
        """Queue a registration, or return the state of a known one. Raises Invalid(RELAYER_DECLINED) at a limit."""
        project_id, account = snapshot.project_id, request.account
        require_signer(account, self._context.digests.registration(project_id, request.commitment), request.signature)
        funds = await self._context.wallet.fetch_funds()
        key = project_id, account, request.commitment
        state = self._database.read_value(
            "SELECT state FROM entries WHERE (project, account, commitment) = (?,?,?)", *key
        )
        if state is not None:
            return Entry(request.commitment, EntryState(state))
        if snapshot.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "too late to register: the deadline has passed")
        if objection := self.find_objection(snapshot, funds):
            raise decline(objection)
        own = self._database.read_value("SELECT count(*) FROM entries WHERE project = ? AND account = ?", *key[:2])
        if own >= self._settings.entries_per_account:
            raise decline(f"the relayer registers {self._settings.entries_per_account} entries per account")
        self._quota.take(client)
        with self._database.transaction():
            self._database.track(project_id)
            queued_at = self._context.runtime.now_ms() / 1000
            self._database.write("INSERT INTO entries VALUES (?, ?, ?, ?, ?, NULL)", *key, EntryState.QUEUED, queued_at)
        return Entry(request.commitment, EntryState.QUEUED)

    def find_objection(self, snapshot: Snapshot, funds: Funds) -> str:
        """Return why the relayer takes no more registrations in a competition, or an empty string if it does."""
        if objection := self._context.chain.terms.find_objection(snapshot.project, snapshot.competition):
            return objection
        closes_at = snapshot.competition.deadline - self._settings.deadline_margin_seconds
        if snapshot.phase is not Phase.REGISTRATION or snapshot.now >= closes_at:
            return f"free registration ends {self._settings.deadline_margin_seconds} seconds before the deadline"
        entries = self._database.read_value("SELECT count(*) FROM entries WHERE project = ?", snapshot.project_id)
        if entries >= self._settings.entries_per_competition:
            return f"the relayer has registered its {self._settings.entries_per_competition:,} entries here"
        # The budget must cover the whole queue, because those entrants have been told that they are in.
        queues = self._database.read("SELECT count(*) FROM entries WHERE state = 'queued' GROUP BY project")
        gas = (sum(compute_gas(count) for (count,) in queues) + compute_gas(1)) * PRICE_MARGIN_PERCENT // 100
        return self._context.wallet.find_objection(snapshot.project_id, Purpose.REGISTRATION, gas, funds)

    async def step(self) -> None:
        """Send the batches that are due, and check earlier ones for reorgs."""
        waiting = "SELECT DISTINCT project FROM entries WHERE state = 'queued' OR check_at_block IS NOT NULL"
        await self._context.attend([row[0] for row in self._database.read(waiting)], self._register)

    async def _register(self, snapshot: Snapshot) -> None:
        if unconfirmed := self._select(snapshot, "check_at_block <= ?", snapshot.block):
            self._set_state(snapshot, await self._drop_registered(snapshot, unconfirmed, None), EntryState.QUEUED)
        batch = self._select(snapshot, "state = ?", EntryState.QUEUED)
        if not batch or not self._is_due(batch):
            return
        missing = await self._drop_registered(snapshot, batch, snapshot.block + CONFIRMATIONS)
        if snapshot.phase is not Phase.REGISTRATION:
            self._set_state(snapshot, missing, EntryState.MISSED)
        elif missing:
            await self._send(snapshot, missing)

    async def _send(self, snapshot: Snapshot, rows: Sequence[Row]) -> None:
        """Register a batch, or its oldest entries if a rise in the gas price has left too little for all."""
        project_id, wallet = snapshot.project_id, self._context.wallet
        funds = await wallet.fetch_funds()
        while len(rows) > 1 and wallet.find_objection(project_id, Purpose.REGISTRATION, compute_gas(len(rows)), funds):
            rows = rows[: len(rows) // 2]
        holdout = require_holdout(self._context.chain.deployment, project_id)
        arguments = project_id, [row["account"] for row in rows], [row["commitment"] for row in rows]
        receipt = await wallet.send(
            project_id, Purpose.REGISTRATION, holdout, "registerMany", *arguments, gas=compute_gas(len(rows))
        )
        self._set_state(snapshot, rows, EntryState.REGISTERED, receipt.block_number + CONFIRMATIONS)

    def _is_due(self, batch: Sequence[Row]) -> bool:
        waited = self._context.runtime.now_ms() / 1000 - batch[0]["queued_at"]
        return len(batch) == MAX_BATCH or not 0 <= waited < self._settings.batch_seconds  # the clock may be set back

    async def _drop_registered(self, snapshot: Snapshot, rows: Sequence[Row], check_at: int | None) -> list[Row]:
        """Mark the entries that are on chain as registered, and return the others."""
        found = await self._context.chain.fetch_registered(
            snapshot, [(row["account"], row["commitment"]) for row in rows]
        )
        pairs = list(zip(rows, found, strict=True))
        self._set_state(snapshot, [row for row, is_found in pairs if is_found], EntryState.REGISTERED, check_at)
        return [row for row, is_found in pairs if not is_found]

    def _select(self, snapshot: Snapshot, condition: str, value: object) -> list[Row]:
        query = f"SELECT * FROM entries WHERE project = ? AND {condition} ORDER BY rowid LIMIT ?"  # noqa: S608
        return self._database.read(query, snapshot.project_id, value, MAX_BATCH)

    def _set_state(
        self, snapshot: Snapshot, rows: Sequence[Row], state: EntryState, check_at: int | None = None
    ) -> None:
        with self._database.transaction():
            for row in rows:
                self._database.write(
                    "UPDATE entries SET state = ?, check_at_block = ? WHERE (project, account, commitment) = (?, ?, ?)",
                    *(state, check_at, snapshot.project_id, row["account"], row["commitment"]),
                )


def compute_gas(entries: int) -> int:
    """Return the gas limit for registering this many entries."""
    return BATCH_GAS + ENTRY_GAS * entries
