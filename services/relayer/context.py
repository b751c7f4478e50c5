"""The clients and limits that all parts of the relayer share."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from services.relayer.competitions import Competitions, Snapshot
from services.relayer.database import Database
from services.relayer.policy import Purpose, decline
from services.relayer.rounds import Rounds
from services.relayer.settings import Settings
from services.relayer.tables.catalog import Tables
from services.relayer.wallet import DAY, Wallet
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Claim, Phase
from zarathustra.core.competition.duties import CompetitionState, Duty, Role, list_duties
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.types import Address, Digest, ProjectId
from zarathustra.relaying.messages import Digests
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.runtime.uploads.manifest import Manifest
from zarathustra.runtime.uploads.spool import Lease

MAX_CONCURRENT: Final = 16  # competitions that one job attends to at a time

Receive = Callable[[int], AbstractAsyncContextManager[bytes]]
"""Reads a request's body of at most this many bytes. Call it only after the request is authenticated."""
Reserve = Callable[[Manifest], Lease]
ReceiveModel = Callable[[int, Reserve], AbstractAsyncContextManager[bytes]]
"""The same for a model, whose storage is reserved when its manifest arrives."""


@dataclass(frozen=True)
class Context:
    """The relayer's settings, database, chain reader, account and schedule."""

    settings: Settings
    runtime: Runtime
    database: Database
    chain: Competitions
    wallet: Wallet
    rounds: Rounds

    @cached_property
    def tables(self) -> Tables:
        return Tables(self.database)

    @property
    def digests(self) -> Digests:
        return Digests(self.chain.deployment, self.wallet.address)

    @property
    def now(self) -> int:
        """This machine's Unix time, for rate limits. Deadlines use the chain's time."""
        return self.runtime.now_ms() // 1000

    def find_objection(self, snapshot: Snapshot) -> str:
        """Return why the relayer does not serve a competition, or an empty string.

        Paid ones outlast its settings. In others, new settings only stop new entries, and so lapse at the deadline.
        """
        is_bound = snapshot.phase is not Phase.REGISTRATION and self._has_accepted(snapshot)
        if is_bound or self.tables.ledger.sum_payments(snapshot.project_id).amount:
            return ""
        if not snapshot.has_prize and self.chain.terms.has_min_prize:
            return "the relayer serves a competition without a prize only if its host pays"
        return self.chain.terms.find_objection(snapshot.project, snapshot.competition)

    def will_finish(self, snapshot: Snapshot) -> bool:
        """Return whether the relayer sees a competition's entries through, even if it takes no new ones."""
        return not self.find_objection(snapshot) or self._has_accepted(snapshot)

    def _has_accepted(self, snapshot: Snapshot) -> bool:
        tables = self.tables.models, self.tables.entries, self.tables.choices
        return any(table.has_any(snapshot.project_id) for table in tables)

    async def fetch_host_grades(self, snapshot: Snapshot) -> bool:
        """Return whether this is a class that its host grades. The rule is saved, because gateways evict metadata."""
        if not snapshot.is_class:
            return False
        if (host_grades := self.tables.classes.get_host_grades(snapshot.project_id)) is None:
            host_grades = (await self.chain.fetch_published_metadata(snapshot)).host_grades
            self.tables.classes.save_rule(snapshot.project_id, host_grades=host_grades)
        return host_grades

    async def require_consent(self, snapshot: Snapshot, account: Address, digest: Digest, signature: bytes) -> None:
        """Raise Invalid(RELAYER_DECLINED) if the contract would not take a smart account's signature."""
        if await self.chain.rejects_signature(snapshot, account, digest, signature):
            raise decline("this smart account's code rejects its key's signatures: enter with a plain account")

    def require_served(self, snapshot: Snapshot) -> None:
        """Raise Invalid(RELAYER_DECLINED) unless the relayer serves a competition."""
        if objection := self.find_objection(snapshot):
            raise decline(objection)

    def list_own_claims(self, snapshot: Snapshot) -> dict[int, Claim]:
        return {number: claim for number, claim in snapshot.claims.items() if claim.payer == self.wallet.address}

    def list_due(self, snapshot: Snapshot, *, has_verdict: bool = False) -> list[Duty]:
        state = CompetitionState(snapshot.competition, snapshot.claims, snapshot.now, has_verdict, snapshot.has_prize)
        return [duty for duty in list_duties(state, Role.RELAYER, self.wallet.address) if duty.is_due]

    async def send_if_due(self, snapshot: Snapshot, function: str, *arguments: object) -> None:
        """Send a call that keepers send too, unless the contract does not accept it now."""
        project_id = snapshot.project_id
        holdout = require_holdout(self.chain.deployment, project_id)
        with suppress(Invalid):
            await self.wallet.send(project_id, Purpose.DUTY, holdout, function, project_id, *arguments)

    async def attend(self, projects: Collection[ProjectId], step: Callable[[Snapshot], Awaitable[None]]) -> None:
        """Run a step for each competition, so that a failure or delay in one does not hold up the others."""
        if not projects:
            return
        current = self.rounds.current
        semaphore, head = asyncio.Semaphore(MAX_CONCURRENT), await self.chain.fetch_head()

        async def run(project_id: ProjectId) -> None:
            try:
                async with semaphore:
                    current.watch(snapshot := await self.chain.fetch(project_id, head))
                    await step(snapshot)
            except ZarathustraError as error:
                current.note_failure(error)
                self.runtime.log.warning("Step failed", step=step.__name__, project_id=project_id, error=str(error))

        await asyncio.gather(*map(run, projects))


class DailyQuota:
    """Limits one kind of request per IP address and day."""

    def __init__(self, limit: int, what: str) -> None:
        self._limiter = RateLimiter(limit, window_seconds=DAY)
        self._message = f"the relayer takes {limit} {what} a day from one address"

    def take(self, client: str, amount: int = 1) -> None:
        """Count a request. Raises Invalid(RELAYER_DECLINED) beyond the limit."""
        self.validate(client, amount)
        self._limiter.take(client, amount)

    def validate(self, client: str, amount: int) -> None:
        """Raise Invalid(RELAYER_DECLINED) unless a client has this much left."""
        try:
            self._limiter.validate(client, amount)
        except Invalid as error:
            raise decline(self._message) from error
