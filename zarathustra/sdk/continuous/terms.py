"""Derives the `terms.toml` of a continuous project from its reward and its duration."""

import time
from dataclasses import dataclass
from decimal import Decimal
from functools import partial
from math import ceil
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.formatting.dates import format_duration
from zarathustra.core.project import MAX_OPEN_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Wei
from zarathustra.drafting.options import Options
from zarathustra.formats.measures import ONE, WORK_PER_SECOND, Measure
from zarathustra.sdk.accounts.amounts import resolve_amount
from zarathustra.sdk.competitions.creating.network_defaults import adapt_options
from zarathustra.sdk.competitions.deadlines import Deadline, parse_deadline
from zarathustra.sdk.network.client import OpenReader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.defaults import count_blocks_for_work
from zarathustra.sdk.projects.fees import compute_fee
from zarathustra.sdk.projects.prize_and_bond import compute_min_bond, derive_prize
from zarathustra.sdk.projects.terms import MAX_REVEAL_BLOCKS

BUDGET_FEES: Final = 20
REVEAL_SECONDS: Final = 2_400
# Shares of the baseline's distance from a perfect score.
MIN_GAIN: Final = 1e-4
WORSE_TOLERANCE: Final = 1e-2
TOLERANCE: Final = 2e-6  # NumPy's float32 functions differ between CPUs in the seventh digit

TERMS: Final = """\
# The project's rewards and rules. See docs/reference/continuous.md.
{token}
# A new champion earns reward_rate for each 0.000001 of its proven gain in the on-chain score.
# The whole way from the baseline's {baseline} to {best} earns max_reward, in one step or in many.
reward_rule = "linear"
reward_rate = "{rate}"
max_reward = "{reward}"
pool = "{pool}"  # submissions stop once this is below max_reward; you get back what is not won
min_gain = {min_gain:.6f}  # in the on-chain score; a proven gain below {shown_min_gain} in {name} earns nothing
worse_tolerance = {worse_tolerance:.6f}  # a model that is provably worse by more than this loses its bond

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
    return Offer(amount, format_duration(market.deadline - now).replace(",", ""), market)


def write_terms(offer: Offer, measure: Measure, baseline: Micro, *, rounds: int, work: int, seconds: float) -> bytes:
    """Return terms that pay the whole reward for a perfect score.

    `work` is the cost estimate for running one model. `seconds` is the measured time, which includes the owner's code.
    """
    market, reward, loss = offer.market, offer.reward, -baseline
    token, show = market.token, partial(market.token.format, grouped=False)
    work = max(work, round(seconds * WORK_PER_SECOND))
    fee = compute_fee(reward, work=work, min_fee=market.min_fee, gas=market.gas)
    min_gain = ceil(MIN_GAIN * loss)
    return TERMS.format(
        token="" if token == ETH else f'\ntoken = "0x{token.address.hex()}"  # {token.symbol}\n',
        name=measure.name,
        baseline=measure.format_score(baseline),
        best=measure.format_score(0),
        rate=show(derive_prize(reward, guaranteed=Decimal(0), full_gain=Decimal(1), baseline_loss=loss).rate),
        reward=show(reward),
        pool=show(2 * reward),
        min_gain=min_gain / ONE,
        shown_min_gain=measure.format_gain(min_gain),
        worse_tolerance=WORSE_TOLERANCE * loss / ONE,
        fee=show(fee),
        bond=show(compute_min_bond(reward, fee)),
        budget=show(BUDGET_FEES * fee),
        rounds=rounds,
        tolerance=int(TOLERANCE * loss) / ONE,
        block_seconds=market.block_seconds,
        attempt_blocks=count_blocks_for_work(work, market.block_seconds),
        reveal_blocks=min(MAX_REVEAL_BLOCKS, ceil(REVEAL_SECONDS / market.block_seconds)),
        duration=offer.duration,
    ).encode()
