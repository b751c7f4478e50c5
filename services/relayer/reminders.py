"""Writes subscribers' reminders and results into the outbox, and then closes a finished competition.

No message contains text of an owner or another entrant, who could otherwise send phishing mail through the relayer.
"""

from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.models import ALL_MODEL_FILES, Models, describe_unclaimed
from services.relayer.rankings import Rankings
from services.relayer.subscriptions import Subscriptions
from zarathustra.core.competition import Phase
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import Address
from zarathustra.relaying.responses import EntryState, RankingRow

LAST_FRACTION: Final = 3  # the second reminder comes in the last third of the claim period
REORG_BLOCKS: Final = 64
KEPT_BLOCKS: Final = 648_000  # about 90 days, for which a finished leaderboard can be recomputed
RESUME: Final = "zarathustra submission resume"


class Reminders:
    """Follows each open competition on behalf of its entrants."""

    def __init__(self, context: Context, models: Models, rankings: Rankings, subscriptions: Subscriptions) -> None:
        self._context = context
        self._database = context.database
        self._models = models
        self._rankings = rankings
        self._subscriptions = subscriptions

    async def step(self) -> None:
        await self._context.attend(self._database.list_open(), self._follow)

    async def _follow(self, snapshot: Snapshot) -> None:
        if snapshot.phase is Phase.CLAIMS:
            await self._remind(snapshot)
        elif snapshot.phase.is_over:
            try:
                await self._announce_results(snapshot)
            finally:
                self._close(snapshot)

    async def _remind(self, snapshot: Snapshot) -> None:
        project_id, until = snapshot.project_id, snapshot.competition.claims_until
        period = (await self._context.chain.holdout.fetch_periods(project_id)).claim_time
        is_late = until - snapshot.now <= period / LAST_FRACTION
        kind, news = ("ClaimsClosing", "claims close soon") if is_late else ("ClaimsOpen", "the test set is released")
        for account in self._list_waiting(snapshot, kind):
            if not self._has_responded(snapshot, account, must_be_scored=is_late):
                text = f"Run `{RESUME}` before {format_date(until)} to score your entries. After that, you cannot win."
                self._enqueue(snapshot, account, kind, news, text)
        for account in self._list_waiting(snapshot, "ClaimDeclined"):
            if problem := self._find_problem(snapshot, account):
                text = f"The relayer cannot claim with your entry: {problem}. You can still claim with your own ETH"
                self._enqueue(
                    snapshot, account, "ClaimDeclined", "no bond for your entry", f"{text} until {format_date(until)}."
                )

    def _has_responded(self, snapshot: Snapshot, account: Address, *, must_be_scored: bool) -> bool:
        """Return whether an entrant needs no reminder. Late in the period it does if we have not scored its model."""
        if models := self._models.select(snapshot.project_id, "account = ?", account):
            return not must_be_scored or all(one.gain is not None or one.problem for one in models)
        query = "SELECT 1 FROM reports WHERE project = ? AND account = ?"
        return self._database.read_row(query, snapshot.project_id, account) is not None

    def _find_problem(self, snapshot: Snapshot, account: Address) -> str:
        states = (
            describe_unclaimed(snapshot, one)
            for one in self._models.select(snapshot.project_id, "account = ?", account)
        )
        return next((detail for state, detail in states if state is EntryState.DECLINED), "")

    async def _announce_results(self, snapshot: Snapshot) -> None:
        if not (waiting := self._list_waiting(snapshot, "Result")):
            return
        rows = (await self._rankings.fetch_ranking(snapshot)).rows if snapshot.competition.is_released else ()
        by_account = {row.account: row for row in rows}
        for account in waiting:
            row = by_account.get(account)
            news = "you won" if row and row.is_winner else "the results"
            place = row.place if row and row.score is not None else None
            self._enqueue(snapshot, account, "Result", news, describe_result(row, len(rows)), place=place)

    def _list_waiting(self, snapshot: Snapshot, kind: str) -> list[Address]:
        """Return the competition's subscribers who have had no message of this kind."""
        rows = self._database.read(
            "SELECT account FROM subscriptions WHERE is_confirmed"
            " AND account IN (SELECT account FROM entrants WHERE project = ?1)"
            " AND account NOT IN (SELECT account FROM outbox WHERE project = ?1 AND kind = ?2)",
            *(snapshot.project_id, kind),
        )
        return [row[0] for row in rows]

    def _enqueue(self, snapshot: Snapshot, account: Address, kind: str, news: str, text: str, **more: object) -> None:
        project_id = snapshot.project_id
        data = {"project_id": project_id, "account": f"0x{account.hex()}", **more}
        self._subscriptions.enqueue(
            account, project_id, kind, data | {"subject": f"Competition {project_id}: {news}", "text": text}
        )

    def _close(self, snapshot: Snapshot) -> None:
        """Delete a competition's models once its end is beyond a reorg and all bonds are back, and expire old files."""
        project_id, database = snapshot.project_id, self._database
        database.write(
            "UPDATE competitions SET over_at_block = ? WHERE project = ? AND over_at_block IS NULL",
            snapshot.block,
            project_id,
        )
        over_at = database.read_value("SELECT over_at_block FROM competitions WHERE project = ?", project_id)
        is_lent = database.read_row("SELECT 1 FROM bonds WHERE project = ? AND ended_at IS NULL", project_id)
        if is_lent or snapshot.block < over_at + REORG_BLOCKS:
            return
        with database.transaction():
            database.delete_files(project_id, ALL_MODEL_FILES)
            database.write("UPDATE competitions SET is_closed = 1 WHERE project = ?", project_id)
            database.write(
                "DELETE FROM files WHERE project IN"
                " (SELECT project FROM competitions WHERE is_closed AND over_at_block < ?)",
                snapshot.block - KEPT_BLOCKS,
            )


def describe_result(row: RankingRow | None, entrants: int) -> str:
    """Describe how a competition ended for one entrant."""
    if row is None:
        return "The competition ended without a test set, so nobody has won."
    if row.is_winner:
        return "You won. If you have not named an address for the prize yet, run `zarathustra account withdraw`."
    if row.score is None:
        return "The competition is over. You reported no score on the test set."
    return f"The competition is over. Your place is {row.place} of {entrants}."
