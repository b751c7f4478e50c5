"""Checks whether a project can still pay for a new submission, and how much that submission could win.

When a submission's task opens, the market reserves one fee and the maximum reward, or what a capped project has left.
If either is missing, the submission is dropped, and on contracts 0.1.0 its model is already public by then. Clients
therefore check before paying a bond. The result can change: earlier submissions may win first, and the owner can add
funds.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace

from zarathustra.core.formatting.amounts import Token
from zarathustra.core.project import ProjectStatus, RewardRule
from zarathustra.core.rewards import RewardSchedule, RewardTerms, compute_min_reward, compute_reward
from zarathustra.core.types import Wei

TOP_UP_FEES = 20
MAX_PREDECESSORS = 5  # whose notes a successor shows; an owner can chain any number of projects

# Why a project does not accept submissions, by status.
REFUSALS = {
    ProjectStatus.NONE: "there is no such project",
    ProjectStatus.BASELINE: "the operators have not scored the baseline yet",
    ProjectStatus.CLOSED: "the project is closed",
    ProjectStatus.SUSPENDED: "the project is suspended: its evaluator or its champion cannot be trusted",
    ProjectStatus.CANCELLED: "the project was cancelled",
}


@dataclass(frozen=True)
class Offer:
    """A project's status, funds, maximum reward and fee, which determine what a new submission can win.

    `pool` (for rewards) and `budget` (for fees) include the funds reserved for a running evaluation, because most
    submissions do not win. `is_over` means that the submission deadline has passed.
    """

    status: ProjectStatus
    is_over: bool
    pool: Wei
    budget: Wei
    max_reward: Wei
    fee: Wei
    best_reward: Wei | None = None  # what a perfect model earns, if that is known
    min_reward: Wei | None = None  # what the smallest win earns, if that is less than the maximum
    min_pool: Wei | None = None  # the result of `find_min_pool`

    def limit_to(
        self, headroom: int | None, *, min_gain: int, rule: RewardRule, rate: int, unpaid: int | None = None
    ) -> "Offer":
        """Return the offer for a champion that a perfect model beats by `headroom`, which is None if it is unknown.

        `unpaid` is the most that the cap lets a perfect model earn.
        """
        terms = RewardSchedule(rule, rate, self.max_reward, min_gain)
        min_reward = compute_min_reward(terms)
        offer = self if rule is RewardRule.FIXED else replace(self, min_reward=min_reward)
        if headroom is None:
            return offer
        if unpaid is not None:  # the perfect score may be only assumed, so the cap must not rule out every win
            unpaid = max(unpaid, min_reward)
        return replace(offer, best_reward=compute_reward(terms, headroom, unpaid=unpaid))

    @property
    def _needed_pool(self) -> Wei:
        return self.max_reward if self.min_pool is None else self.min_pool

    @property
    def _is_pool_short(self) -> bool:
        return self.pool < self._needed_pool

    @property
    def is_open(self) -> bool:
        """Whether the project's contract accepts new submissions."""
        return self.status is ProjectStatus.OPEN and not self.is_over

    @property
    def obstacle(self) -> str:
        """The reason why a new submission cannot win anything, or an empty string if it can."""
        if self.status in REFUSALS:
            return REFUSALS[self.status]
        if self.is_over:
            return "the project's submission period is over"
        if self._is_pool_short:
            return "the pool cannot pay one more reward"
        if self.budget < self.fee:
            return "the budget cannot pay one more evaluation"
        if self.best_reward == 0:
            return "the champion is so good that no model can be better by as much as the project asks for"
        return ""

    @property
    def reward(self) -> Wei:
        """The maximum reward that a new submission can win."""
        return Wei(0) if self.obstacle else min(self.best_reward or self.max_reward, self.pool)

    @property
    def winners(self) -> int:
        """The number of further winners that the project can pay, if each wins the minimum reward."""
        if not self.reward:
            return 0
        spare = self.pool - self._needed_pool  # a task needs that much to open, but pays only what it earns
        return min(1 + spare // (self.min_reward or self.max_reward), self.budget // self.fee)

    @property
    def winners_at_max_reward(self) -> int:
        """The number of further winners that the project can pay, even if each wins as much as it can."""
        if not self.reward:
            return 0
        return min(1 + (self.pool - self._needed_pool) // self.max_reward, self.budget // self.fee)

    @property
    def lacks_funds(self) -> bool:
        """Whether the project has stopped for a lack of funds, so that a top-up would continue it."""
        return self.is_open and (self._is_pool_short or self.budget < self.fee)

    @property
    def state(self) -> str:
        """The status to display. The contract's own stays OPEN when the time or the funds run out."""
        if self.status is ProjectStatus.OPEN and self.is_over:
            return "ENDED"
        return "OUT_OF_FUNDS" if self.lacks_funds else self.status.name

    def build_top_up_command(self, project_id: int, token: Token) -> str:
        """Return the command that continues a project without funds, with enough for further wins."""
        command = f"zarathustra project top-up {project_id}"
        if self._is_pool_short:
            rewards = 2 if self.min_pool is None else 1
            command += f' --pool "{token.format(rewards * self.max_reward - self.pool, grouped=False)}"'
        if self.budget < self.fee:
            command += f' --budget "{token.format(TOP_UP_FEES * self.fee, grouped=False)}"'
        return command


def find_min_pool(terms: RewardTerms, *, pays_remainder: bool) -> Wei | None:
    """Return the smallest pool that still buys an offer, or None if the project needs the maximum reward for that."""
    return compute_min_reward(terms) if pays_remainder and terms.reward_rule is RewardRule.CAPPED else None


def describe_wins_left(fewest: int, most: int) -> str:
    """Say how many more wins a project can pay. `fewest` assumes the maximum reward for each."""
    wins = "1 more win" if fewest == 1 else f"{fewest:,} more wins"
    return wins if fewest == most else f"{wins} at the maximum reward, or up to {most:,} small ones"


def select_newest_successor(project_id: int, predecessors: Mapping[int, int | None]) -> int:
    """Return the newest project that continues this one, directly or not, or else this one.

    `predecessors` maps the same owner's projects to the ones that they name. Anybody else could name it to advertise.
    """
    family = {project_id}
    for later in sorted(predecessors):
        if later > project_id and predecessors[later] in family:
            family.add(later)
    return max(family)


def build_successor_command(
    project_id: int, *, goal: float | None = None, reward: str = "", is_environment: bool = False
) -> str:
    """Return the command that starts a new continuous project from this one's champion."""
    value = "VALUE" if goal is None else goal
    amount = f'"{reward}"' if reward else "AMOUNT"
    files = "--module MODEL --env ENV" if is_environment else "--module FILE:CLASS --evaluator FILE"
    return f"zarathustra project init FOLDER --after {project_id} {files} --goal {value} --reward {amount}"
