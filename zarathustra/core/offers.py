"""Checks whether a project can still pay for a new submission, and how much that submission could win.

When a submission's task opens, the market reserves the maximum reward and one fee. If either is missing, the submission
is dropped, and on contracts 0.1.0 its model is already public by then. Clients therefore check before paying a bond.
The result can change: earlier submissions may win first, and the owner can add funds.
"""

from dataclasses import dataclass, replace

from zarathustra.core.project import ProjectStatus, RewardRule
from zarathustra.core.types import Wei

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

    def limit_to(self, headroom: int | None, *, min_gain: int, rule: RewardRule, rate: int) -> "Offer":
        """Return the offer for a champion that a perfect model beats by `headroom`, which is None if it is unknown."""
        if headroom is None:
            return self
        reward = self.max_reward if rule is RewardRule.FIXED else min(rate * headroom, self.max_reward)
        return replace(self, best_reward=Wei(reward if headroom >= min_gain else 0))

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
        if self.pool < self.max_reward:
            return "the pool cannot pay one more reward"
        if self.budget < self.fee:
            return "the budget cannot pay one more evaluation"
        if self.best_reward == 0:
            return "the champion is so good that no model can be better by as much as the project asks for"
        return ""

    @property
    def reward(self) -> Wei:
        """The maximum reward that a new submission can win."""
        return Wei(0) if self.obstacle else self.best_reward or self.max_reward

    @property
    def winners(self) -> int:
        """The number of further winners that the project can pay, if each wins the maximum reward."""
        return 0 if not self.reward else min(self.pool // self.max_reward, self.budget // self.fee)
