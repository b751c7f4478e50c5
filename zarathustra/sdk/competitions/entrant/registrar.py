"""Puts an entrant's commitments on chain, through a relayer or for gas. Only the chain confirms a registration."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.core.competition import Choice, Phase
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.relaying.client import RelayedAccount, RelayerClient
from zarathustra.relaying.responses import LATER_CHOICE
from zarathustra.sdk.accounts.gasless import CONFIRMATION_SECONDS
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.joining import choose_sequence, fetch_admission, fill_slots
from zarathustra.sdk.competitions.entrant.positions import fetch_registration, list_tickets
from zarathustra.sdk.competitions.entrant.relayer_choice import ChoiceFile
from zarathustra.sdk.competitions.entrant.relayer_views import WANTED_RELAYERS
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.relayers import list_relayers_of, sign_in, try_relayers
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

FAILOVER_SECONDS: Final = 90.0  # for a registration to be mined, before the next relayer is asked too
CHOICE_ATTEMPTS: Final = 4
SIGNED_CHOICE: Final = (
    "A relayer could still register what you have signed, in place of any earlier entries. Repeat the command until it "
    "succeeds."
)

Request = Callable[[RelayedAccount], Awaitable[object]]
Condition = Callable[[], Awaitable[bool]]


class Registrar:
    """Registers one account's models in one competition. Every method is safe to repeat."""

    def __init__(self, client: Client, folder: TicketFolder, project_id: ProjectId, notify: Notify) -> None:
        self._client = client
        self._reader = client.reader
        self._folder = folder
        self._project_id = project_id
        self._notify = notify
        self._file = ChoiceFile(client.reader, client.address, folder, project_id)

    async def register(self, ticket: Ticket) -> None:
        """Register a model. By invitation, it replaces the oldest entry that the account has not chosen."""
        if slots := (await self._reader.holdout.fetch_competition(self._project_id)).slots:
            await self._take_slot(ticket, slots)
        elif url := await self._register(ticket, await self._list_relayers()):
            self._remember(url)

    async def register_copies(self, ticket: Ticket) -> None:
        """Register a commitment for each of two relayers, where the market needs that. A failure is only a warning."""
        choice = self._file.load()
        if choice.is_free or ticket.parameters_cid in choice.encrypted:
            await get_commitments(self._reader, self._project_id).register_copies(ticket, self._register, self._notify)

    async def choose(self, commitments: tuple[bytes, ...]) -> None:
        """Replace the set of entries that count in a competition by invitation."""
        client, project_id, saved = self._client, self._project_id, self._file.load()
        fetch_choice = partial(self._reader.holdout.fetch_choice, project_id, client.address)
        choice = Choice(commitments, choose_sequence((await fetch_choice()).sequence))
        admission = await fetch_admission(client, project_id, saved.join_code)
        if not saved.is_free:
            await client.holdout.choose(project_id, client.address, choice, admission=admission)
            return

        async def request(account: RelayedAccount) -> None:
            await account.choose(project_id, choice, admission)

        async def is_chosen() -> bool:
            return (await fetch_choice()).sequence >= choice.sequence

        relayers = await self._list_relayers()
        try:
            self._remember(url := await self._send_for_free(relayers, request, is_chosen))
        except ZarathustraError as error:
            if error.reason is not Reason.WRONG_PHASE:
                error.add_note(SIGNED_CHOICE)
            raise
        for relayer in relayers[:WANTED_RELAYERS]:
            if relayer.url != url:
                with suppress(ZarathustraError):  # it needs the signature only after a reorg
                    await request(await sign_in(client, relayer))

    async def _take_slot(self, ticket: Ticket, slots: int) -> None:
        start = await self._reader.tasks.fetch_block_number()
        before = (await self._reader.holdout.fetch_choice(self._project_id, self._client.address)).commitments
        pinned = [one for one in self._file.load().pinned if one in before]  # another machine may have chosen since
        after = fill_slots(pinned, (*before, ticket.commitment), slots)
        if ticket.commitment in after:
            self._file.update(pending=ticket.commitment)
            after = await self._choose_with_teammates(ticket.commitment, before, pinned, slots, start)
        else:
            text = "This entry does not count, because you have chosen others. `submission choose` changes that."
            self._notify(build_warning(text))
        self._file.update(pending=None)
        cids = {
            one.commitment: one.parameters_cid for one in list_tickets(self._client, self._folder, self._project_id)
        }
        for one in set(before) - set(after):
            text = f"{cids.get(one, 'an entry from another machine')}, which no longer counts"
            self._notify(Notice("replaces", text, {"replaced": [cids[one]] if one in cids else []}))

    async def _choose_with_teammates(
        self, own: bytes, before: Sequence[bytes], pinned: Sequence[bytes], slots: int, start: BlockNumber
    ) -> tuple[bytes, ...]:
        """Give an entry a slot, and return the entries that count.

        A choice replaces the whole set, so two machines that choose at once drop each other's entries. Each therefore
        merges the registrations since block `start`. They agree on the result, because the chain orders those.
        """
        wanted = fill_slots(pinned, (*before, own), slots)
        for attempts_left in reversed(range(CHOICE_ATTEMPTS)):
            try:
                await self.choose(wanted)
            except Invalid as error:
                if not attempts_left or not _is_superseded(error):
                    raise
                await asyncio.sleep(POLL_SECONDS)
            current = (await self._reader.holdout.fetch_choice(self._project_id, self._client.address)).commitments
            logged = await self._find_registrations(start)
            latest = (*logged, *(one for one in (*current, own) if one not in (*before, *logged)))
            if set(wanted := fill_slots(pinned, (*before, *latest), slots)) == set(current):
                if own not in current:
                    self._notify(build_warning("This entry does not count: another machine has submitted a later one."))
                return current
        raise Retry(Reason.UNAVAILABLE, "another machine keeps changing this account's entries: submit again")

    async def _find_registrations(self, after: BlockNumber) -> list[bytes]:
        with suppress(Retry):  # some nodes serve no logs
            search = EventSearch(self._reader.rpc, self._reader.deployment)
            return await search.find_registrations(self._project_id, self._client.address, BlockNumber(after + 1))
        return []

    async def _register(self, ticket: Ticket, relayers: list[RelayerClient]) -> str:
        """Register a commitment, and return the URL of the relayer that did, if any."""

        async def request(account: RelayedAccount) -> None:
            await account.register(self._project_id, ticket.commitment)

        async def is_registered() -> bool:
            return (await fetch_registration(self._reader, ticket)).registered_at != 0

        if await is_registered():
            return ""
        try:
            if self._file.load().is_free:
                return await self._send_for_free(relayers, request, is_registered)
            await self._client.holdout.register(self._project_id, ticket.contributor, ticket.commitment)
        except ZarathustraError:
            if not await is_registered():  # otherwise another process got there first
                raise
        return ""

    async def _send_for_free(self, relayers: list[RelayerClient], request: Request, is_done: Condition) -> str:
        """Ask each relayer in turn until the chain shows the result, and return the last one's URL."""

        async def send(relayer: RelayerClient) -> str:
            await request(await sign_in(self._client, relayer))
            await self._confirm(relayer, is_done, is_last=relayer is relayers[-1])
            return relayer.url

        try:
            return await try_relayers(relayers, send)
        except ZarathustraError as error:
            if error.reason is not Reason.WRONG_PHASE:
                address = format_address(self._client.address)
                error.add_note(f"To enter without a relayer, send a little ETH for gas to {address}, and add --pay.")
            raise

    async def _confirm(self, relayer: RelayerClient, is_done: Condition, *, is_last: bool) -> None:
        for _ in range(int((CONFIRMATION_SECONDS if is_last else FAILOVER_SECONDS) / POLL_SECONDS)):
            is_open = (await self._reader.holdout.fetch_competition(self._project_id)).phase is Phase.REGISTRATION
            if await is_done():
                return
            if not is_open:
                raise Invalid(Reason.WRONG_PHASE, "the deadline passed before the relayer registered your entry")
            await asyncio.sleep(POLL_SECONDS)
        raise Retry(Reason.RELAYER_FAILED, "the relayer has not registered your entry yet", relayer=relayer.url)

    async def _list_relayers(self) -> list[RelayerClient]:
        choice = self._file.load()
        return (
            await list_relayers_of(self._reader.network, self._project_id, first=choice.url) if choice.is_free else []
        )

    def _remember(self, url: str) -> None:
        if not self._file.load().left:  # the entrant has trusted only that relayer with its unencrypted models
            self._file.update(url=url)


def _is_superseded(error: Invalid) -> bool:
    """Return whether the contract or a relayer has refused a choice because it knows a later one."""
    return error.details.get("error") == "StaleSequence" or LATER_CHOICE in error.message
