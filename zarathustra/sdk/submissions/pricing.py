"""Chooses a sealed model's price: the lowest reward for which it may win, and so become public.

Encryption alone would let an owner's evaluator shrink the gain on operators' machines, and buy the model for the
smallest reward. A Python evaluator also decides the dry run, so a default price then has a floor in the project's
terms. Only the contributor can go below it. A default price also ignores the pool's limit, or a small remainder would
buy the model.
"""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.amounts import Token, split_amount
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.returned_offers import compute_paid_limit
from zarathustra.core.rewards import compute_min_reward
from zarathustra.core.types import ProjectId, Wei
from zarathustra.sdk.submissions.champion_check import ChampionCheck
from zarathustra.sdk.submissions.contributor import find_largest_reward, is_unfinished
from zarathustra.sdk.submissions.retrying import Notice, build_warning
from zarathustra.sdk.submissions.tickets import MAX_PRICE, Ticket

OPTION: Final = "`min_reward` (--min-reward)"
STATE_PRICE: Final = (
    f"To submit it as it is, pass {OPTION}, the lowest reward for which it may become public, such as '0.2 ETH'."
)
TOP_UP: Final = "To be paid in full, ask the owner to top the project up first."
FLOOR_PERCENT: Final = 1  # of the maximum reward, for an owner who has chosen a tiny bond

MinReward = str | int | None


@dataclass(frozen=True)
class Pricing:
    """The pricing rules for one command. `stated` is the contributor's own price, if a win's reward can vary."""

    check: ChampionCheck
    project_id: ProjectId
    project: StoredProject
    token: Token
    stated: Wei | None = None

    async def list_findings(self, ticket: Ticket) -> list[Finding]:
        """Return what is wrong with the stated price, or why one is needed. Call this after `check.run`."""
        if self.stated is not None:
            return self._check_stated_price(self.stated, is_sealed=ticket.seal is not None)
        if ticket.seal is None or ticket.seal.is_price_stated or self.is_fixed:
            return []
        if ticket.offer is not None and self.check.worth is None:  # it keeps the price of its earlier dry run
            return []
        return await self._check_default_price()

    async def reprice(self, ticket: Ticket) -> Ticket:
        """Return a ticket with the stated price, or else with the default that the check's dry run gives.

        A ticket keeps its price if that was stated, or if no dry run gives a safe default.
        """
        if ticket.seal is None:
            return ticket
        if self.stated is not None:
            return self._set_terms(replace(ticket, seal=replace(ticket.seal, is_price_stated=True)), self.stated)
        if ticket.offer is not None and self.check.worth is None:
            return ticket
        if ticket.offer is not None and ticket.seal.is_price_stated:
            return self._set_terms(ticket, ticket.offer.price)
        if await self._check_default_price():
            return ticket
        return self._set_terms(ticket, await self._compute_default_price())

    async def _compute_default_price(self) -> Wei:
        half = _halve(self.check.worth or 0)
        return max(half, self._floor) if await self._can_owner_underpay() else half

    async def _check_default_price(self) -> list[Finding]:
        """Return why the check's dry run gives no safe default price, if it gives none."""
        if await self._can_owner_underpay() and (cause := self._explain_missing_default()):
            return [Finding(Rule.PRICE_NEEDED, f"{cause}. So your model needs a price.", STATE_PRICE)]
        if cause := self._explain_short_pool(await self._compute_default_price()):
            return [Finding(Rule.PRICE_NEEDED, f"{cause}. So your model needs a price.", f"{TOP_UP} {STATE_PRICE}")]
        return []

    def _explain_short_pool(self, price: Wei) -> str:
        """Return why the pool's remainder must not buy the model at its default `price`, or "" if it may."""
        largest, worth, show = find_largest_reward(self.project), self.check.worth, self.token.format
        if largest == self.project.max_reward:
            return ""
        left = f"The pool has only {show(largest)} left"
        if not worth:  # its default price would be zero
            return f"{left}, and no dry run shows what your model is worth"
        if price > largest:
            return f"{left}, but your model is worth {show(worth)}, and its default price is {show(price)}"
        return ""

    def _set_terms(self, ticket: Ticket, price: Wei) -> Ticket:
        """Return a ticket with this price, and with the limit at which rivals' wins would push the model below it."""
        check = self.check
        if not check.reader.deployment.get_release(self.project_id).returns_offers:
            return ticket.with_price(price)
        paid = self.project.rewards_paid if check.rewards_paid is None else check.rewards_paid
        return ticket.with_price(price, compute_paid_limit(rewards_paid=paid, price=price, worth=check.worth))

    async def update_price(self, path: Path, ticket: Ticket) -> Ticket:
        """Reprice a saved ticket and report its price, unless its offer is out."""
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
    def is_fixed(self) -> bool:
        """Whether every win earns the same, so that a price has no effect."""
        return self.project.reward_rule is RewardRule.FIXED

    @property
    def _floor(self) -> Wei:
        """The lowest default price under a Python evaluator."""
        return Wei(max(self.project.bond, self.project.max_reward * FLOOR_PERCENT // 100))

    async def _can_owner_underpay(self) -> bool:
        return not self.is_fixed and await self.check.fetch_has_python_evaluator(self.project_id)

    def _check_stated_price(self, price: Wei, *, is_sealed: bool) -> list[Finding]:
        if price and not is_sealed:
            why = f"Project {self.project_id} takes plain models, so it cannot honour {OPTION}."
            return [Finding(Rule.IGNORED_PRICE, why, "Leave it out.")]
        if price > (largest := find_largest_reward(self.project)):
            most = self.token.format(largest)
            why = f"No win earns more than {most}, so the model would miss with this {OPTION}."
            return [Finding(Rule.UNREACHABLE_PRICE, why, "Lower it.")]
        return []

    def _explain_missing_default(self) -> str:
        """Return why a Python evaluator's dry run gives no safe default price, or "" if it gives one."""
        check, show = self.check, self.token.format
        if check.worth is None:
            return f"No dry run shows what your model earns ({check.failure})"
        # An evaluator could score fairly while the contributor looks, and shrink the gain after its owner's win.
        has_halved = check.worth < _halve(check.earlier_worth)
        if check.worth >= self._floor and not has_halved:
            return ""
        earned = show(check.worth) if check.worth else "nothing"
        has_rival = check.new_champion is not None and not check.is_own_champion
        if has_halved or has_rival:
            before = f", but earned {show(check.earlier_worth)} before" if check.earlier_worth else ""
            return f"{self._describe_new_champion()}. This model earns {earned} against the new champion{before}"
        if not check.worth:
            return "Your gain over the champion is too small to earn anything in a dry run"
        return (
            f"Your gain is small: it earns {earned} in a dry run, and the lowest default price is {show(self._floor)}"
        )

    def _describe_new_champion(self) -> str:
        if (index := self.check.new_champion) is None:
            return "The champion has changed since you started"
        whose = "Your own" if self.check.is_own_champion else "A rival's"
        return f"{whose} submission {index} has won since you started"

    def _report_price(self, ticket: Ticket) -> None:
        """Tell the user a ticket's price, and warn if the dry run earns less."""
        if ticket.seal is None or ticket.offer is None or self.is_fixed:
            return
        price, reward = ticket.offer.price, self.check.worth
        if ticket.seal.is_price_stated:
            source = ""
        elif price == self._floor:
            source = ", the lowest default price"
        else:
            source = ", half of its worth in the dry run"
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

    Raises Invalid if that is no amount of the project's currency.
    """
    project = await check.reader.market.fetch_stored_project(project_id)
    pricing = Pricing(check, project_id, project, await check.reader.tokens.fetch(project.token))
    if min_reward is None:
        return pricing
    price = parse_price(min_reward, project, pricing.token)
    if not pricing.is_fixed:
        return replace(pricing, stated=price)
    if price > project.max_reward:
        reward = pricing.token.format(project.max_reward)
        check.notify(build_warning(f"Every win earns {reward}, so {OPTION} is ignored."))
    return pricing


def parse_price(amount: str | int, project: StoredProject, token: Token) -> Wei:
    """Parse a stated price. Raises Invalid(BAD_ARGUMENT), also for a bare number too small to be meant as wei."""
    price = _parse_amount(amount, token)
    has_no_unit = not split_amount(str(amount))[1]
    is_ignored = project.reward_rule is RewardRule.FIXED
    # A program may compute its price as a share of a small reward, so an integer gets more room than a typed number.
    lowest_meant = compute_min_reward(project) // (1 if isinstance(amount, str) else 100)
    if has_no_unit and not is_ignored and 0 < price < lowest_meant:
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION} needs a unit, as in '{token.format(project.max_reward // 2)}'")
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
