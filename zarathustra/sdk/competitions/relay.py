"""The steps that an entrant leaves to a relayer: registering a model, claiming with it, and ranking its score.

A relayer's word counts for nothing here. A model is registered or claimed only once the chain says so, and until then
the entrant is told how to pay its own way.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.entrant import Stage, is_relayer_late
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import Entry, EntryState, Subscribed
from zarathustra.sdk.accounts.gasless import CONFIRMATION_SECONDS, authorize_withdrawal, needs_relayer
from zarathustra.sdk.competitions.positions import Entries, Position, fetch_registration
from zarathustra.sdk.competitions.relayer_choice import ChoiceFile, RelayerChoice
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.relayers import list_relayers, list_relayers_of, sign_in, try_relayers
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

PATIENCE_SECONDS: Final = 90.0  # `resume` stays this long after sending a model, to see the relayer's claim
MAX_PAUSE_SECONDS: Final = 60.0  # between requests while waiting for days, because a relayer serves many entrants
HELD: Final = (EntryState.HELD, EntryState.SCORED, EntryState.CLAIMED, EntryState.WON)


class Relay:
    """One account's dealings with the relayers in one competition. Every method is safe to repeat."""

    def __init__(self, client: Client, tickets: TicketFolder, project_id: ProjectId, notify: Notify) -> None:
        self._client = client
        self._reader = client.reader
        self._project_id = project_id
        self._notify = notify
        self._file = ChoiceFile(client, tickets, project_id)
        self._held: dict[Ticket, tuple[RelayerClient, float]] = {}  # by whom, and since when
        self._refusals: set[tuple[Ticket, str]] = set()  # with the relayer's URL
        self._next_request = 0.0
        self._pause = POLL_SECONDS

    @property
    def choice(self) -> RelayerChoice:
        """The account's current choice, which another process may have changed."""
        return self._file.load()

    def choose(self, choice: RelayerChoice) -> None:
        if self._reader.network.relayers or self._file.exists():
            self._file.save(choice)

    async def choose_by_balance(self, competition: Competition) -> None:
        """Use a relayer if the account has no ETH and has made no choice, as with a ticket from a browser wallet."""
        if competition.has_check and not self._file.exists() and await needs_relayer(self._client):
            self.choose(RelayerChoice(is_free=True, is_ranked=True))

    async def register(self, ticket: Ticket) -> None:
        """Have a relayer register a ticket's commitment, and wait until it is on chain."""

        async def request(relayer: RelayerClient) -> None:
            await (await sign_in(self._client, relayer)).register(self._project_id, ticket.commitment)
            self.choose(replace(self.choice, url=relayer.url))
            await self._confirm_registration(ticket, relayer)
            with suppress(ZarathustraError):
                if not (offer := await relayer.fetch_offer(self._project_id)).lends:
                    self._notify(build_warning(f"This relayer will not lend you the bond: {offer.detail}."))

        address = format_address(self._client.address)
        with _adding_note(f"To enter without a relayer, send a little ETH for gas to {address}, and add --pay."):
            await try_relayers(await self._list_relayers(), request)

    async def _confirm_registration(self, ticket: Ticket, relayer: RelayerClient) -> None:
        for _ in range(int(CONFIRMATION_SECONDS / POLL_SECONDS)):
            is_open = (await self._reader.holdout.fetch_competition(self._project_id)).phase is Phase.REGISTRATION
            if (await fetch_registration(self._reader, ticket)).registered_at:
                return
            if not is_open:
                raise Invalid(Reason.WRONG_PHASE, "the deadline passed before the relayer registered your entry")
            await asyncio.sleep(POLL_SECONDS)
        raise Retry(Reason.RELAYER_FAILED, "the relayer has not registered your entry yet", relayer=relayer.url)

    async def leave(self, ticket: Ticket, model: bytes, pay_to: Address) -> str:
        """Give one relayer a registered model before the deadline, with the address for the prize. Return its URL."""
        min_gain = (await self._reader.market.fetch_stored_project(self._project_id)).min_gain

        async def request(relayer: RelayerClient) -> str:
            await self._send_model(relayer, ticket, model, min_gain)
            left = tuple(dict.fromkeys((*self.choice.left, ticket.commitment)))
            await authorize_withdrawal(self._client, relayer, self._project_id, pay_to)
            self.choose(replace(self.choice, url=relayer.url, left=left))
            return relayer.url

        with _adding_note("Your entry is registered. Run this again, or come back for `submission resume --wait`."):
            return await try_relayers((await self._list_relayers())[:1], request)  # the user trusts only one

    async def subscribe(self, target: str) -> Subscribed:
        """Have the account's relayer send reminders and results to an e-mail address or a webhook; "" stops them."""

        async def request(relayer: RelayerClient) -> Subscribed:
            return await (await sign_in(self._client, relayer)).subscribe(target)

        return await try_relayers((await self._list_relayers())[:1], request)

    def describe(self, entries: Entries, position: Position) -> Position:
        """Return a position as it is for an account that enters for free. A paying account's stays the same."""
        choice, ticket = self.choice, position.ticket
        if not choice.is_free or position.claim is not None:
            return position
        is_left = bool(choice.left) and all(one.commitment in choice.left for one in entries.registered_at)
        position = replace(position, is_free=True, is_held=is_left and position.stage is Stage.REGISTERED)
        if position.stage is Stage.CLAIMABLE and ticket in self._held:
            stage = Stage.STANDING_BY if entries.has_better_claim(position) else Stage.RELAYED
            return replace(position, stage=stage, is_held=True)
        return position

    def expects_claim(self, position: Position) -> bool:
        """Return whether the relayer got the model so recently that its claim is worth waiting for."""
        if position.stage is not Stage.RELAYED or position.ticket not in self._held:
            return False
        return asyncio.get_running_loop().time() < self._held[position.ticket][1] + PATIENCE_SECONDS

    async def hand_over(self, entries: Entries, ticket: Ticket, model: bytes, gain: Micro) -> None:
        """After the release, send a model with its salt and a signed claim to the first relayer that takes it."""

        async def request(relayer: RelayerClient) -> None:
            entry = await self._fetch_entry(relayer, ticket)
            if entry is None or entry.state not in HELD:
                if (ticket, relayer.url) in self._refusals:  # it has the model, and may yet find the funds
                    raise _build_refusal(relayer, entry)
                await self._send_model(relayer, ticket, model, gain)
            self._held[ticket] = relayer, asyncio.get_running_loop().time()
            self._pause = POLL_SECONDS

        await asyncio.sleep(self._next_request - asyncio.get_running_loop().time())
        self._postpone_next_request()
        try:
            await try_relayers(await self._list_relayers(), request)
        except ZarathustraError:
            self._notify(build_warning(f"No relayer has taken your entry. {await self._explain_paying(entries)}"))
            raise

    async def watch(self, entries: Entries, position: Position) -> bool:
        """Return whether the relayer has given up a model that it held. Raises Retry if its claim is overdue."""
        if position.ticket not in self._held or not position.is_held:
            return False
        ticket, (relayer, _since) = position.ticket, self._held[position.ticket]
        if asyncio.get_running_loop().time() >= self._next_request:
            self._postpone_next_request()
            with suppress(Retry):  # only a missing claim matters, and claims are read from the chain
                entry = await self._fetch_entry(relayer, ticket)
                if entry is None or entry.state not in HELD:
                    self._refusals.add((ticket, relayer.url))
                    del self._held[ticket]
                    return True
        if position.stage is Stage.RELAYED and not self.expects_claim(position):
            period = (await self._reader.holdout.fetch_periods(self._project_id)).claim_time
            if is_relayer_late(await self._fetch_time(), until=entries.competition.claims_until, period=period):
                text = f"the relayer has not claimed for you yet. {await self._explain_paying(entries)}"
                raise Retry(Reason.RELAYER_FAILED, text)
        return False

    async def must_reveal(self, position: Position) -> bool:
        """Return whether the account must reveal for the relayer, which is late. Raises Retry if it has no gas."""
        if position.stage is not Stage.YOUR_TURN:
            return False
        until, periods = position.competition.turn_until, await self._reader.holdout.fetch_periods(self._project_id)
        if not is_relayer_late(await self._fetch_time(), until=until, period=periods.turn_time):
            return False
        if await needs_relayer(self._client):
            text = (
                f"the relayer has not revealed your entry. Send ETH for gas to {format_address(self._client.address)}, "
                f"and run `zarathustra submission resume` before {format_date(until)}."
            )
            raise Retry(Reason.RELAYER_FAILED, text)
        return True

    async def report_score(self, ticket: Ticket, scores: Scores) -> None:
        """Report a model's score on the test set for the final ranking, and announce the account's place so far."""

        async def request(relayer: RelayerClient) -> RelayerClient:
            account = await sign_in(self._client, relayer)
            await account.report_score(self._project_id, ticket.commitment, scores.challenger_score)
            return relayer

        relayer = await try_relayers(await list_relayers_of(self._reader.network, self._project_id), request)
        with suppress(ZarathustraError):
            rows = (await relayer.fetch_ranking(self._project_id)).rows
            for row in rows:
                if row.account == self._client.address:
                    text = f"place {row.place} of {len(rows)} on the test set so far"
                    self._notify(Notice("ranking", text, {"place": row.place, "entrants": len(rows)}))

    async def _send_model(self, relayer: RelayerClient, ticket: Ticket, model: bytes, min_gain: Micro) -> None:
        account = await sign_in(self._client, relayer)
        entry = await account.put_claim(self._project_id, model, ticket.parameters_cid, ticket.salt, min_gain)
        if entry.state not in HELD:
            self._refusals.add((ticket, relayer.url))
            raise _build_refusal(relayer, entry)

    async def _fetch_entry(self, relayer: RelayerClient, ticket: Ticket) -> Entry | None:
        entries = (await relayer.fetch_status(self._project_id, self._client.address)).entries
        return next((entry for entry in entries if entry.commitment == ticket.commitment), None)

    async def _fetch_time(self) -> int:
        return (await fetch_head(self._reader.rpc)).timestamp_s

    async def _list_relayers(self) -> list[RelayerClient]:
        network, url = self._reader.network, self.choice.url
        return list_relayers(network, first=url) if url else await list_relayers_of(network, self._project_id)

    async def _explain_paying(self, entries: Entries) -> str:
        bond = (await self._reader.tokens.fetch(entries.project.token)).format(entries.project.bond)
        return (
            f"To claim without a relayer, send the bond of {bond} and ETH for gas to "
            f"{format_address(self._client.address)}, and run `zarathustra submission resume --pay --wait` before "
            f"{format_date(entries.competition.claims_until)}."
        )

    def _postpone_next_request(self) -> None:
        self._next_request = asyncio.get_running_loop().time() + self._pause
        self._pause = min(MAX_PAUSE_SECONDS, 1.5 * self._pause)


def _build_refusal(relayer: RelayerClient, entry: Entry | None) -> Invalid:
    why = "it has lost the file" if entry is None else entry.detail or f"it is {entry.state.value}"
    return Invalid(Reason.RELAYER_DECLINED, f"the relayer will not claim with your entry: {why}", relayer=relayer.url)


@contextmanager
def _adding_note(note: str) -> Iterator[None]:
    try:
        yield
    except ZarathustraError as error:
        if error.reason is not Reason.WRONG_PHASE:
            error.add_note(note)
        raise
