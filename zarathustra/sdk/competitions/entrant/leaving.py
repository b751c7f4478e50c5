"""Leaves an entrant's models with relayers before the release, so that it never has to come back.

The preferences say what the entrant wants the relayers to have. Only their responses say what they do have, and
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
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT, describe_counting
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.model_file import measure_work
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.sdk.competitions.entrant.candidates import Picks, find_latest_sequence, find_picks, list_kept
from zarathustra.sdk.competitions.entrant.class_rules import fetch_class_position
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.local_models import LocalModels
from zarathustra.sdk.competitions.entrant.payee import needs_withdrawal, send_payee
from zarathustra.sdk.competitions.entrant.positions import Entries, Position, add_holders, fetch_entries
from zarathustra.sdk.competitions.entrant.preferences import Preferences, PreferencesFile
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
    preferences: Preferences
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
        picks = find_picks(self.preferences, views)
        holders, refusals = await collect_holders(views, partial(self._supply, submitted, picks))
        errors = [*errors, *refusals]
        if not holders and (errors or submitted):
            raise choose_error(errors)
        if errors and len(holders) < WANTED_RELAYERS:
            self.notify(build_warning(f"Only one relayer has your entry: {choose_error(errors)}"))
        if not self.entries.competition.is_by_invitation:
            self._report_dropped(views, holders, submitted)
        return holders

    async def sign_payee(self, view: RelayerView, *, is_new: bool = False) -> None:
        """Tell a relayer where to send the prize, if the entrant has named a wallet that the relayer lacks."""
        payee = self.preferences.payee
        if payee is None or (view.pays(payee.address) and not is_new):
            return
        other = view.status.payee if view.status.payee != payee.address else None
        # A withdrawal has no sequence number, so signing an old wish again would undo another machine's change.
        if not other or self.preferences.is_changing_payee or not needs_withdrawal(self.client, view.project_id):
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
        if view.format_objection:  # its own refusal would blame the evaluator, which it cannot read
            raise view.build_refusal(view.format_objection)
        is_private = self.preferences.is_private(ticket)
        own = await get_commitments(self.client.reader, ticket.project_id).fetch_ticket_for(ticket, view.url)
        model = self.models.read_model(ticket)
        account = await sign_in(self.client, view.client)
        await account.put_claim(own.project_id, model, own.parameters_cid, own.salt, min_gain, is_private=is_private)

    async def _supply(
        self, submitted: Ticket | None, picks: Picks, view: RelayerView, holders: Sequence[RelayerView]
    ) -> RelayerView | None:
        is_trusted = bool(self.preferences.left) and view.url == self.preferences.url
        if len(holders) < WANTED_RELAYERS or is_trusted:
            return await self._update(view, submitted, picks) if self._should_hold(view, submitted, picks) else None
        if view.held:  # it may have stood in earlier, and must not pay an old wallet
            await self.sign_payee(view)
        return None

    def _should_hold(self, view: RelayerView, submitted: Ticket | None, picks: Picks) -> bool:
        """Return whether a relayer is meant to have the submitted model or, if there is none, any earlier one."""
        if submitted:
            return _may_have(view, self.preferences, submitted)
        return bool(view.held or self._list_wanted(view, picks))

    async def _update(self, view: RelayerView, submitted: Ticket | None, picks: Picks) -> RelayerView:
        """Send a relayer the picks, the models and the payee that it lacks, and return its new view."""
        view = await self._send_picks(view, picks)
        sent: list[Ticket] = []
        if submitted:
            view = await self._upload(view, submitted, picks, is_latest=True)
            sent.append(submitted)
        # An upload can replace another model, so each new view decides what is still missing.
        while missing := self._find_missing(view, picks, sent):
            view = await self._upload(view, missing, picks)
            sent.append(missing)
        for ticket in [*self._list_wanted(view, picks), *sent]:
            if not self._was_dropped_for_others(view, ticket):
                view.require_held(ticket)
        await self.sign_payee(view, is_new=submitted is not None)
        return await view.refresh()

    def _list_wanted(self, view: RelayerView, picks: Picks) -> list[Ticket]:
        return _list_wanted(view, self.preferences, self.entries, picks)

    def _find_missing(self, view: RelayerView, picks: Picks, sent: Sequence[Ticket]) -> Ticket | None:
        return next((one for one in self._list_wanted(view, picks) if one not in sent and not view.holds(one)), None)

    def _was_dropped_for_others(self, view: RelayerView, ticket: Ticket) -> bool:
        """Return whether a relayer keeps other entries in place of this one. By invitation, only the chain decides."""
        if self.entries.competition.is_by_invitation:
            return False
        return view.has_dropped(ticket) and bool(view.held)

    async def _send_picks(self, view: RelayerView, picks: Picks) -> RelayerView:
        """Tell a relayer the picks that it has missed, before an upload could replace one of them."""
        is_open = self.entries.competition.phase is Phase.REGISTRATION
        accepts_picks = is_open and bool(view.held)
        known_sequence = view.status.picks.picks.sequence if view.status.picks else 0
        if not accepts_picks or picks.sequence <= known_sequence:
            return view
        await (await sign_in(self.client, view.client)).set_picks(view.project_id, picks)
        return await view.refresh()

    async def _upload(self, view: RelayerView, ticket: Ticket, picks: Picks, *, is_latest: bool = False) -> RelayerView:
        """Send a model, and then the picks, which a relayer gets only once it has a model. Return its new view."""
        await self._put(view, ticket, is_latest=is_latest)
        return await self._send_picks(await view.refresh(), picks)

    async def _put(self, view: RelayerView, ticket: Ticket, *, is_latest: bool = False) -> None:
        reader, min_gain = self.client.reader, self.entries.project.min_gain
        if not view.offer.lends and not view.held:
            raise view.build_refusal(view.offer.detail)
        if self.preferences.trusts(view.url, ticket):
            await self.put_unencrypted(view, ticket, min_gain)
            return
        if (key := await fetch_release_key(reader, ticket.project_id)) is None:
            raise Invalid(Reason.BAD_KEY, "this competition was published without a key for encrypted entries")
        if view.is_owner:
            self.notify(build_warning(OWNER_WARNING.format(url=view.url)))
        own = await get_commitments(reader, ticket.project_id).fetch_ticket_for(ticket, view.url)
        is_private, model = self.preferences.is_private(ticket), self.models.read_model(ticket)
        work = await _fetch_work(reader, ticket.project_id, model)
        ciphertext = await asyncio.to_thread(encrypt_entry, key, model, own.salt)
        account = await sign_in(self.client, view.client)
        candidate = self.preferences.get_candidate(ticket)
        min_sequence = _compute_min_sequence(view, ticket, own.commitment, is_latest=is_latest)
        candidate = replace(candidate, sequence=max(candidate.sequence, min_sequence))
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
                f"{describe_counting(KEPT_PER_ACCOUNT, counts_best=self.preferences.counts_best)}, unless you pick "
                "others with `submission choose` (`project.choose(…)` in Python)."
            )
            self.notify(Notice("replaces", text, {"replaced": lost}))


def _compute_min_sequence(view: RelayerView, ticket: Ticket, commitment: bytes, *, is_latest: bool) -> int:
    """Return the lowest sequence number that an upload can have. Another machine's clock may be ahead of this one's."""
    if is_latest:
        return find_latest_sequence(one.sequence for one in view.status.entries) + 1
    previous = find_latest_sequence(one.sequence for one in view.status.entries if one.commitment == commitment)
    # A relayer takes a dropped entry back only with a later number, so that nobody can replay its first upload.
    return previous + 1 if view.has_dropped(ticket) else previous


def build_uncounted_warning(why: str) -> Notice:
    warning = build_warning(
        f"This entry does not count, because {why}. `submission choose` (`project.choose(…)` in Python) changes that."
    )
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
    preferences = PreferencesFile(reader, account, folder, project_id).load()
    entries = (await fetch_entries(reader, project_id, account, tickets)).without_replaced(preferences.pending)
    position = entries.position if entries.has_prize else await fetch_class_position(reader, entries, preferences)
    if position.stage is not Stage.REGISTERED or not preferences.has_left:
        return position if position.claim else replace(position, is_free=preferences.is_free)
    views, _errors = await fetch_views(reader, project_id, account)
    return await confirm_left(reader, position, views, preferences, entries)


async def confirm_left(
    reader: Reader, position: Position, views: Sequence[RelayerView], preferences: Preferences, entries: Entries
) -> Position:
    """Add to a position before the release whether the entrant can stay away."""
    urls = [] if preferences.is_changing_payee else _list_holders(views, preferences, entries)
    return replace(add_holders(position, urls), is_provisional=bool(urls) and await _is_provisional(reader, entries))


async def _is_provisional(reader: Reader, entries: Entries) -> bool:
    """Return whether a reorg can still drop the latest registration, too late to count on a relayer to repeat it."""
    if reader.network.is_private:  # its chain has one node, and no reorgs
        return False
    registered_at = max(entries.registered_at.values(), default=0)
    if entries.competition.deadline - registered_at > MAX_OUTAGE_SECONDS + FINALITY_SECONDS:
        return False
    with suppress(Refused):  # some nodes report no finalized block
        if final := await fetch_header(reader.rpc, FINALIZED):
            return final.timestamp_s < registered_at
    return (await fetch_head(reader.rpc)).timestamp_s < registered_at + FINALITY_SECONDS


def _list_holders(views: Sequence[RelayerView], preferences: Preferences, entries: Entries) -> list[str]:
    """Return the URLs of the relayers that can do without the entrant: they have its latest models and its wallet."""
    needed = entries.registered if entries.competition.is_by_invitation else entries.registered[-1:]
    if not all(map(preferences.is_left, needed)):
        return []
    wallet = preferences.payee.address if preferences.payee else None
    paying = [view for view in views if wallet is None or view.pays(wallet) or not entries.has_prize]
    picks, elsewhere = find_picks(preferences, views), set(() if needed else entries.chosen)
    wanted = {view: _list_wanted(view, preferences, entries, picks) for view in paying if view.held >= elsewhere}
    return [view.url for view, tickets in wanted.items() if (tickets or view.held) and all(map(view.holds, tickets))]


def _list_wanted(view: RelayerView, preferences: Preferences, entries: Entries, picks: Picks) -> list[Ticket]:
    """Return the registered models that a relayer should have. Those from other machines still count."""
    allowed = [ticket for ticket in entries.registered if _may_have(view, preferences, ticket)]
    if entries.competition.is_by_invitation:
        return allowed
    unencrypted = [ticket for ticket in allowed if preferences.trusts(view.url, ticket)]
    return unencrypted + list_kept(view, preferences, [one for one in allowed if one not in unencrypted], picks)


def _may_have(view: RelayerView, preferences: Preferences, ticket: Ticket) -> bool:
    return ticket.parameters_cid in preferences.encrypted or preferences.trusts(view.url, ticket)
