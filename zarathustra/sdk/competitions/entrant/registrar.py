"""Puts an entrant's commitments on chain, through a relayer or for gas. Only the chain confirms a registration."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.core.competition import Choice, Phase
from zarathustra.core.competition.counting import Candidate, select_counting
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, Micro, ProjectId
from zarathustra.relaying.client import RelayedAccount, RelayerClient
from zarathustra.relaying.codes import Refusal
from zarathustra.relaying.messages import choose_sequence
from zarathustra.sdk.accounts.gasless import CONFIRMATION_SECONDS
from zarathustra.sdk.competitions.entrant.candidates import (
    find_latest_sequence,
    find_picks,
    list_held_by_all,
    list_scores,
)
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.joining import fetch_admission, show_join_code
from zarathustra.sdk.competitions.entrant.leaving import PICKED_OTHERS, Leaver, build_uncounted_warning
from zarathustra.sdk.competitions.entrant.local_models import LocalModels
from zarathustra.sdk.competitions.entrant.positions import fetch_entries, fetch_registration, list_tickets
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.entrant.public_scores import PublicScores
from zarathustra.sdk.competitions.entrant.relayer_views import WANTED_RELAYERS, RelayerView, fetch_views
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.relayers import choose_error, list_relayers, list_relayers_of, sign_in
from zarathustra.sdk.submissions.retrying import Notice, Notify
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

FAILOVER_SECONDS: Final = 90.0  # for a registration to be mined, before the next relayer is asked too
CHOICE_ATTEMPTS: Final = 4
QUEUE_SECONDS: Final = 30.0  # to wait for another machine's choice; short, because a relayer can pretend to have one
NOT_STORED: Final = (
    "This entry does not count, and your earlier ones still do. Run this again. To register it although no relayer "
    "has it, use `free=False` (--pay) without `pay_to` (--pay-to)."
)
UNKNOWN_ENTRY: Final = (
    "a relayer did not respond, so this entry could replace your best or picked one. Run this again, pick an entry "
    "with `submission choose` (`project.choose(…)` in Python), or use `free=False` (--pay) without `pay_to` "
    "(--pay-to)"
)
NEEDS_WALLET: Final = (
    "this entry would replace one that relayers claim for you. Add `pay_to` (--pay-to WALLET) to leave it with them "
    "too, or `leave_with_relayer` (--leave-with-relayer) where they cannot take it encrypted. Use `free=False` "
    "(--pay) to claim with it yourself"
)
NEEDS_RETURN: Final = (
    "this entry would replace one that relayers score for you, and they do not get a private one. Leave out "
    "`private=True` (--hide-scores), or add `free=False` (--pay) and come back with it after the release"
)
SIGNED_CHOICE: Final = (
    "A relayer could still register what you have signed, in place of any earlier entries. Repeat the command until it "
    "succeeds."
)

Request = Callable[[RelayedAccount], Awaitable[object]]
Condition = Callable[[], Awaitable[bool]]


class Registrar:
    """Registers one account's models in one competition. Every method is safe to repeat.

    By invitation, an entry that is meant for relayers gets a slot only once one has it, unless `needs_holder` is off.
    """

    def __init__(
        self, client: Client, folder: TicketFolder, project_id: ProjectId, notify: Notify, *, needs_holder: bool = True
    ) -> None:
        self.scores = PublicScores(client, folder, project_id)
        self.stored = set[Ticket]()  # ahead of their choice
        self.unscored = set[Ticket]()  # and therefore without a slot
        self._needs_holder = needs_holder
        self._client = client
        self._reader = client.reader
        self._folder = folder
        self._project_id = project_id
        self._notify = notify
        self._file = PreferencesFile(client.reader, client.address, folder, project_id)

    async def register(self, ticket: Ticket) -> None:
        """Register a model. By invitation, it gets a slot if the competition's rule gives it one."""
        competition = await self._reader.holdout.fetch_competition(self._project_id)
        if competition.is_by_invitation:
            await self._take_slot(ticket, competition.slots)
            return
        if self._file.load().is_left(ticket):  # so that lists do not show it as counting before it is stored
            await self.scores.try_post(ticket)
        if url := await self._register(ticket, await self._list_relayers()):
            self._remember(url)

    async def register_copies(self, ticket: Ticket) -> None:
        """Register a commitment for each of two relayers, where the market needs that. A failure is only a warning."""
        preferences = self._file.load()
        if preferences.is_free or ticket.parameters_cid in preferences.encrypted:
            await get_commitments(self._reader, self._project_id).register_copies(ticket, self._register, self._notify)

    async def choose(
        self, commitments: tuple[bytes, ...], views: Sequence[RelayerView] = (), *, insists: bool = True
    ) -> None:
        """Replace the set of entries that count in a competition by invitation.

        Unless it `insists`, it asks no further relayer once one has refused the choice because it knows a later one.
        """
        client, project_id, saved = self._client, self._project_id, self._file.load()
        fetch_choice = partial(self._reader.holdout.fetch_choice, project_id, client.address)
        queued = find_latest_sequence(view.status.choice_sequence for view in views)
        choice = Choice(commitments, choose_sequence(max(queued, (await fetch_choice()).sequence)))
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
            self._remember(url := await self._send_for_free(relayers, request, is_chosen, insists=insists))
        except ZarathustraError as error:
            if error.reason is not Reason.WRONG_PHASE:
                error.add_note(SIGNED_CHOICE)
            raise
        for relayer in relayers[:WANTED_RELAYERS]:
            if relayer.url != url:
                with suppress(ZarathustraError):  # it needs the signature only after a reorg
                    await request(await sign_in(client, relayer))

    async def store(self, ticket: Ticket, views: Sequence[RelayerView], errors: Sequence[ZarathustraError]) -> None:
        """Leave an entry with relayers before it is chosen, so that a failed upload replaces no stored entry."""
        preferences = self._file.load()
        if not preferences.is_left(ticket):
            return
        if ticket.parameters_cid not in preferences.encrypted:
            views = [view for view in views if preferences.trusts(view.url, ticket)]
        entries = await fetch_entries(self._reader, self._project_id, self._client.address, [ticket])
        leaver = Leaver(
            self._client, LocalModels(self._reader, self._folder, self._project_id), preferences, entries, self._notify
        )
        try:
            await leaver.leave_with(views, errors, ticket)
            self.stored.add(ticket)
        except ZarathustraError as error:
            if self._needs_holder:
                error.add_note(NOT_STORED)
                raise

    def select(self, ordered: Sequence[bytes], views: Sequence[RelayerView], slots: int) -> tuple[bytes, ...]:
        """Apply the competition's rule to some commitments, of which the last is the latest."""
        preferences, scores = self._file.load(), self._list_scores(views)
        candidates = {one: Candidate(one, number, scores.get(one)) for number, one in enumerate(ordered)}
        picks = find_picks(preferences, views).commitments
        return select_counting(candidates.values(), picks, limit=slots, counts_best=preferences.counts_best)

    def _list_scores(self, views: Sequence[RelayerView]) -> dict[bytes, Micro]:
        return list_scores(self._file.load(), list_tickets(self._client, self._folder, self._project_id), views)

    async def _refresh(self, earlier: Sequence[RelayerView]) -> tuple[list[RelayerView], list[ZarathustraError]]:
        """As `fetch_views`, but a relayer that fails keeps its earlier view, with the picks and scores."""
        views, errors = await fetch_views(self._reader, self._project_id, self._client.address)
        return list({view.url: view for view in (*earlier, *views)}.values()), errors

    async def _take_slot(self, ticket: Ticket, slots: int) -> None:
        """Score an entry, store it, and only then sign a choice, so that an interruption leaves the earlier entries."""
        own, place = ticket.commitment, (self._project_id, self._client.address)
        await show_join_code(self._client, self._project_id, self._file.load().join_code)
        await self.scores.try_post(ticket)
        views, errors = await fetch_views(self._reader, *place)
        await self.store(ticket, views, errors)
        start = await self._reader.tasks.fetch_block_number()
        current = await self._reader.holdout.fetch_choice(*place)
        before, (views, errors) = current.commitments, await self._refresh(views)
        queued = await self._find_queued(ticket, current, views, errors)
        after = self.select((*queued, *before, own), views, slots)
        # A choice from an interrupted command must not arrive later, and undo what this one reports.
        may_be_queued = errors or any(view.status.choice_sequence > current.sequence for view in views)
        if set(after) != set(before) or may_be_queued:
            after = await self._choose_with_teammates(ticket, before, queued, views, slots, start)
        if own not in after:
            why = self._explain_no_slot(ticket, set(before), set(after), views) or await self._retry_scoring(ticket)
            if why is None:  # the entry has a score at last, which may win it a slot
                await self._take_slot(ticket, slots)
                return
            self._notify(build_uncounted_warning(why))
        self._file.modify(lambda saved: replace(saved, pending=None) if saved.pending == own else saved)
        cids = {
            one.commitment: one.parameters_cid for one in list_tickets(self._client, self._folder, self._project_id)
        }
        for one in set(before) - set(after):
            text = f"{cids.get(one, 'an entry from another machine')}, which no longer counts"
            self._notify(Notice("replaces", text, {"replaced": [cids[one]] if one in cids else []}))

    async def _find_queued(
        self, ticket: Ticket, current: Choice, views: Sequence[RelayerView], errors: Sequence[ZarathustraError]
    ) -> Sequence[bytes]:
        """Return the entries that another machine's queued choice may name, which a new choice must not displace.

        Relayers do not report that choice itself. If they disagree on the stored entries, this waits for the chain.
        """
        is_queued = any(view.status.choice_sequence > current.sequence for view in views)
        others = self._list_scores(views).keys() - {*current.commitments, ticket.commitment}
        if not (is_queued and others and self._file.load().counts_best):
            return ()
        agreed = list_held_by_all(views, errors)
        if ticket in self.stored and all(view.held <= agreed.keys() for view in views):
            return sorted(others & agreed.keys(), key=lambda commitment: agreed[commitment])
        return (await self._wait_for_queue(views)).commitments

    async def _wait_for_queue(self, views: Sequence[RelayerView]) -> Choice:
        """Return the chain's choice once it is the latest that the relayers know, or after `QUEUE_SECONDS`."""
        fetch_choice = partial(self._reader.holdout.fetch_choice, self._project_id, self._client.address)
        latest = find_latest_sequence(view.status.choice_sequence for view in views)
        for _ in range(int(QUEUE_SECONDS / POLL_SECONDS)):
            if (current := await fetch_choice()).sequence >= latest:
                return current
            await asyncio.sleep(POLL_SECONDS)
        return await fetch_choice()

    def _explain_no_slot(
        self, ticket: Ticket, before: set[bytes], after: set[bytes], views: Sequence[RelayerView]
    ) -> str | None:
        """Return why an entry got no slot, or None if the only reason is that it has no public score."""
        if after != before:
            return "another of your entries arrived at the same time, and counts instead"
        if after <= set(find_picks(self._file.load(), views).commitments):
            return PICKED_OTHERS
        if ticket.commitment in self._list_scores(views):
            return "another of your entries has the best public score"
        return None

    async def _retry_scoring(self, ticket: Ticket) -> str | None:
        """Ask for an entry's public score once more. Return why it still has none, or None if it has one now."""
        try:
            await self.scores.post(ticket)
        except ZarathustraError as error:
            self.unscored.add(ticket)
            return f"it could not be scored: {error.message}. Until you submit it again, your earlier ones count"
        is_scored = self._file.load().get_candidate(ticket).public_score is not None
        return None if is_scored else "a private entry has no public score, and your best scored one comes first"

    async def _require_replaceable(
        self, ticket: Ticket, current: set[bytes], wanted: set[bytes], views: Sequence[RelayerView]
    ) -> None:
        """Raise if an entry would replace one that may be better, or a stored one without being stored itself."""
        preferences, held = self._file.load(), {one for view in views for one in view.held}
        if not self._needs_holder or ticket.commitment in find_picks(preferences, views).commitments:
            return
        local = {one.commitment for one in list_tickets(self._client, self._folder, self._project_id)}
        dropped, is_added = current - wanted, ticket.commitment in wanted - current
        unknown = dropped - held - local - set(self._list_scores(views))
        is_any_down = len(views) < len(list_relayers(self._reader.network))
        if unknown and is_any_down:
            raise Retry(Reason.RELAYER_FAILED, UNKNOWN_ENTRY)
        replaces_stored = is_added and bool(dropped & held)
        will_be_stored = ticket.commitment in held or preferences.is_left(ticket)
        if replaces_stored and not will_be_stored:
            has_prize = (await self._reader.market.fetch_stored_project(self._project_id)).max_reward > 0
            raise Invalid(Reason.BAD_ARGUMENT, NEEDS_WALLET if has_prize else NEEDS_RETURN)

    async def _choose_with_teammates(
        self,
        ticket: Ticket,
        before: Sequence[bytes],
        queued: Sequence[bytes],
        views: Sequence[RelayerView],
        slots: int,
        start: BlockNumber,
    ) -> tuple[bytes, ...]:
        """Sign a choice that considers a new entry, and return the entries that count.

        A choice replaces the whole set, so two machines that choose at once drop each other's entries. Each therefore
        merges the registrations since block `start`. They agree on the result, because the chain orders those.
        """
        own, current = ticket.commitment, tuple(before)
        wanted = self.select((*queued, *before, own), views, slots)
        for attempt in range(1, CHOICE_ATTEMPTS + 1):
            await self._require_replaceable(ticket, set(current), set(wanted), views)
            try:
                await self.choose(wanted, views, insists=attempt > 1)  # one relayer must not block the account
            except Invalid as error:
                if attempt == CHOICE_ATTEMPTS or not _is_superseded(error):
                    raise
                await asyncio.sleep(POLL_SECONDS)
                views, _errors = await self._refresh(views)
                await self._wait_for_queue(views)
            current = (await self._reader.holdout.fetch_choice(self._project_id, self._client.address)).commitments
            logged = await self._find_registrations(start)
            latest = (*logged, *(one for one in (*current, own) if one not in (*before, *logged)))
            if set(latest) - {*before, own}:
                views, _errors = await self._refresh(views)
            if set(wanted := self.select((*queued, *before, *latest), views, slots)) == set(current):
                return current
        why = "another machine keeps changing this account's entries: submit again"
        raise Retry(Reason.UNAVAILABLE, why).with_own_remedy()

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

    async def _send_for_free(
        self, relayers: list[RelayerClient], request: Request, is_done: Condition, *, insists: bool = True
    ) -> str:
        """Ask each relayer in turn until the chain shows the result, and return the last one's URL."""
        errors: list[ZarathustraError] = []
        for relayer in relayers:
            try:
                await request(await sign_in(self._client, relayer))
                await self._confirm(relayer, is_done, is_last=relayer is relayers[-1])
            except ZarathustraError as error:
                if Refusal.LATER_CHOICE.matches(error) and not insists:
                    raise
                errors.append(error)
            else:
                return relayer.url
        failure = choose_error(errors)
        if failure.reason is not Reason.WRONG_PHASE:
            address = format_address(self._client.address)
            failure.add_note(
                f"To enter without a relayer, send a little ETH to {address}, and add `free=False` (--pay)."
            )
        raise failure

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
        preferences = self._file.load()
        if not preferences.is_free:
            return []
        return await list_relayers_of(self._reader.network, self._project_id, first=preferences.url)

    def _remember(self, url: str) -> None:
        if not self._file.load().left:  # the entrant has trusted only that relayer with its unencrypted models
            self._file.update(url=url)


def _is_superseded(error: Invalid) -> bool:
    """Return whether the contract or a relayer has refused a choice because it knows a later one."""
    return error.details.get("error") == "StaleSequence" or Refusal.LATER_CHOICE.matches(error)
