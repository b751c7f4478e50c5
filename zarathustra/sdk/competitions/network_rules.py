"""The terms of a competition that its network decides, and not its owner."""

from dataclasses import replace
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import BUDGET_FEES, Periods, Rules
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.project import MAX_OPEN_BLOCKS, PROJECTS_OF_MARKET
from zarathustra.core.quorum import MIN_QUORUM_BPS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, Wei
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.prize_and_bond import compute_min_bond
from zarathustra.sdk.projects.terms import DAYS_AFTER_DEADLINE, MAX_BLOCK_SECONDS

DAY: Final = 86_400


async def fetch_rules(reader: Reader) -> Rules | None:
    """Return the network's rules for new competitions, or None if its contracts are older than 0.4.0."""
    project_id = _get_newest_market_id(reader)
    if reader.deployment.find_holdout(project_id) is None:
        return None
    return await reader.holdout.fetch_rules(project_id)


async def fetch_periods(reader: Reader) -> Periods:
    """Return the time limits of new competitions. The network's contracts must support a hidden test set."""
    return await reader.holdout.fetch_periods(_get_newest_market_id(reader))


def _get_newest_market_id(reader: Reader) -> ProjectId:
    """Return a project id that selects the newest market."""
    return ProjectId(reader.deployment.newest_market * PROJECTS_OF_MARKET)


def apply_rules(terms: Terms, rules: Rules | None) -> Terms:
    """Return a competition's terms as the contract demands them.

    The quorum and the length of a task are the network's, so that no owner can make a winner's evaluation fail. The
    bond and the budget are raised if they are too low.
    """
    if rules is None:
        return terms
    return replace(
        terms,
        quorum_bps=MIN_QUORUM_BPS,
        attempt_blocks=rules.attempt_blocks,
        max_attempts=rules.max_attempts,
        owner_pays_misses=False,
        bond=max(terms.bond, compute_min_bond(terms.max_reward, terms.fee)),
        budget=Wei(max(terms.budget, BUDGET_FEES * terms.fee)),
    )


async def count_open_blocks(reader: Reader, deadline: int) -> int:
    """Return the lifetime in blocks that keeps a competition's project on chain active until long after its deadline.

    That is a year on a default network, and 45 days on contracts before 0.4.0. The block time is rounded down, since
    closing late is harmless and closing early is not. Raises Invalid(BAD_TERMS) if the deadline has passed or is too
    far away.
    """
    now, rules = (await fetch_head(reader.rpc)).timestamp_s, await fetch_rules(reader)
    if deadline <= now:
        raise Invalid(Reason.BAD_TERMS, f"deadline: {format_date(deadline)} has already passed")
    block_seconds = await _fetch_whole_block_seconds(reader)
    needed, backstop = DAYS_AFTER_DEADLINE * DAY, rules.backstop_time + DAY if rules else 0
    # The contract counts the backstop in blocks of 12 s, so on a faster chain only the 45 days have to fit.
    latest = now + min(MAX_OPEN_BLOCKS * block_seconds - needed, MAX_OPEN_BLOCKS * MAX_BLOCK_SECONDS - backstop)
    if deadline > latest:
        raise Invalid(Reason.BAD_TERMS, f"deadline: the latest one that this chain allows is {format_date(latest)}")
    return min(MAX_OPEN_BLOCKS, (deadline - now + max(needed, backstop)) // block_seconds)


async def estimate_time_of(reader: Reader, block: int) -> int:
    """Estimate a future block's Unix time, erring on the early side."""
    head = await fetch_head(reader.rpc)
    return head.timestamp_s + (block - head.number) * await _fetch_whole_block_seconds(reader)


async def _fetch_whole_block_seconds(reader: Reader) -> int:
    return min(max(1, int(await fetch_block_seconds(reader.rpc))), MAX_BLOCK_SECONDS)
