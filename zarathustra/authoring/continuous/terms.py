"""Derives the `terms.toml` of a continuous project from its reward and its duration."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from math import ceil
from typing import Final, cast

from zarathustra.authoring.competitions.network_defaults import adapt_options
from zarathustra.authoring.continuous.prices import derive_prices
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.formatting.dates import format_duration
from zarathustra.core.project import MAX_OPEN_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Wei
from zarathustra.drafting.options import Options
from zarathustra.formats.measures import ONE, Measure
from zarathustra.sdk.accounts.amounts import resolve_amount
from zarathustra.sdk.competitions.deadlines import Deadline, parse_deadline
from zarathustra.sdk.network.client import OpenReader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.defaults import count_blocks_for_work
from zarathustra.sdk.projects.fees import compute_fee
from zarathustra.sdk.projects.terms import MAX_REVEAL_BLOCKS

REVEAL_SECONDS: Final = 2_400

TERMS: Final = """\
# The project's rewards and rules. See docs/reference/continuous.md.
{token}
# A new champion earns reward_rate for each 0.000001 of its proven gain in the on-chain score.
# The whole way from the baseline's {baseline} to {best} earns max_reward, in one step or in many.
reward_rule = "capped"  # all rewards together are limited by the champion's progress since the baseline
reward_rate = "{rate}"
max_reward = "{reward}"
# You deposit max_reward once, never pay more, and get back what is not won. Set `pool` to buy progress past the goal.
# A market before contracts 0.13.0 needs a deposit of two rewards, and can pay both.
min_gain = {min_gain:.6f}  # in the on-chain score; a smaller proven gain, worth under {min_reward}, earns nothing
worse_tolerance = {worse_tolerance:.6f}  # a model that is provably worse by more than this is WORSE, not a near miss

fee = "{fee}"  # operators earn this for each evaluation
bond = "{bond}"  # a contributor's deposit; at least two fees
budget = "{budget}"  # pays the fees of the baseline and of the winners; you get back what is left

rounds = {rounds}  # how often the evaluator runs for each model
tolerance = {tolerance:.6f}  # how far two operators' scores may differ
open_blocks = "{duration}"  # how long the project takes submissions, from its publication

# These periods assume a block every {block_seconds:.3g} seconds.
attempt_blocks = {attempt_blocks}  # for one operator to score a submission
reveal_blocks = {reveal_blocks}  # for a contributor to reveal its model
"""


@dataclass(frozen=True)
class Offer:
    """The owner's reward and duration. `market` has the network's token, prices and block time."""

    reward: Wei
    duration: str
    market: Options
    is_sealed: bool = True  # whether the network's newest market seals models

    def compute_cost(self, work: int) -> Wei:
        """Return the fee that covers the operators' gas, and this much work for each model."""
        return compute_fee(self.reward, work=_add_baseline(work), min_fee=self.market.min_fee, gas=self.market.gas)


async def fetch_offer(reward: str, duration: Deadline, network: Network | None, connect: OpenReader) -> Offer:
    """Parse the reward and the duration for a network. Raises Invalid if it cannot accept them."""
    _, amount = await resolve_amount(str(reward), network, connect)
    if not amount:
        raise Invalid(Reason.BAD_TERMS, "the reward must be more than 0")
    now = int(time.time())
    market = await adapt_options(Options(deadline=parse_deadline(duration, now=now), prize=reward), network, connect)
    if (market.deadline - now) / market.block_seconds > MAX_OPEN_BLOCKS:
        days = int(MAX_OPEN_BLOCKS * market.block_seconds / 86_400)
        raise Invalid(Reason.BAD_TERMS, f"a project can stay open for at most {days} days on this network")
    is_sealed = network is None or network.deployment.get_newest_release().seals_models
    return Offer(amount, format_duration(market.deadline - now).replace(",", ""), market, is_sealed)


def write_terms(offer: Offer, measure: Measure, scores: Sequence[Micro], *, rounds: int, work: int) -> bytes:
    """Return terms that pay the whole reward for reaching the goal.

    `scores` are those of the baseline's trial rounds, and `work` is the cost estimate for scoring one model.
    """
    market, reward, baseline = offer.market, offer.reward, measure.average(scores)
    token, show = market.token, partial(market.token.format, grouped=False)
    end = measure.to_score(cast(float, measure.goal))  # a new project always has one
    prices = derive_prices(reward, offer.compute_cost(work), end - baseline, scores, rounds)
    return TERMS.format(
        token="" if token == ETH else f'\ntoken = "0x{token.address.hex()}"  # {token.symbol}\n',
        baseline=measure.format_score(baseline),
        best=measure.format_score(end),
        rate=show(prices.rate),
        reward=show(reward),
        min_gain=prices.min_gain / ONE,
        min_reward=show(prices.rate * prices.min_gain),
        worse_tolerance=prices.worse_tolerance / ONE,
        fee=show(prices.fee),
        bond=show(prices.bond),
        budget=show(prices.budget),
        rounds=rounds,
        tolerance=prices.tolerance / ONE,
        block_seconds=market.block_seconds,
        attempt_blocks=count_blocks_for_work(_add_baseline(work), market.block_seconds),
        reveal_blocks=min(MAX_REVEAL_BLOCKS, ceil(REVEAL_SECONDS / market.block_seconds)),
        duration=offer.duration,
    ).encode()


def _add_baseline(work: int) -> int:
    """Scale one model's work for rates that assume two models, because a win scores the baseline as a third."""
    return work * 3 // 2
