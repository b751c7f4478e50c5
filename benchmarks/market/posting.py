"""Computes what an operator earns by holding a certificate back until its own turn to post.

Operators have equal stakes, all of them sign, and a task is equally likely to finish at any block. Everybody can delay
its vote for as long as aggregators collect votes. The performer can delay its proposal for a whole attempt, and so can
a voter whom the quorum needs.
"""

from collections.abc import Iterator
from itertools import product
from typing import Final

from benchmarks.market.project import COST
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.core.aggregation.rules import Rules
from zarathustra.sdk.projects.defaults import MIN_ATTEMPT_BLOCKS

POSTER_SHARE: Final = 0.25  # as in `Rewards.sol`
CERTIFICATE_GAS: Final = 350_000
GWEI: Final = 10**9


def iter_rows() -> Iterator[tuple[object, ...]]:
    """The rise in one operator's income, net of certificates' gas, if it alone delays tasks until its turn to post."""
    yield "operators", "gwei", "late vote", "and proposal", "needed vote"
    for operators, gwei in product((3, 10, 100), (1, 0.1)):
        gas = CERTIFICATE_GAS * gwei * GWEI / COST
        margin, honest_income = POSTER_SHARE - gas, (1 - gas) / operators
        short, long = (compute_extra_posts(operators, delay) for delay in (Rules.collect_blocks, MIN_ATTEMPT_BLOCKS))
        with_proposals = short + (long - short) / operators
        yield operators, gwei, *(f"{posts * margin / honest_income:.0%}" for posts in (short, with_proposals, long))


def compute_extra_posts(operators: int, delay_blocks: int) -> float:
    """Return the share of all tasks that finish in others' turns, at most `delay_blocks` before the operator's own."""
    turn = DeploymentParameters.turn_blocks
    return min(delay_blocks, (operators - 1) * turn) / (operators * turn)
