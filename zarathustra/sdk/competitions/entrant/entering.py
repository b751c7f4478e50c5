"""The contributor's side of a competition on a hidden test set.

    register ─ wait for the test set ─ score locally ─ claim with the bond ─ wait for the turn ─ upload ─ reveal
                   and its check             └─ no gain: done                       └─ a better claim wins: refund

An account that enters for free leaves every transaction to relayers. In place of a claim, it sends them its model
unless they have it already, and compares their claims with its own score.

Every pass starts from the chain and the ticket folder as they are now, and the contract rejects a repeated step. So a
process can be killed at any point and restarted, and several can run at once.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from zarathustra.chain.nodes.answers import Refused
from zarathustra.core.competition import ClaimStatus, Phase, Stage
from zarathustra.core.competition.entrant import count_better_claims, is_worth_claiming
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.legacy.competitions.claimant import Version1Claimant
from zarathustra.sdk.competitions.entrant.claimant import Claimant, ClaimStep
from zarathustra.sdk.competitions.entrant.class_rules import fetch_class_position
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.entrant_warnings import (
    BEFORE_CLAIMS_CLOSE,
    fetch_balance_warning,
    fetch_registration_warning,
    find_claim_without_ticket,
)
from zarathustra.sdk.competitions.entrant.local_models import LocalModels, build_missing_model_error
from zarathustra.sdk.competitions.entrant.positions import Entries, Position, fetch_entries
from zarathustra.sdk.competitions.entrant.registrar import Registrar
from zarathustra.sdk.competitions.entrant.relay import Relay
from zarathustra.sdk.competitions.entrant.relayer_views import has_capable_relayer
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.pacing import SlotTimer
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice, skip_repeats
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

GRACE_BLOCKS: Final = 10  # for the command that has just saved a ticket to register it
WARNING_BLOCKS: Final = 300  # between searches for problems while nothing changes; about an hour
# A waiting entrant outlasts these errors, because its user can fix them meanwhile.
FIXABLE: Final = frozenset({Reason.LOW_BALANCE, Reason.NOT_APPROVED, Reason.BAD_TICKET, Reason.RELAYER_DECLINED})

Tell = Callable[[Position | Retry], None]


def tell_nobody(_news: Position | Retry) -> None:
    """Progress callback that does nothing."""


class Entrant:
    """Takes one account through a competition, from its registered models to the final outcome.

    It claims the prize with the best registered model, and claims again if a better one turns up while claims are open.
    """

    def __init__(
        self,
        client: Client,
        tickets: TicketFolder,
        project_id: ProjectId,
        tell: Tell = tell_nobody,
        *,
        notify: Notify = log_notice,
        max_extensions: int | None = None,
    ) -> None:
        """Load the local records (tickets) of the models that the account has registered in a competition.

        The callback `tell` receives each update of the account's `Position`, and each temporary error that will be
        retried. `notify` receives each warning once, and those errors too if there is no `tell`. `max_extensions`
        limits the evaluations that are prepaid if operators give no verdict. Raises Invalid(BAD_TICKET) if the folder
        has no unfinished entry in the project.
        """
        self._client = client
        self._folder = tickets
        self._project_id = project_id
        self._tell = tell
        self._notify = skip_repeats(notify)
        self._models = LocalModels(client.reader, tickets, project_id)
        self._claimant = Claimant(client, project_id, self._models, self._notify, max_extensions)
        self._version1_claimant = Version1Claimant(client, project_id, self._models, self._notify, max_extensions)
        self._relay = Relay(client, tickets, project_id, self._notify)
        self._registrar = Registrar(client, tickets, project_id, self._notify)
        self._is_reported: bool | None = None  # the score for the final ranking; False if the relayer was down
        self._may_have_claimed = False
        self._warned_at: tuple[Stage, int] | None = None
        self._paths = self._list_tickets()
        self._first_tickets = set(self._paths)
        if not self._paths:
            message = f"this account has no open ticket for project {project_id} in {tickets.path}"
            error = Invalid(Reason.BAD_TICKET, message, project_id=project_id)
            error.add_note("If you entered on another machine, submit the same file here, even after the deadline.")
            raise error

    async def resume(self, *, until_final: bool = False, seconds: float = float("inf")) -> Position:
        """Take the account's next steps in the competition, such as claiming the prize or revealing the model.

        This keeps waiting for further steps while the account's bond is at risk, or to the end if `until_final` is set.
        While it waits, it retries through outages and a lack of funds. After `seconds`, it returns as soon as there is
        nothing to do right away. Once the outcome is final, the local records (tickets) of the entries are archived.

        It never returns while something is due that it cannot do. It raises instead, for example Invalid(BAD_TICKET) if
        the account has a claim whose ticket or model is not on this machine.
        """
        clock = asyncio.get_running_loop().time
        end, is_waiting = clock() + seconds, True  # until the chain has answered, a bond may be at stake
        is_staked = False
        slots = SlotTimer(self._client.reader.rpc)
        while True:
            try:
                entries = await self._fetch_entries()
                is_staked = entries.is_bond_at_risk
                is_waiting = until_final or is_staked
                await self._relay.set_payer_by_balance(entries.competition)
                position = await self._relay.attend(entries, await self._find_position(entries))
                self._tell(position)
                if position.stage is Stage.CLAIMABLE:  # a claim that fails would keep the warnings from being shown
                    await self._warn(entries, position)
                if await self._take_due_step(entries, position):
                    continue
                await self._warn(entries, position)
                await self._relay.require_progress(entries, position)
                await self._report_score(entries)
                is_waiting |= self._relay.expects_claim(position)
            except ZarathustraError as error:
                may_wait = (is_waiting or self._may_have_claimed) and clock() < end
                if not may_wait or not self._report(error, is_staked=is_staked):
                    raise
                await asyncio.sleep(POLL_SECONDS)
            else:
                if self._finish_pass(entries, position, may_wait=is_waiting and clock() < end):
                    return position
                useful_wait = min(await slots.fetch_wait(), end - clock())
                await asyncio.sleep(max(POLL_SECONDS, useful_wait))

    def _report(self, error: ZarathustraError, *, is_staked: bool) -> bool:
        """Report an error that waiting may cure, and return whether it is one."""
        if isinstance(error, Retry) and self._tell is not tell_nobody:
            self._tell(error)
        elif isinstance(error, Retry) or error.reason in FIXABLE or is_staked or self._may_have_claimed:
            self._notify(Notice("retrying", str(error), is_warning=True))
        else:
            return False
        return True

    def _finish_pass(self, entries: Entries, position: Position, *, may_wait: bool) -> bool:
        """Return whether `resume` is done. Raise if it is, but has left something undone."""
        is_stuck = position.ticket is None or position.stage.is_final
        if obstacle := self._find_obstacle(entries):
            if is_stuck or not may_wait:
                raise obstacle
            self._notify(build_warning(f"{capitalize(obstacle.explain())}."))
        elif position.stage.is_final:
            if self._is_reported is not False or entries.competition.phase.is_over:
                for ticket in self._paths if entries.has_joined else entries.registered_at:
                    self._folder.finish(self._paths[ticket])
                self._models.forget_test_set(entries.competition)
            if position.stage is Stage.MISSED and position.reward:
                message = f"claims in project {self._project_id} closed before your entry's gain could be claimed"
                raise Invalid(Reason.WRONG_PHASE, message, project_id=self._project_id)
        return position.stage.is_final or not may_wait

    def _find_obstacle(self, entries: Entries) -> Invalid | None:
        """Return an error if a claim lacks its ticket or model, or a model that could be claimed is missing."""
        needed = [one.ticket for one in entries.claimed if one.ticket and one.is_bond_at_risk]
        if entries.competition.phase is Phase.CLAIMS:
            needed += [one for one in entries.unclaimed if not self._folder.is_archived(one)]
        errors = (build_missing_model_error(one) for one in needed if not self._models.has_model(one))
        return find_claim_without_ticket(self._folder, entries.claimed) or next(errors, None)

    def _list_tickets(self) -> dict[Ticket, Path]:
        found = self._folder.list_open(self._client.reader.deployment, self._client.address).tickets
        return {ticket: path for path, ticket in found if ticket.project_id == self._project_id}

    async def _fetch_entries(self) -> Entries:
        """Read the state of every ticket in the folder, and of registered ones that another process has archived."""
        reader, listed = self._client.reader, self._list_tickets()
        self._paths |= listed
        entries = await fetch_entries(reader, self._project_id, self._client.address, list(self._paths))
        self._may_have_claimed |= any(one.stage is Stage.VERIFYING and not one.is_free for one in entries.claimed)
        entries = await self._check_sponsored_claims(entries.without_replaced(self._relay.preferences.pending))
        if all(entries.registered_at.values()):
            return entries
        head = await reader.tasks.fetch_block_number()
        due = {one for one in listed if one in self._first_tickets or head >= one.drawn_at + GRACE_BLOCKS}
        times = {ticket: time for ticket, time in entries.registered_at.items() if time or ticket in due}
        return replace(entries, registered_at=times)

    async def _check_sponsored_claims(self, entries: Entries) -> Entries:
        """Compare other payers' claims with the true gains, and set the wrong ones aside."""
        competition, misstated = entries.competition, []
        if entries.position.is_bond_at_risk and competition.phase is not Phase.CLAIMS:
            return entries  # scoring must not delay the account's own reveal
        for one in entries.claimed:
            if one.is_free and not one.stage.is_final and await self._is_misstated(one):
                text = f"Claim {one.number}, which another account paid for, does not state your entry's true gain."
                self._notify(build_warning(text))
                misstated.append(one)
        return entries.without_claims(misstated)

    async def _is_misstated(self, position: Position) -> bool:
        """Return whether a claim will fail, or is too low while there is still time for a higher one."""
        competition, ticket, claim = position.competition, position.ticket, position.claim
        with suppress(ZarathustraError):  # a test set that is gone must not stop a reveal
            if ticket and claim and (found := await self._models.find_best(competition, [ticket])):
                gain = found[1].gain_lower_bound
                return claim.gain > gain or (claim.gain < gain and competition.phase is Phase.CLAIMS)
        return False

    async def _find_position(self, entries: Entries) -> Position:
        """Return the position to act on: that of a claim, unless a better model should be claimed first."""
        position, competition, preferences = entries.position, entries.competition, self._relay.preferences
        if not entries.has_prize:
            return await self._find_class_position(entries)
        is_left = competition.is_released and preferences.uses_relayers  # a relayer may have had the model
        if position.stage is Stage.MISSED and (is_left or self._models.has_test_set(competition)):
            with suppress(Invalid):  # the test set is unusable
                return await self._explain_missing_claim(entries)
        if position.ticket is not None:
            position = replace(position, scores=self._models.get_scores(competition, position.ticket))
        if position.stage is Stage.CLAIMABLE and all(map(self._folder.is_archived, entries.unclaimed)):
            return replace(position, stage=Stage.NO_GAIN)  # another process has scored them, and deleted the models
        if competition.phase is not Phase.CLAIMS or (best := await self._judge_best_model(entries)) is None:
            return position
        is_due = best.stage is Stage.CLAIMABLE and not self._is_covered(entries, best)
        return best if is_due or not entries.claimed else position

    def _is_covered(self, entries: Entries, best: Position) -> bool:
        """Return whether the account has a claim that is as good as its `best` unclaimed model.

        A claim whose ticket is elsewhere may never be revealed. Another payer's claim may be moved to another entry, so
        an account that pays its own way does not count on it, unless the market has no moves.
        """
        has_moves = self._client.reader.deployment.get_release(self._project_id).has_payer_claims
        counted = [
            one for one in entries.claimed if not one.is_free or self._relay.preferences.is_free or not has_moves
        ]
        gains = [one.claim.gain for one in counted if one.claim and one.ticket]
        return best.scores is None or any(gain >= best.scores.gain_lower_bound for gain in gains)

    async def _find_class_position(self, entries: Entries) -> Position:
        """Return the position in a competition without a prize. CLAIMABLE means that relayers can rank a model now."""
        competition, preferences = entries.competition, self._relay.preferences
        position = await fetch_class_position(self._client.reader, entries, preferences)
        public = [one for one in entries.registered if not preferences.is_private(one)]
        if position.stage not in (Stage.RANKED, Stage.ENDED) or competition.phase is not Phase.CLAIMS:
            return position
        if (best := await self._models.find_best(competition, public or entries.registered)) is None:
            return position
        return replace(position, stage=Stage.CLAIMABLE if public else position.stage, ticket=best[0], scores=best[1])

    async def _explain_missing_claim(self, entries: Entries) -> Position:
        """Return the final position of an entrant that had the test set while claims were open, but made no claim."""
        claims = [replace(claim, status=ClaimStatus.STANDING) for claim in entries.claims]
        best = await self._judge_best_model(replace(entries, claims=claims))
        if best is None:
            return entries.position
        stages = {Stage.CLAIMABLE: Stage.MISSED, Stage.STANDING_BY: Stage.OUTRANKED}
        if self._relay.preferences.uses_relayers and entries.has_better_claim(best):  # relayers bond only their best
            stages[Stage.CLAIMABLE] = Stage.OUTRANKED
        return replace(best, stage=stages.get(best.stage, best.stage))

    async def _judge_best_model(self, entries: Entries) -> Position | None:
        """Score the unclaimed models, and return the best one's position: CLAIMABLE, STANDING_BY or NO_GAIN."""
        project, competition = entries.project, entries.competition
        misstated = {one.claim.commitment for one in entries.misstated if one.claim}
        tickets = get_commitments(self._client.reader, self._project_id).list_claimable(entries.unclaimed, misstated)
        if (best := await self._models.find_best(competition, tickets)) is None:
            return None
        ticket, scores = await self._prefer_counting(entries, tickets, best)
        position, gain = Position(self._project_id, competition, Stage.NO_GAIN, ticket, scores), scores.gain_lower_bound
        if scores.code is not Code.VALID or gain < project.min_gain:
            return position
        is_worth_it = is_worth_claiming(
            count_better_claims(entries.claims, gain, entries.registered_at[ticket]),
            prize=project.max_reward,
            bond=project.bond,
            are_false_claims_free=not self._client.reader.deployment.get_release(self._project_id).has_guarantees,
        )
        reward = compute_reward(project, gain, competition.details.guaranteed)
        return replace(position, stage=Stage.CLAIMABLE if is_worth_it else Stage.STANDING_BY, reward=reward)

    async def _prefer_counting(
        self, entries: Entries, tickets: list[Ticket], best: tuple[Ticket, Scores]
    ) -> tuple[Ticket, Scores]:
        """Return the best model that relayers would claim with, if one of them could win, and otherwise `best`."""
        if best[0] not in (dropped := await self._relay.fetch_dropped(entries)):
            return best
        other = await self._models.find_best(entries.competition, [one for one in tickets if one not in dropped])
        if other is None or other[1].gain_lower_bound < entries.project.min_gain:
            return best
        if entries.competition.phase is Phase.CLAIMS and other[1].gain_lower_bound < best[1].gain_lower_bound:
            text = f"Your best entry on the test set, {best[0].parameters_cid}, does not count at the relayers."
            self._notify(
                build_warning(
                    f"{text} `submission resume --pay` (`project.resume(free=False)` in Python) claims with it, for "
                    "your own bond and gas."
                )
            )
        return other

    async def _take_due_step(self, entries: Entries, position: Position) -> bool:
        """Take the action for the current stage, such as claiming or revealing. Return whether the entry advanced."""
        if position.ticket is None and position.stage not in (Stage.UNREGISTERED, Stage.REFUNDABLE):
            return False
        if position.stage is Stage.CLAIMABLE and (position.is_free or not position.has_prize):
            return False
        if position.claim and position.is_free and self._relay.preferences.is_free:
            if not await self._relay.must_reveal(position):
                return False
        elif position.stage is Stage.VERIFYING:
            await self._get_claimant(position).support_verification(position)
        steps: dict[Stage, ClaimStep] = {
            Stage.UNREGISTERED: lambda _position: self._register(entries),
            Stage.CLAIMABLE: self._claim,
            **self._get_claimant(position).get_steps(),
        }
        if (step := steps.get(position.stage)) is None:
            return False
        try:
            await step(position)
        except Invalid as error:
            if error.reason is not Reason.REVERTED:
                raise
            await self._recover_from_revert(position, error)
        return True

    def _get_claimant(self, position: Position) -> Claimant:
        return self._claimant if position.competition.has_check else self._version1_claimant

    async def _recover_from_revert(self, position: Position, error: Invalid) -> None:
        """Return if a keeper or another process was faster, or the phase has changed. Otherwise raise Retry."""
        now = await self._find_position(await self._fetch_entries())
        if (now.stage, now.ticket) != (position.stage, position.ticket):
            return
        # The market or its token is paused, it has too few operators, or the RPC node lags.
        await self._get_claimant(position).prolong_if_due()
        if position.stage is Stage.REFUNDABLE:
            text = (
                f"If the token has blocked your account, run `submission refund {self._project_id} --to ADDRESS` "
                "(`project.refund(to=…)` in Python)."
            )
            self._notify(build_warning(text))
        what = "the entry" if position.stage.is_bond_at_risk else "the transaction"
        raise Retry(Reason.REVERTED, f"the market cannot take {what} now", **error.details) from error

    async def _register(self, entries: Entries) -> None:
        for ticket, registered_at in entries.registered_at.items():
            if not registered_at:
                self._notify(Notice("resumes", f"another command's unfinished entry, {ticket.parameters_cid}"))
                await self._registrar.register(ticket)
                await self._registrar.register_copies(ticket)

    async def _claim(self, position: Position) -> None:
        if position.scores is None or position.ticket is None:
            raise ValueError("a claimable model has a ticket and scores")
        await self._get_claimant(position).prepare_claim(position)
        try:
            await self._get_claimant(position).claim(position, position.scores.gain_lower_bound)
        except Retry as error:
            self._may_have_claimed |= not isinstance(error, Refused)  # the claim may have been sent
            raise
        self._may_have_claimed = True

    async def _report_score(self, entries: Entries) -> None:
        """Report the best model's score for the final ranking, once. An outage of the relayer is only a warning."""
        competition, preferences = entries.competition, self._relay.preferences
        tickets = [one for one in entries.registered if not preferences.is_private(one)]
        if self._is_reported is not None or not (competition.is_released and tickets):
            return
        if entries.claimed and not any(self._models.get_scores(competition, one) for one in tickets):
            return  # the claim is in the ranking, and scoring must not delay its reveal
        self._is_reported = True
        try:
            best = await self._models.find_best(competition, tickets)
            if best is not None and best[1].code is Code.VALID:
                await self._relay.report_score(*best)
        except ZarathustraError as error:
            self._is_reported = isinstance(error, Invalid)
            advice = (
                ""
                if self._is_reported
                else " Run `zarathustra submission resume` (`project.resume()` in Python) again later."
            )
            self._notify(build_warning(f"Your score is not in the final ranking: {error.message}.{advice}"))

    async def _warn(self, entries: Entries, position: Position) -> None:
        """Warn about anything that will stop a later step, at each new stage and now and then while waiting."""
        with suppress(ZarathustraError):  # advice must not stop a step, and the next pass tries again
            moment = position.stage, await self._client.reader.tasks.fetch_block_number() // WARNING_BLOCKS
            if moment != self._warned_at:
                for text in await self._find_warnings(entries, position):
                    self._notify(build_warning(text))
                self._warned_at = moment

    async def _find_warnings(self, entries: Entries, position: Position) -> list[str]:
        reader, account = self._client.reader, self._client.address
        funds = (
            ""
            if position.is_free or position.is_held
            else await fetch_balance_warning(reader, account, entries.project, position.stage)
        )
        if (
            funds
            and get_ruleset(entries.competition).allows_relayers
            and not entries.claimed
            and await has_capable_relayer(reader, self._project_id)
        ):
            funds += (
                " `submission resume --free` (`project.resume(free=True)` in Python) asks a relayer to lend you the "
                "bond."
            )
        warnings = [funds, await fetch_registration_warning(reader, self._folder, account, entries)]
        if entries.competition.phase in BEFORE_CLAIMS_CLOSE - {Phase.CLAIMS}:  # later, it is an error
            missing = [one for one in entries.unclaimed if not self._models.has_model(one)]
            warnings += [f"{capitalize(build_missing_model_error(one).explain())}." for one in missing]
        return [text for text in warnings if text]
