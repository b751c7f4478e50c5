"""The wallet for an entrant's prize: checks it, gives it to relayers, and confirms that a change has taken effect.

Relayers keep a signed payee off chain until its account has a claim. Until then, any of them could still pay the old
wallet, so a change needs them all. From then on, only the chain's payee counts.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.wallets import validate_receiver
from zarathustra.core.competition import ClaimStatus, Payee, Phase
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.messages import choose_sequence
from zarathustra.relaying.responses import WithdrawalState
from zarathustra.sdk.accounts.gasless import CONFIRMATION_SECONDS, authorize_withdrawal, needs_relayer
from zarathustra.sdk.competitions.entrant.preferences import Preferences, PreferencesFile
from zarathustra.sdk.competitions.entrant.relayer_views import HELD, RelayerView, fetch_views
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, list_relayers, sign_in
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning

UPGRADE_WARNING: Final = (
    "Do not upgrade this account to a smart account (EIP-7702) before the competition ends. Its contracts are older "
    "than 0.6.0, so the account's code could then void your entry."
)
KEY_WARNING: Final = (
    "Keep your account's secret key until the prize has arrived. With contracts of 0.4.0, anybody can have a prize "
    "paid to your account instead of your wallet."
)


@dataclass(frozen=True)
class WalletsInForce:
    """The wallets that the chain and the relayers have for an account. There are several during a change."""

    wallets: frozenset[Address] = frozenset()
    is_complete: bool = False  # whether the chain and all relayers have reported theirs

    @property
    def confirmed(self) -> Address | None:
        """The wallet that gets the prize, if that is certain."""
        return next(iter(self.wallets)) if self.is_complete and len(self.wallets) == 1 else None

    def describe(self) -> str:
        listed = " or ".join(map(format_address, sorted(self.wallets)))
        if self.is_complete:
            return f"As of now, a prize for any of your entries goes to {listed or 'your account'}."
        if listed:
            return f"A prize can go to {listed}, or to another wallet of yours at a relayer that did not report it."
        return "The relayers did not report which wallet would get a prize."


@dataclass(frozen=True)
class PrizeWallet:
    """One account's wallet in one competition. Every method is safe to repeat."""

    client: Client
    file: PreferencesFile
    project_id: ProjectId
    notify: Notify

    async def save(self, wallet: Address | None) -> None:
        """Record the wallet that the entrant has named, if any. Raises Invalid if the prize cannot go there."""
        if wallet is None:
            return
        reader = self.client.reader
        project = await reader.market.fetch_stored_project(self.project_id)
        if not project.max_reward or await self._is_settled(wallet):
            return
        await validate_receiver(reader.rpc, reader.deployment, self.project_id, project.token, wallet)
        preferences, current = self.file.load(), await self._fetch_current()
        known = [one for one in (preferences.payee, current) if one and one.sequence]
        is_change = preferences.is_changing_payee or await self._may_replace(wallet, known)

        def set_payee(saved: Preferences) -> Preferences:
            previous = saved.payee or Payee(wallet, 0)  # another command may have saved one meanwhile
            is_changing = is_change or saved.is_changing_payee or previous.address != wallet
            sequence = choose_sequence(max(payee.sequence for payee in (*known, previous)))
            return replace(saved, payee=Payee(wallet, sequence), is_changing_payee=is_changing)

        if is_change or current != preferences.payee:
            self.file.modify(set_payee)

    async def confirm(self, *, may_pay: bool, should_wait: bool = True) -> None:
        """Put a changed or late wallet into effect, or raise. With `may_pay`, the account's own ETH is a fallback."""
        preferences, competition = self.file.load(), await self.client.reader.holdout.fetch_competition(self.project_id)
        if (payee := preferences.payee) is None or not (preferences.is_changing_payee or competition.is_released):
            return
        try:
            if await self._fetch_current() != payee and not await self._is_settled(payee.address):
                await self._put_into_effect(payee, may_pay=may_pay, should_wait=should_wait)
        except ZarathustraError as error:
            kind = Retry if isinstance(error, Retry) else Invalid
            why = f"your entry stands, but its prize may not go to {format_address(payee.address)}: {error.message}"
            failure = kind(error.reason, why, **error.details)
            alternative = f" With a little ETH for gas at {format_address(self.client.address)}, it needs no relayer."
            failure.add_note("Repeat this command until it succeeds." + (alternative if self._has_payees else ""))
            raise failure from error
        self.file.modify(lambda saved: replace(saved, is_changing_payee=False) if saved.payee == payee else saved)

    async def resume(self, *, has_claim: bool) -> None:
        """Go on with an unfinished change, also one that relayers took but never sent. A failure is only a warning."""
        if (payee := (preferences := self.file.load()).payee) is None:
            return
        try:
            current = await self._fetch_current() if has_claim else payee
            is_outdated = current.address != payee.address and 0 < current.sequence < payee.sequence
            if preferences.is_changing_payee or is_outdated:
                await self.confirm(may_pay=not preferences.is_free, should_wait=False)
        except ZarathustraError as error:
            self.notify(build_warning(f"Submit your entry again with `pay_to` (--pay-to), because {error.message}."))

    async def fetch_in_force(self) -> WalletsInForce:
        """Ask the chain and the relayers where a prize would go now. The wallet saved here may have reached neither."""
        reader, account = self.client.reader, self.client.address
        try:
            current = await self._fetch_current()
            statuses, errors = await ask_relayers(
                list_relayers(reader.network), lambda relayer: relayer.fetch_status(self.project_id, account)
            )
        except ZarathustraError:
            return WalletsInForce()
        wallets = {status.payee for status in statuses if status.payee}
        if current.sequence:
            wallets.add(current.address)
        return WalletsInForce(frozenset(wallets), is_complete=not errors)

    @property
    def _has_payees(self) -> bool:
        return not needs_withdrawal(self.client, self.project_id)

    async def _fetch_current(self) -> Payee:
        return await self.client.reader.holdout.fetch_payee(self.project_id, self.client.address)

    async def _is_settled(self, wallet: Address) -> bool:
        """Return whether the competition is over. Raises Invalid if the account's prize went to another address."""
        holdout, account = self.client.reader.holdout, self.client.address
        competition = await holdout.fetch_competition(self.project_id)
        if competition.phase is not Phase.WON:
            return competition.phase.is_over
        winner = (await holdout.fetch_claim(self.project_id, competition.best)).author
        if winner == account and (credited := (await self._fetch_current()).address) != wallet:
            own = "your account; see `account withdraw --to` (`account.withdraw(to=…)` in Python)"
            where = own if credited == account else format_address(credited)
            raise Invalid(Reason.WRONG_PHASE, f"too late to name a wallet: the prize was credited to {where}")
        return True

    async def _may_replace(self, wallet: Address, known: Sequence[Payee]) -> bool:
        """Return whether the account has named another wallet, or may have at a relayer that is down."""
        reader, place = self.client.reader, (self.project_id, self.client.address)
        statuses, errors = await ask_relayers(list_relayers(reader.network), lambda one: one.fetch_status(*place))
        named = {one.address for one in known} | {one.payee for one in statuses if one.payee}
        if errors and not named and not self.file.exists():  # it may have entered from another machine
            with suppress(Retry):  # some nodes serve no logs
                first = (await reader.market.fetch_project(self.project_id)).created_at
                return bool(await EventSearch(reader.rpc, reader.deployment).find_registrations(*place, first))
        return bool(named - {wallet})

    async def _put_into_effect(self, payee: Payee, *, may_pay: bool, should_wait: bool) -> None:
        client = self.client
        informed, errors = await self._tell_relayers(payee)
        if (current := await self._fetch_current()) == payee:
            return
        claims = await client.reader.holdout.fetch_claims(self.project_id)
        has_claim = any(one.author == client.address and one.status is ClaimStatus.STANDING for one in claims)
        takes_payee = self._has_payees and bool(informed)
        needs_chain = has_claim and bool(takes_payee or current.sequence)
        will_hand_over = self.file.load().is_free and not has_claim  # `resume` sends the wallet with the model
        if not errors and not needs_chain and (informed or will_hand_over):
            return
        if self._has_payees and may_pay and not await needs_relayer(client):
            await self._send_from_account(payee)
        elif has_claim and takes_payee:
            await self._wait_for_chain(payee, CONFIRMATION_SECONDS if should_wait else 0)
        else:
            raise choose_error(errors or [Invalid(Reason.RELAYER_DECLINED, "no relayer can set the wallet for you")])

    async def _tell_relayers(self, payee: Payee) -> tuple[list[RelayerView], list[ZarathustraError]]:
        """Return the relayers that have taken a payee, and the errors of those that may still have an earlier one."""
        views, errors = await fetch_views(self.client.reader, self.project_id, self.client.address)
        if errors and await self._can_ignore_others(views):
            errors = []
        informed = []
        for view in views:
            try:
                if view.held or view.status.withdrawal is not WithdrawalState.NONE:
                    await send_payee(self.client, view, payee, self.notify)
                    informed.append(view)
            except ZarathustraError as error:
                errors.append(error)
        return informed, errors if self.file.load().is_changing_payee or not informed else []

    async def _can_ignore_others(self, views: Sequence[RelayerView]) -> bool:
        """Return whether the relayers without a view, such as an outdated one, have no model or wallet of ours."""
        urls, place = {view.url for view in views}, (self.project_id, self.client.address)
        others = [relayer for relayer in list_relayers(self.client.reader.network) if relayer.url not in urls]
        statuses, errors = await ask_relayers(others, lambda relayer: relayer.fetch_status(*place))
        has_wallet = any(status.withdrawal is not WithdrawalState.NONE for status in statuses)
        has_model = any(entry.state in HELD for status in statuses for entry in status.entries)
        return not (errors or has_wallet or has_model)

    async def _send_from_account(self, payee: Payee) -> None:
        self.notify(_announce(payee))
        views, _errors = await fetch_views(self.client.reader, self.project_id, self.client.address)
        try:
            await self.client.holdout.set_payee(self.project_id, self.client.address, payee)
        except Invalid:
            if await self._fetch_current() != payee:  # otherwise a relayer was first
                raise
        for view in views:  # a higher sequence number, from a machine whose clock is ahead, would override the chain
            with suppress(Retry):
                if (other := (await view.refresh()).status.payee) and other != payee.address:
                    why = f"a relayer still names {format_address(other)}"
                    raise Invalid(Reason.RELAYER_DECLINED, why, relayer=view.url)

    async def _wait_for_chain(self, payee: Payee, seconds: float) -> None:
        for _ in range(int(seconds / POLL_SECONDS)):
            await asyncio.sleep(POLL_SECONDS)
            if await self._fetch_current() == payee or await self._is_settled(payee.address):
                return
        raise Retry(Reason.RELAYER_FAILED, "no relayer has put the wallet on chain yet")


def _announce(payee: Payee) -> Notice:
    """Name the wallet that is being sent, because the command that saved it may have been aborted."""
    return Notice(
        "sets wallet", f"{format_address(payee.address)}, your latest choice of wallet", {"pay_to": payee.address}
    )


def needs_withdrawal(client: Client, project_id: ProjectId) -> bool:
    """Return whether a project's market is from 0.4.0, and takes a signed withdrawal instead of a payee."""
    return not client.reader.deployment.get_release(project_id).has_payer_claims


async def send_payee(client: Client, view: RelayerView, payee: Payee, notify: Notify) -> None:
    """Tell one relayer where to send the prize. Raises Invalid(BAD_ARGUMENT) if it has a later, different wallet."""
    if not view.pays(payee.address):
        notify(_announce(payee))
    asks_code = not client.reader.deployment.get_release(view.project_id).tries_ecdsa_first
    if needs_withdrawal(client, view.project_id):
        await authorize_withdrawal(client, view.client, view.project_id, payee.address)
        notify(build_warning(f"{KEY_WARNING} {UPGRADE_WARNING}" if asks_code else KEY_WARNING))
        return
    if asks_code:
        notify(build_warning(UPGRADE_WARNING))
    try:
        await (await sign_in(client, view.client)).set_payee(view.project_id, payee.address, payee.sequence)
    except ZarathustraError:
        # A teammate may have named the same wallet since, or the relayer is still waiting for its transaction.
        if not (await view.refresh()).pays(payee.address):
            raise
