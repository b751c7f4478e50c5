"""Leaves an entrant's models with relayers before the release, so that it never has to come back.

The choice file says what the entrant wants the relayers to have. Only their responses say what they do have, and
whatever is missing is sent again.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from zarathustra.chain.calls import FINALIZED, fetch_head, fetch_header
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.answers import Refused
from zarathustra.core.competition import Choice, Phase, Stage
from zarathustra.core.competition.counting import RELAYED_SLOTS, describe_counting
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.model_file import measure_work
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.sdk.competitions.entrant.candidates import find_latest_sequence, find_picks, list_kept
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.local_models import LocalModels
from zarathustra.sdk.competitions.entrant.payee import needs_withdrawal, send_payee
from zarathustra.sdk.competitions.entrant.positions import Entries, Position, add_holders, fetch_entries
from zarathustra.sdk.competitions.entrant.relayer_choice import ChoiceFile, RelayerChoice
from zarathustra.sdk.competitions.entrant.relayer_views import (
    WANTED_RELAYERS,
    RelayerView,
    collect_holders,
    fetch_views,
)
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.relayers import choose_error, sign_in
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.listing import fetch_published_metadata
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

MAX_OUTAGE_SECONDS: Final = 12 * 3_600  # an entry must survive a relayer that is down for this long
FINALITY_SECONDS: Final = 20 * 60  # three epochs of Ethereum
PICKED_OTHERS: Final = "you have chosen others"
OWNER_WARNING: Final = (
    "The competition's host runs the relayer {url}. It has the key to your entry, so it can read the entry before "
    "the deadline, and could register a copy."
)


@dataclass(frozen=True)
class Leaver:
    """Uploads one account's models and payee in one competition. Every method is safe to repeat."""

    client: Client
    models: LocalModels
    choice: RelayerChoice
    entries: Entries
    notify: Notify

    async def leave(self, submitted: Ticket | None = None) -> list[RelayerView]:
        """Bring two relayers up to date, and return them. Raises the reason if not even one has the models.

        The model that was just `submitted` is sent in any case, because its options may have changed.
        """
        views, errors = await fetch_views(self.client.reader, self.entries.project_id, self.client.address)
        return await self.leave_with(views, errors, submitted)

    async def leave_with(
        self, views: Sequence[RelayerView], errors: Sequence[ZarathustraError], submitted: Ticket | None
    ) -> list[RelayerView]:
        """As `leave`, given the result of `fetch_views`. By invitation, `submitted` need not be chosen yet."""
        picks = find_picks(self.choice, views)
        holders, refusals = await collect_holders(views, partial(self._supply, submitted, picks))
        errors = [*errors, *refusals]
        if not holders and (errors or submitted):
            raise choose_error(errors)
        if errors and len(holders) < WANTED_RELAYERS:
            self.notify(build_warning(f"Only one relayer has your entry: {choose_error(errors)}"))
        if not self.entries.competition.slots:
            self._report_dropped(views, holders, submitted)
        return holders

    async def sign_payee(self, view: RelayerView, *, is_new: bool = False) -> None:
        """Tell a relayer where to send the prize, if the entrant has named a wallet that the relayer lacks."""
        payee = self.choice.payee
        if payee is None or (view.pays(payee.address) and not is_new):
            return
        other = view.status.payee if view.status.payee != payee.address else None
        # A withdrawal has no sequence number, so signing an old wish again would undo another machine's change.
        if not other or self.choice.is_changing_payee or not needs_withdrawal(self.client, view):
            try:
                await send_payee(self.client, view, payee, self.notify)
            except Invalid as error:
                if error.reason is not Reason.BAD_ARGUMENT or not other:
                    raise
            else:
                return
        self.notify(build_warning(f"Another machine has named the wallet {format_address(other)} for your prize."))

    async def put_unencrypted(self, view: RelayerView, ticket: Ticket, min_gain: Micro) -> None:
        """Send a model with its salt, and with permission to claim any gain of at least `min_gain`."""
        if (is_private := self.choice.is_private(ticket)) and view.is_legacy:
            self.notify(build_warning(f"The relayer {view.url} runs 0.4.0, and shows even private scores."))
        own = await get_commitments(self.client.reader, ticket.project_id).fetch_ticket_for(ticket, view.url)
        model = self.models.read_model(ticket)
        account = await sign_in(self.client, view.client)
        await account.put_claim(own.project_id, model, own.parameters_cid, own.salt, min_gain, is_private=is_private)

    async def _supply(
        self, submitted: Ticket | None, picks: Choice, view: RelayerView, holders: Sequence[RelayerView]
    ) -> RelayerView | None:
        if len(holders) < WANTED_RELAYERS or (self.choice.left and view.url == self.choice.url):
            return await self._update(view, submitted, picks)
        if view.held and not view.is_legacy:  # it may have stood in earlier, and must not pay an old wallet
            await self.sign_payee(view)
        return None

    async def _update(self, view: RelayerView, submitted: Ticket | None, picks: Choice) -> RelayerView | None:
        """Send a relayer what it lacks. Return its new view, or None if it is not meant to have the models."""
        list_wanted = partial(_list_wanted, choice=self.choice, entries=self.entries, picks=picks)
        if submitted and not _may_have(view, self.choice, submitted):
            return None
        if not (submitted or list_wanted(view) or (view.is_current and view.held)):
            return None
        view, sent = await self._send_picks(view, picks), [submitted] if submitted else []
        if submitted:
            await self._protect(view, [one for one in list_wanted(view) if one != submitted])
            await self._put(view, submitted, is_latest=True)
            view = await self._send_picks(await view.refresh(), picks)
        while ticket := next((one for one in list_wanted(view) if one not in sent and not view.holds(one)), None):
            sent.append(ticket)
            await self._put(view, ticket)
            view = await self._send_picks(await view.refresh(), picks)  # an upload can replace another model
        for ticket in [*list_wanted(view), *sent]:
            if not (view.has_dropped(ticket) and view.held and not self.entries.competition.slots):
                view.require_held(ticket)
        await self.sign_payee(view, is_new=submitted is not None)
        return await view.refresh()

    async def _send_picks(self, view: RelayerView, picks: Choice) -> RelayerView:
        """Tell a relayer the picks that it has missed, before an upload could replace one of them."""
        is_open, known = self.entries.competition.phase is Phase.REGISTRATION, view.status.picks
        if not (is_open and view.is_current and view.held) or picks.sequence <= (known.picks.sequence if known else 0):
            return view
        await (await sign_in(self.client, view.client)).set_picks(view.project_id, picks)
        return await view.refresh()

    async def _protect(self, view: RelayerView, wanted: Sequence[Ticket]) -> None:
        """Send a full relayer of 0.5.0 the models again that should stay, because it deletes its oldest upload."""
        if (
            not (view.is_current or view.is_legacy or self.entries.competition.slots)
            and len(view.held) >= RELAYED_SLOTS
        ):
            for ticket in filter(view.holds, wanted):
                await self._put(view, ticket)

    async def _put(self, view: RelayerView, ticket: Ticket, *, is_latest: bool = False) -> None:
        reader, min_gain = self.client.reader, self.entries.project.min_gain
        if not view.offer.lends and not view.held:
            raise view.build_refusal(view.offer.detail)
        if self.choice.trusts(view.url, ticket):
            await self.put_unencrypted(view, ticket, min_gain)
            return
        if (key := await fetch_release_key(reader, ticket.project_id)) is None:
            raise Invalid(Reason.BAD_KEY, "this competition was published without a key for encrypted entries")
        if view.is_owner:
            self.notify(build_warning(OWNER_WARNING.format(url=view.url)))
        own = await get_commitments(reader, ticket.project_id).fetch_ticket_for(ticket, view.url)
        is_private, model = self.choice.is_private(ticket), self.models.read_model(ticket)
        work = await _fetch_work(reader, ticket.project_id, model)
        ciphertext = await asyncio.to_thread(encrypt_entry, key, model, own.salt)
        account = await sign_in(self.client, view.client)
        # Another machine's clock may be ahead of this one's.
        earlier = (one.sequence for one in view.status.entries if is_latest or one.commitment == own.commitment)
        candidate, is_new = self.choice.get_candidate(ticket), is_latest or view.has_dropped(ticket)
        candidate = replace(candidate, sequence=max(candidate.sequence, find_latest_sequence(earlier) + is_new))
        await account.put_encrypted(
            own.project_id, own.commitment, ciphertext, min_gain, is_private=is_private, work=work, candidate=candidate
        )

    def _report_dropped(
        self, views: Sequence[RelayerView], holders: Sequence[RelayerView], submitted: Ticket | None
    ) -> None:
        if submitted and not any(view.holds(submitted) for view in holders):
            self.notify(build_uncounted_warning(PICKED_OTHERS))
        after = {view.url: view for view in (*views, *holders)}.values()
        gone = {one for view in views for one in view.held} - {one for view in after for one in view.held}
        held = [one for one in self.entries.registered if any(view.holds(one) for view in views)]
        lost = [one.parameters_cid for one in held if not any(view.holds(one) for view in after)]
        if gone:
            text = (
                f"{', '.join(lost) or 'an entry from another machine'}, which no longer counts. Relayers keep "
                f"{describe_counting(RELAYED_SLOTS, counts_best=self.choice.counts_best)}, unless you pick others "
                "with `submission choose`."
            )
            self.notify(Notice("replaces", text, {"replaced": lost}))


def build_uncounted_warning(why: str) -> Notice:
    warning = build_warning(f"This entry does not count, because {why}. `submission choose` changes that.")
    return replace(warning, facts={"counts": False})


async def _fetch_work(reader: Reader, project_id: ProjectId, model: bytes) -> int:
    """Return a model's work per sample, which a relayer cannot measure before the release."""
    return measure_work((await fetch_spec(reader, project_id, "architecture")).architecture, model)


async def fetch_release_key(reader: Reader, project_id: ProjectId) -> bytes | None:
    """Return the public key that a competition was created with. Later metadata and relayers have no say."""
    return (await fetch_published_metadata(reader, await reader.market.fetch_project(project_id))).release_key


async def fetch_relayed_position(reader: Reader, folder: TicketFolder, tickets: Sequence[Ticket]) -> Position:
    """Read an account's position from the chain and the relayers, without sending anything."""
    project_id, account = tickets[0].project_id, tickets[0].contributor
    entries = (await fetch_entries(reader, project_id, account, tickets)).without_replaced()
    choice, position = ChoiceFile(reader, account, folder, project_id).load(), entries.position
    if position.stage is not Stage.REGISTERED or not choice.has_left:
        return position if position.claim else replace(position, is_free=choice.is_free)
    views, _errors = await fetch_views(reader, project_id, account)
    return await confirm_left(reader, position, views, choice, entries)


async def confirm_left(
    reader: Reader, position: Position, views: Sequence[RelayerView], choice: RelayerChoice, entries: Entries
) -> Position:
    """Add to a position before the release whether the entrant can stay away."""
    urls = [] if choice.is_changing_payee else _list_holders(views, choice, entries)
    return replace(add_holders(position, urls), is_provisional=bool(urls) and await _is_provisional(reader, entries))


async def _is_provisional(reader: Reader, entries: Entries) -> bool:
    """Return whether a reorg can still drop the latest registration, too late to count on a relayer to repeat it."""
    registered_at = max(entries.registered_at.values(), default=0)
    if entries.competition.deadline - registered_at > MAX_OUTAGE_SECONDS + FINALITY_SECONDS:
        return False
    with suppress(Refused):  # some nodes report no finalized block
        if final := await fetch_header(reader.rpc, FINALIZED):
            return final.timestamp_s < registered_at
    return (await fetch_head(reader.rpc)).timestamp_s < registered_at + FINALITY_SECONDS


def _list_holders(views: Sequence[RelayerView], choice: RelayerChoice, entries: Entries) -> list[str]:
    """Return the URLs of the relayers that can do without the entrant: they have its latest models and its wallet."""
    needed = entries.registered if entries.competition.slots else entries.registered[-1:]
    if not all(map(choice.is_left, needed)):
        return []
    wallet = choice.payee.address if choice.payee else None
    paying = [view for view in views if view.pays(wallet) or not entries.has_prize]
    picks, elsewhere = find_picks(choice, views), set(() if needed else entries.chosen)
    wanted = {view: _list_wanted(view, choice, entries, picks) for view in paying if view.held >= elsewhere}
    return [
        view.url
        for view, tickets in wanted.items()
        if (tickets or (view.is_current and view.held)) and all(map(view.holds, tickets))
    ]


def _list_wanted(view: RelayerView, choice: RelayerChoice, entries: Entries, picks: Choice) -> list[Ticket]:
    """Return the registered models that a relayer should have. Those from other machines keep their slots."""
    allowed = [ticket for ticket in entries.registered if _may_have(view, choice, ticket)]
    if entries.competition.slots:
        return allowed
    unencrypted = [ticket for ticket in allowed if choice.trusts(view.url, ticket)]
    return unencrypted + list_kept(view, choice, [one for one in allowed if one not in unencrypted], picks)


def _may_have(view: RelayerView, choice: RelayerChoice, ticket: Ticket) -> bool:
    return choice.trusts(view.url, ticket) or (ticket.parameters_cid in choice.encrypted and not view.is_legacy)
