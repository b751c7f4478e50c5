"""Chooses a sealed model's price: the lowest reward for which it may win, and so become public.

Encryption alone would let an owner's evaluator shrink the gain on operators' machines, and buy the model for the
smallest reward. A Python evaluator also decides the dry run, so a default price then has a floor in the project's
terms. Only the contributor can go below it.
"""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token, split_amount
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import compute_min_reward
from zarathustra.core.types import ProjectId, Wei
from zarathustra.sdk.submissions.champion_check import ChampionCheck
from zarathustra.sdk.submissions.contributor import is_unfinished
from zarathustra.sdk.submissions.retrying import Notice, build_warning
from zarathustra.sdk.submissions.tickets import MAX_PRICE, Ticket

OPTION: Final = "`min_reward` (--min-reward)"
FLOOR_PERCENT: Final = 1  # of the maximum reward, for an owner who has chosen a tiny bond

MinReward = str | int | None


class PriceNeededError(Invalid):
    """No default price is safe, so the contributor must state one."""


@dataclass(frozen=True)
class Pricing:
    """The pricing rules for one command. `stated` is the contributor's own price, if the project has a use for it."""

    check: ChampionCheck
    project_id: ProjectId
    project: StoredProject
    token: Token
    stated: Wei | None = None

    async def add_price(self, ticket: Ticket, model: bytes) -> Ticket:
        """Return a new ticket with its offer, after a dry run if the price needs one. Raises PriceNeededError."""
        if ticket.seal is None or self.stated is not None:
            return await self.reprice(ticket)
        if not self._is_fixed:
            # A built-in evaluator cannot cheat, so a forced submission need not wait for a dry run.
            may_score = not self.check.force or await self._can_owner_underpay()
            await self.check.find_reward(ticket, model, may_score=may_score)
        return ticket.with_price(await self._choose_default())

    async def reprice(self, ticket: Ticket) -> Ticket:
        """Return a ticket with the stated price, or with that of the check's dry run in place of an earlier default.

        Raises PriceNeededError.
        """
        if ticket.seal is None:
            return ticket
        if self.stated is not None:
            return replace(ticket, seal=replace(ticket.seal, is_price_stated=True)).with_price(self.stated)
        if ticket.seal.is_price_stated or self.check.reward is None:
            return ticket
        return ticket.with_price(await self._choose_default())

    async def update_price(self, path: Path, ticket: Ticket) -> Ticket:
        """Reprice a saved ticket and report its price, unless its offer is out. Raises PriceNeededError."""
        if ticket.offer is None:
            return ticket
        if not await is_unfinished(self.check.reader, ticket):
            if self.stated not in (None, ticket.offer.price):
                self._warn("The model is offered already, so it keeps its earlier price.")
            return ticket
        priced = await self.reprice(ticket)
        if priced != ticket:
            self.check.tickets.save_price(path, priced)
        self._report_price(priced)
        return priced

    @property
    def _is_fixed(self) -> bool:
        return self.project.reward_rule is RewardRule.FIXED

    @property
    def _floor(self) -> Wei:
        """The lowest default price under a Python evaluator."""
        return Wei(max(self.project.bond, self.project.max_reward * FLOOR_PERCENT // 100))

    async def _can_owner_underpay(self) -> bool:
        return not self._is_fixed and await self.check.fetch_has_python_evaluator(self.project_id)

    async def _choose_default(self) -> Wei:
        reward, earlier_reward, show = self.check.reward, self.check.earlier_reward, self.token.format
        if not await self._can_owner_underpay():
            return _halve(reward or 0)
        if reward is None:
            cause = f"no dry run gives one ({self.check.failure})"
        elif reward < self._floor:
            cause = f"its dry run earns {show(reward)}, and the lowest default price is {show(self._floor)}"
        elif reward < _halve(earlier_reward):
            # An evaluator could score fairly while the contributor looks, and shrink the gain after its owner's win.
            cause = f"it earns {show(reward)} against the new champion, but earned {show(earlier_reward)} before"
        else:
            return max(_halve(reward), self._floor)
        why = (
            f"your model needs a price, because {cause}. Pass {OPTION}, the lowest reward that you accept, such as "
            "'0.2 ETH'. Otherwise the owner's code could buy the model for almost nothing"
        )
        raise PriceNeededError(Reason.BAD_ARGUMENT, why).with_own_remedy()

    def _report_price(self, ticket: Ticket) -> None:
        """Tell the user a ticket's price, and warn if the dry run earns less."""
        if ticket.seal is None or ticket.offer is None or self._is_fixed:
            return
        price, reward = ticket.offer.price, self.check.reward
        if ticket.seal.is_price_stated:
            source = ""
        elif price == self._floor:
            source = ", the lowest default price"
        else:
            source = ", half of the dry run's reward"
        if price:
            text = f"{self.token.format(price)}{source}; a smaller reward is a miss, which keeps your model secret"
        else:
            text = f"none, so any win makes your model public; {OPTION} sets one"
        self.check.notify(Notice("price", text, {"price_wei": str(price)}))
        if reward is not None and reward < price:
            earned = self.token.format(reward)
            self._warn(f"The dry run earns only {earned}, so your model will probably miss its price.")

    def _warn(self, text: str) -> None:
        self.check.notify(build_warning(text))


def _halve(reward: int) -> Wei:
    return Wei(reward // 2)  # a higher price would refuse every honest win after a rival's small gain


async def fetch_pricing(check: ChampionCheck, project_id: ProjectId, min_reward: MinReward = None) -> Pricing:
    """Read a project's terms, and parse the price that the contributor has stated.

    Raises Invalid if that is no amount of the project's currency and, unless forced, if the project cannot honour it.
    """
    project = await check.reader.market.fetch_stored_project(project_id)
    pricing = Pricing(check, project_id, project, await check.reader.tokens.fetch(project.token))
    if min_reward is None:
        return pricing
    return replace(pricing, stated=await _parse_min_reward(pricing, min_reward))


async def _parse_min_reward(pricing: Pricing, min_reward: str | int) -> Wei | None:
    """Return a stated price, or None if the project has no use for it."""
    check, project, token = pricing.check, pricing.project, pricing.token
    price = _parse_amount(min_reward, token)
    if project.reward_rule is RewardRule.FIXED:
        if price > project.max_reward:
            check.notify(build_warning(f"Every win earns {token.format(project.max_reward)}, so {OPTION} is ignored."))
        return None
    has_no_unit = isinstance(min_reward, str) and not split_amount(min_reward)[1]
    if has_no_unit and 0 < price < compute_min_reward(project):  # the user hardly means the smallest unit
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION} needs a unit, as in '{token.format(project.max_reward // 2)}'")
    if not await check.reader.market.fetch_is_sealed(pricing.project_id):
        if price:
            why = f"project {pricing.project_id} has a gate or is on an older market, so it cannot honour {OPTION}"
            check.stop(Reason.BAD_ARGUMENT, f"{why}: a model there is public before it is scored")
        return None
    if price > project.max_reward:
        most = token.format(project.max_reward)
        check.stop(Reason.BAD_ARGUMENT, f"no win earns more than {most}, so the model would miss with this {OPTION}")
    return price


def _parse_amount(amount: object, token: Token) -> Wei:
    if type(amount) is not int and not isinstance(amount, str):
        why = f"{OPTION} is an amount such as '0.2 ETH', or a whole number of wei, not {amount!r}"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    try:
        price = token.parse(str(amount))
    except Invalid as error:
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION}: {error.message}") from error
    if price > MAX_PRICE:
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION} is more than any project can pay")
    return price


def require_no_price(project_id: ProjectId, min_reward: MinReward) -> None:
    """Raise Invalid if a competition's entry is given a price."""
    if min_reward is not None:
        raise Invalid(Reason.BAD_ARGUMENT, f"project {project_id} is a competition, so {OPTION} does not apply")
