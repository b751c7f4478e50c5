"""Watches the relayers for an entrant that comes back, and turns to others if they refuse or make no progress.

A model is claimed only once the chain says so, and until then the entrant is told how to pay its own way.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf
from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.backoff import Backoff
from zarathustra.core.competition import Competition, Phase, Stage
from zarathustra.core.competition.entrant import is_relayer_late
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import EntryState, Subscribed
from zarathustra.sdk.accounts.gasless import needs_relayer
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.leaving import Leaver, confirm_left
from zarathustra.sdk.competitions.entrant.local_models import LocalModels
from zarathustra.sdk.competitions.entrant.payee import PrizeWallet
from zarathustra.sdk.competitions.entrant.positions import Entries, Position, add_holders, require_ticket
from zarathustra.sdk.competitions.entrant.preferences import Preferences, PreferencesFile
from zarathustra.sdk.competitions.entrant.relayer_views import (
    WANTED_RELAYERS,
    RelayerView,
    collect_holders,
    fetch_views,
)
from zarathustra.sdk.competitions.leaderboards import fetch_leaderboards
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.relayers import choose_error, list_relayers_of, sign_in, try_relayers
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

PATIENCE_SECONDS: Final = 90.0  # `resume` stays this long after sending a model, to see the relayer's claim
MAX_PAUSE_SECONDS: Final = 60.0  # between requests while waiting for days, because a relayer serves many entrants
WITHOUT_MODEL: Final = (EntryState.QUEUED, EntryState.REGISTERED)


class Relay:
    """One account's dealings with the relayers in one competition. Every method is safe to repeat."""

    def __init__(self, client: Client, tickets: TicketFolder, project_id: ProjectId, notify: Notify) -> None:
        self._client = client
        self._reader = client.reader
        self._project_id = project_id
        self._notify = notify
        self._file = PreferencesFile(client.reader, client.address, tickets, project_id)
        self._models = LocalModels(client.reader, tickets, project_id)
        self._holders: list[RelayerView] = []
        self._final_views: list[RelayerView] | None = None
        self._problem: ZarathustraError | None = None
        self._asked_about: object = None
        self._sent_at = -inf
        self._next_request = 0.0
        self._requests = 0
        self._next_wallet_check = 0.0

    @property
    def preferences(self) -> Preferences:
        """The account's current preferences, which another process may have changed."""
        return self._file.load()

    async def set_payer_by_balance(self, competition: Competition) -> None:
        """Use a relayer if the account has no ETH and no preferences, as with a ticket from a browser wallet."""
        if get_ruleset(competition).allows_relayers and not self._file.exists() and await needs_relayer(self._client):
            self._file.update(is_free=True, is_ranked=True)

    async def subscribe(self, target: str, *, holder: str = "") -> Subscribed:
        """Have one relayer send reminders and results to an e-mail address or a webhook; "" stops them.

        That is the `holder` of the account's entry if there is one, because no other knows its score or its problems.
        """

        async def request(relayer: RelayerClient) -> Subscribed:
            return await (await sign_in(self._client, relayer)).subscribe(target)

        if not holder and self.preferences.has_left:
            views, _errors = await fetch_views(self._reader, self._project_id, self._client.address)
            holder = next((view.url for view in views if view.held), "")
        relayers = await list_relayers_of(self._reader.network, self._project_id, first=holder or self.preferences.url)
        for other in () if target else relayers[1:]:  # it may have stood in during an outage
            with suppress(ZarathustraError):
                await request(other)
        return await try_relayers(relayers if target else relayers[:1], request)

    async def attend(self, entries: Entries, position: Position) -> Position:
        """Send the relayers what they lack, and add their responses to a position. `require_progress` raises errors."""
        await self._resume_wallet(position)
        preferences = self.preferences
        if position.claim is None:
            position = replace(
                position, is_free=preferences.is_free or (preferences.has_left and position.stage is Stage.NO_GAIN)
            )
        if not self._depends_on_relayers(position):
            self._problem = self._asked_about = None
            return position
        if self._is_request_due((position, preferences, entries.registered)):
            await self._update_holders(Leaver(self._client, self._models, preferences, entries, self._notify), position)
        if position.stage is Stage.REGISTERED:
            return await confirm_left(self._reader, position, self._holders, preferences, entries)
        if self._holders and position.stage is Stage.CLAIMABLE:
            is_done = any(_has_done_its_part(view, entries, position) for view in self._holders)
            done = Stage.STANDING_BY if entries.has_prize else Stage.RANKED
            position = replace(position, stage=done if is_done else Stage.RELAYED)
        return add_holders(position, [view.url for view in self._holders])

    async def require_progress(self, entries: Entries, position: Position) -> None:
        """Raise if no relayer has taken a model that is due, or if the relayers' claim is overdue."""
        if self._problem is not None and position.stage is Stage.CLAIMABLE:
            self._notify(build_warning(f"No relayer has taken your entry. {await self._explain_paying(entries)}"))
            raise self._problem.with_traceback(None)
        if self._problem is not None:
            self._notify(build_warning(f"No relayer confirms that it has your entry: {self._problem.explain()}."))
        if position.stage is Stage.RELAYED and not self.expects_claim(position) and await self._is_overdue(entries):
            what = "claimed for you" if entries.has_prize else "scored your entry"
            raise Retry(Reason.RELAYER_FAILED, f"the relayer has not {what} yet. {await self._explain_paying(entries)}")

    def expects_claim(self, position: Position) -> bool:
        """Return whether a relayer got the model so recently that its claim is worth waiting for."""
        return position.stage is Stage.RELAYED and asyncio.get_running_loop().time() < self._sent_at + PATIENCE_SECONDS

    async def _resume_wallet(self, position: Position) -> None:
        now = asyncio.get_running_loop().time()
        if now >= self._next_wallet_check and (position.claim or self.preferences.is_changing_payee):
            wallet = PrizeWallet(self._client, self._file, self._project_id, self._notify)
            await wallet.resume(has_claim=position.claim is not None)
            self._next_wallet_check = asyncio.get_running_loop().time() + MAX_PAUSE_SECONDS

    def _depends_on_relayers(self, position: Position) -> bool:
        if position.stage is Stage.REGISTERED:
            return self.preferences.has_left
        is_relayed = position.is_free or not position.has_prize
        return is_relayed and position.scores is not None and position.stage in (Stage.CLAIMABLE, Stage.CLAIMED)

    def _is_request_due(self, subject: object) -> bool:
        """Return whether to ask the relayers: at once if the `subject` has changed, and otherwise ever more rarely."""
        now = asyncio.get_running_loop().time()
        if subject == self._asked_about and now < self._next_request:
            return False
        self._requests = self._requests + 1 if subject == self._asked_about else 1
        pause = Backoff(POLL_SECONDS, MAX_PAUSE_SECONDS, factor=1.5).compute_delay(self._requests)
        self._asked_about, self._next_request = subject, now + pause
        return True

    async def _update_holders(self, leaver: Leaver, position: Position) -> None:
        self._holders, self._problem = [], None
        try:
            is_early = position.stage is Stage.REGISTERED
            self._holders = await (leaver.leave() if is_early else self._hand_over(leaver, position))
        except ZarathustraError as error:
            self._problem = error

    async def _hand_over(self, leaver: Leaver, position: Position) -> list[RelayerView]:
        """After the release, see to it that two relayers have the best model, or all if those are late."""
        entries, ticket = leaver.entries, require_ticket(position)
        views, errors = await fetch_views(self._reader, self._project_id, self._client.address)
        is_overdue = await self._is_overdue(entries)

        async def supply(view: RelayerView, holders: Sequence[RelayerView]) -> RelayerView | None:
            working = sum(not is_overdue or _has_done_its_part(one, entries, position) for one in holders)
            is_wanted = view.holds(ticket) or await self._should_add(view, position, working)
            return await self._supply(leaver, view, position) if is_wanted else None

        holders, refusals = await collect_holders(sorted(views, key=lambda one: not one.holds(ticket)), supply)
        if not holders:
            raise choose_error(errors + refusals)
        return holders

    async def _should_add(self, view: RelayerView, position: Position, working: int) -> bool:
        """Return whether one more relayer should get the model. One that could void it is a last resort."""
        if position.claim and position.claim.payer == view.info.address:
            return True
        if position.claim and position.competition.phase is not Phase.CLAIMS:
            return False
        reader, ticket = self._reader, require_ticket(position)
        could_void = await get_commitments(reader, ticket.project_id).could_void(ticket, view.url)
        return working < (1 if could_void else WANTED_RELAYERS)

    async def _supply(self, leaver: Leaver, view: RelayerView, position: Position) -> RelayerView:
        """Send one relayer the model and the payee if it lacks them. Raises if it refuses, or has claimed falsely."""
        ticket, entries = require_ticket(position), leaver.entries
        if any(one.claim and one.claim.payer == view.info.address for one in entries.misstated):
            raise view.build_refusal("it has claimed a wrong gain")
        entry = view.find_entry(ticket)
        if entry is None or entry.needs_model or entry.state in WITHOUT_MODEL:
            gain = position.scores.gain_lower_bound if position.scores else 0
            await leaver.put_unencrypted(view, ticket, Micro(max(gain, entries.project.min_gain)))
            view, self._sent_at = await view.refresh(), asyncio.get_running_loop().time()
        view.require_held(ticket)
        await leaver.sign_payee(view)
        return view

    async def _is_overdue(self, entries: Entries) -> bool:
        period = (await self._reader.holdout.fetch_periods(self._project_id)).claim_time
        return is_relayer_late(await self._fetch_time(), until=entries.competition.claims_until, period=period)

    async def fetch_dropped(self, entries: Entries) -> set[Ticket]:
        """Return the entries for which relayers lend no bond after the release, because they no longer count."""
        preferences = self.preferences
        relayers_decide = preferences.is_free and preferences.has_left and preferences.counts_best
        if entries.competition.is_by_invitation or not relayers_decide:
            return set()
        if self._final_views is None:
            self._final_views, _errors = await fetch_views(self._reader, self._project_id, self._client.address)
        dropped = {one for one in entries.registered for view in self._final_views if view.has_dropped(one)}
        return dropped - {one for one in dropped for view in self._final_views if view.has_kept(one)}

    async def must_reveal(self, position: Position) -> bool:
        """Return whether the account must reveal for the relayer, which is late. Raises Retry if it has no gas."""
        if position.stage is not Stage.YOUR_TURN:
            return False
        until, periods = position.competition.turn_until, await self._reader.holdout.fetch_periods(self._project_id)
        if not is_relayer_late(await self._fetch_time(), until=until, period=periods.turn_time):
            return False
        if await needs_relayer(self._client):
            text = (
                "the relayer has not revealed your entry. Send ETH for gas to "
                f"{format_address(self._client.address)}, and run `zarathustra submission resume` (`project.resume()` "
                f"in Python) before {format_date(until)}."
            )
            raise Retry(Reason.RELAYER_FAILED, text)
        return True

    async def report_score(self, ticket: Ticket, scores: Scores) -> None:
        """Report a model's score on the test set for the final ranking, and announce the account's place so far."""

        async def request(relayer: RelayerClient) -> None:
            account = await sign_in(self._client, relayer)
            await account.report_score(self._project_id, ticket.commitment, scores.challenger_score)

        await try_relayers(await list_relayers_of(self._reader.network, self._project_id), request)
        with suppress(ZarathustraError):
            ranking = (await fetch_leaderboards(self._reader, self._project_id)).final
            rows = ranking.rows if ranking else ()
            for row in rows:
                if row.account == self._client.address:
                    so_far = "" if ranking and ranking.is_over else " so far"
                    text = f"place {row.place} of {len(rows)} on the test set{so_far}"
                    self._notify(Notice("ranking", text, {"place": row.place, "entrants": len(rows)}))

    async def _fetch_time(self) -> int:
        return (await fetch_head(self._reader.rpc)).timestamp_s

    async def _explain_paying(self, entries: Entries) -> str:
        if not entries.has_prize:
            return (
                "Run `zarathustra submission resume` (`project.resume()` in Python) again before "
                f"{format_date(entries.competition.claims_until)}."
            )
        bond = (await self._reader.tokens.fetch(entries.project.token)).format(entries.project.bond)
        return (
            f"To claim without a relayer, send the bond of {bond} and ETH for gas to "
            f"{format_address(self._client.address)}, and run `zarathustra submission resume --pay --wait` "
            "(`project.resume(free=False, wait=True)` in Python) before "
            f"{format_date(entries.competition.claims_until)}."
        )


def _has_done_its_part(view: RelayerView, entries: Entries, position: Position) -> bool:
    """Return whether a relayer has claimed with a model, or has scored it and has no reason to claim."""
    ticket = require_ticket(position)
    if any(one.ticket == ticket and one.claim and one.claim.payer == view.info.address for one in entries.claimed):
        return True
    entry = view.find_entry(ticket)
    is_scored = entry is not None and entry.state is EntryState.SCORED
    return is_scored and (not entries.has_prize or entries.has_better_claim(position))
