"""Asks the relayers what they offer in a competition, and what they hold of one account."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import (
    AccountStatus,
    Entry,
    EntryState,
    Offer,
    RelayerInfo,
    WithdrawalState,
)
from zarathustra.sdk.competitions.entrant.commitments import derive_ticket
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.submissions.tickets import Ticket

WANTED_RELAYERS: Final = 2  # an entry is paid if either of them is honest
FIRST_TURN_SECONDS: Final = 3_600.0  # enough for the largest model at 1 Mbit/s
HELD: Final = (EntryState.HELD, EntryState.SCORED, EntryState.CLAIMED, EntryState.WON)


@dataclass(frozen=True)
class RelayerView:
    """One relayer's responses about an account. `is_owner` means that it signs with the competition owner's key."""

    client: RelayerClient
    project_id: ProjectId
    account: Address
    info: RelayerInfo
    offer: Offer
    status: AccountStatus
    is_owner: bool
    format_objection: str = ""  # why its release cannot score this competition

    @property
    def url(self) -> str:
        return self.client.url

    @property
    def held(self) -> set[bytes]:
        """The commitments whose models the relayer has."""
        return {entry.commitment for entry in self.status.entries if entry.state in HELD}

    def find_entry(self, ticket: Ticket) -> Entry | None:
        """Return the state of the relayer's own commitment to a model, or else of the original one."""
        entries = {entry.commitment: entry for entry in self.status.entries}
        found = [entries.get(one.commitment) for one in (derive_ticket(ticket, self.url), ticket)]
        return min(filter(None, found), key=lambda entry: entry.state not in HELD, default=None)

    def holds(self, ticket: Ticket) -> bool:
        entry = self.find_entry(ticket)
        return entry is not None and entry.state in HELD and not entry.needs_model

    def has_kept(self, ticket: Ticket) -> bool:
        """Return whether the relayer has a model, or had it until it lost."""
        entry = self.find_entry(ticket)
        return self.holds(ticket) or (entry is not None and entry.state is EntryState.LOST)

    def has_dropped(self, ticket: Ticket) -> bool:
        entry = self.find_entry(ticket)
        return entry is not None and entry.is_dropped

    def pays(self, wallet: Address | None) -> bool:
        """Return whether the relayer can send a prize to `wallet`, or to any address if that is None."""
        is_signed = self.status.withdrawal in (WithdrawalState.WAITING, WithdrawalState.SENT)
        return is_signed and wallet in (None, self.status.payee)

    def require_held(self, ticket: Ticket) -> None:
        """Raise Invalid(RELAYER_DECLINED) with the relayer's reason unless it has a model and may claim with it."""
        if not self.holds(ticket):
            entry = self.find_entry(ticket)
            raise self.build_refusal((entry.detail if entry else "") or "it does not have the file")

    def build_refusal(self, why: str) -> Invalid:
        return Invalid(Reason.RELAYER_DECLINED, f"the relayer will not claim with your entry: {why}", relayer=self.url)

    async def refresh(self) -> "RelayerView":
        return replace(self, status=await self.client.fetch_status(self.project_id, self.account))


Supply = Callable[[RelayerView, Sequence[RelayerView]], Awaitable[RelayerView | None]]
"""Takes a relayer and the holders so far, and returns its new view, or None if it is not meant to have the entry."""


async def fetch_views(
    reader: Reader, project_id: ProjectId, account: Address
) -> tuple[list[RelayerView], list[ZarathustraError]]:
    """Ask all relayers at once. Return their views, the most suitable first, and the errors of those that failed."""
    owner = (await reader.market.fetch_stored_project(project_id)).owner

    async def fetch_view(relayer: RelayerClient) -> RelayerView:
        info, offer = await relayer.fetch_info(), await relayer.fetch_offer(project_id)
        if objection := await _fetch_format_objection(reader, project_id, info):
            offer = replace(offer, lends=False, detail=objection)
        status = await relayer.fetch_status(project_id, account)
        return RelayerView(
            relayer,
            project_id,
            account,
            info,
            offer,
            status,
            is_owner=info.address == owner,
            format_objection=objection,
        )

    views, errors = await ask_relayers(list_relayers(reader.network), fetch_view)
    return sorted(views, key=_rank), list(errors.values())


async def has_capable_relayer(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether a relayer of the network can score a competition, or might once it responds."""

    async def can_score(relayer: RelayerClient) -> bool:
        return not await _fetch_format_objection(reader, project_id, await relayer.fetch_info())

    results, errors = await ask_relayers(list_relayers(reader.network), can_score)
    return any(results) or any(isinstance(error, Retry) for error in errors.values())


async def _fetch_format_objection(reader: Reader, project_id: ProjectId, info: RelayerInfo) -> str:
    """Return why a relayer cannot score a competition, or "" if it can or the project's files are unavailable.

    A relayer that lacks a later release's format still offers its services, and declines each model on arrival.
    """
    if info.find_format_objection(KNOWN_FORMATS):  # a current relayer costs no download
        with suppress(ZarathustraError):
            spec = await fetch_spec(reader, project_id, "architecture", "evaluator")
            return info.find_format_objection(spec.opt_in_formats)
    return ""


def _rank(view: RelayerView) -> tuple[bool, ...]:
    """Sort key for the network file's order, in which a relayer's own word can only move it back.

    Otherwise the owner's relayer could get every ciphertext, by reporting a payment or an earlier entry.
    """
    serves_account = view.offer.lends or view.held
    return not serves_account, view.is_owner


async def collect_holders(
    views: Iterable[RelayerView], supply: Supply
) -> tuple[list[RelayerView], list[ZarathustraError]]:
    """Supply each relayer in turn. Return those that have the entry afterwards, and the errors of those that failed.

    Uploads have no minimum speed, so a relayer could drag one out past the deadline. It then resumes after the others.
    """
    holders, errors = list[RelayerView](), list[ZarathustraError]()
    turns: list[tuple[RelayerView, float | None]] = [(view, FIRST_TURN_SECONDS) for view in views]
    while turns:
        view, seconds = turns.pop(0)
        try:
            async with asyncio.timeout(seconds) as turn:
                if holder := await supply(view, holders):
                    holders.append(holder)
        except TimeoutError:
            if not turn.expired():
                raise
            turns.append((view, None))
        except ZarathustraError as error:
            errors.append(error)
    return holders, errors
