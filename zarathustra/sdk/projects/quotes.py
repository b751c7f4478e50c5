"""Estimates the cost of publishing a project or submitting a model, before any transaction is sent."""

from dataclasses import dataclass

from zarathustra.chain.contracts import COIN
from zarathustra.chain.gas_quotes import fetch_max_cost
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.stored import StoredProject
from zarathustra.core import gas_costs, rewards
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.offers import Offer, find_min_pool
from zarathustra.core.project import Project, ProjectParams, RewardRule, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId, Wei
from zarathustra.formats.measures import Measure
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Terms


@dataclass(frozen=True)
class Quote:
    """A cost estimate: the `payment` to the market in `token`, and at most `gas_cost` in ETH.

    `balance` is the account's current ETH balance.
    """

    token: Address
    payment: Wei
    gas_cost: Wei
    balance: Wei

    @property
    def needed(self) -> Wei:
        """The amount of ETH, in wei, that the account needs."""
        return Wei(self.gas_cost + (self.payment if self.token == COIN else 0))


@dataclass(frozen=True)
class EntryQuote(Quote):
    """The cost of submitting a model now, and the reward on offer."""

    offer: Offer


async def quote_submission(reader: Reader, account: Address, project_id: ProjectId) -> EntryQuote:
    """Return what it costs an account to enter a model: the bond, and the gas of commit and reveal."""
    project = await reader.market.fetch_stored_project(project_id)
    quote = await _fetch_quote(reader, account, project.token, project.bond, gas_costs.COMMIT, gas_costs.OPENING)
    return EntryQuote(**vars(quote), offer=await fetch_offer(reader, project_id, project))


async def quote_project(reader: Reader, account: Address, terms: Terms) -> Quote:
    """Return what it costs an account to publish a project: pool and budget, and the gas."""
    uses = [gas_costs.PROJECT, gas_costs.COMPETITION] if terms.deadline else [gas_costs.PROJECT]
    return await _fetch_quote(reader, account, terms.token, Wei(terms.pool + terms.budget), *uses)


def compute_reward(terms: Terms | ProjectParams | StoredProject, gain: Micro, guaranteed: Wei = Wei(0)) -> Wei:
    """Return a winner's reward for the gain that operators certify, before any cap.

    `guaranteed` is the competition's guaranteed part. Only `Terms` hold that themselves.
    """
    return rewards.compute_reward(terms, gain, guaranteed=terms.guaranteed if isinstance(terms, Terms) else guaranteed)


def validate_funds(quote: Quote) -> None:
    """Raise Invalid(NO_REWARD) if the project cannot pay a winner, or LOW_BALANCE if the account holds too little.

    A project that is not open is not checked here, because the contract rejects the commit itself.
    """
    if isinstance(quote, EntryQuote) and quote.offer.is_open and quote.offer.obstacle:
        raise Invalid(Reason.NO_REWARD, quote.offer.obstacle)
    if quote.balance < quote.needed:
        raise Invalid(
            Reason.LOW_BALANCE,
            f"the account holds {format_ether(quote.balance)} and needs {format_ether(quote.needed)}",
        )


async def fetch_offer(reader: Reader, project_id: ProjectId, project: StoredProject) -> Offer:
    """Return the reward and the funds that are available to a model submitted now."""
    reserved, fee = Wei(0), Wei(0)
    if project.head < project.submission_count:
        head = await reader.market.fetch_stored_submission(project_id, project.head)
        if head.status is SubmissionStatus.EVALUATING:
            reserved, fee = project.max_reward, project.fee
    pays_remainder = reader.deployment.get_release(project_id).pays_remainder
    return Offer(
        status=project.status,
        is_over=await reader.tasks.fetch_block_number() >= project.open_until,
        pool=Wei(project.pool_free + reserved) if project.reserved is None else project.remainder,
        budget=Wei(project.budget_free + fee),
        max_reward=project.max_reward,
        fee=project.fee,
        min_pool=find_min_pool(project, pays_remainder=pays_remainder),
    )


async def fetch_best_offer(reader: Reader, project_id: ProjectId, measure: Measure) -> Offer:
    """Return a project's offer for display. In a continuous project, its reward is what a perfect model earns now.

    The champion's score varies with the seed, so this is an estimate, and must not stop anybody from submitting.
    """
    project = await reader.market.fetch_stored_project(project_id)
    headroom = measure.find_headroom(project.champion_score, project.min_gain) if measure.test_rows is None else None
    offer = await fetch_offer(reader, project_id, project)
    unpaid = rewards.compute_unpaid(project, project.ledger, project.champion_score + (headroom or 0))
    return offer.limit_to(
        headroom, min_gain=project.min_gain, rule=project.reward_rule, rate=project.reward_rate, unpaid=unpaid
    )


def estimate_remaining_reward(project: Project, offer: Offer, measure: Measure) -> Wei:
    """Return what all further winners of a continuous project can earn: its pool, or the price of a perfect score."""
    terms = project.params
    if offer.obstacle:
        return Wei(0)
    if terms.reward_rule is RewardRule.FIXED:
        return Wei(offer.winners * terms.max_reward)
    headroom = measure.find_headroom(project.champion_score, terms.min_gain)
    if headroom is None:
        return offer.pool
    ledger, champion = rewards.Ledger.of(project), project.champion_score
    price = terms.reward_rate * headroom
    unpaid = rewards.compute_unpaid(terms, ledger, champion + headroom)
    capped_price = price if unpaid is None else min(price, unpaid)
    affordable = min(offer.pool, capped_price)
    return Wei(max(offer.reward, affordable))  # the cap never rules out the next win


async def _fetch_quote(reader: Reader, account: Address, token: Address, payment: Wei, *uses: GasUse) -> Quote:
    approval = [] if token == COIN else [gas_costs.PAYMENT]
    cost = await fetch_max_cost(reader.rpc, *uses, *approval)
    return Quote(token, payment, cost, await AccountView(reader.rpc, account).fetch_balance())
