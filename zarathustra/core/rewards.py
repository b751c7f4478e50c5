"""The reward for a verdict. This mirrors `Rewards.sol`, and is the only copy of its formula in Python.

A test compares a model only with the champion, and can miss a rare failure. A contributor could therefore hide one in
each of many small wins, and then sell their repair. The rule CAPPED stops that: after any win except the first, all
rewards total at most the price of the winner's progress since the baseline, plus an allowance for the test's noise.
"""

from dataclasses import dataclass, replace
from typing import Final, Protocol

from zarathustra.core.project import RewardRule
from zarathustra.core.types import Wei

ALLOWANCE_PERCENT: Final = 10  # of the maximum reward


class RewardTerms(Protocol):
    """The terms that turn a gain into a reward, as in `Terms`, `ProjectParams` and `StoredProject`."""

    @property
    def reward_rule(self) -> RewardRule: ...
    @property
    def reward_rate(self) -> int: ...
    @property
    def max_reward(self) -> int: ...
    @property
    def min_gain(self) -> int: ...


class Scored(Protocol):
    """The scores of a verdict, as in `Evaluation`, `Scores`, `Submission` and `SubmissionSettled`."""

    @property
    def challenger_score(self) -> int: ...
    @property
    def gain_lower_bound(self) -> int: ...


class Funded(Protocol):
    """The rewards that a project has paid and has left, as in `Project` and `StoredProject`."""

    @property
    def baseline_score(self) -> int: ...
    @property
    def rewards_paid(self) -> int: ...
    @property
    def reserved(self) -> int | None: ...
    @property
    def remainder(self) -> int: ...


@dataclass(frozen=True)
class RewardSchedule:
    """`RewardTerms` without the rest of a project."""

    reward_rule: RewardRule
    reward_rate: int
    max_reward: int
    min_gain: int = 1


@dataclass(frozen=True)
class Ledger:
    """The state that the cap depends on: the baseline's on-chain score, and all rewards so far, withheld ones too.

    `remainder` is what the pool has left. It is None before contracts 0.13.0, which score a model only while the pool
    holds the maximum reward.
    """

    baseline_score: int = 0
    rewards_paid: int = 0
    remainder: int | None = None

    @classmethod
    def of(cls, project: Funded) -> "Ledger":
        remainder = None if project.reserved is None else project.remainder
        return cls(project.baseline_score, project.rewards_paid, remainder)


NO_WINS: Final = Ledger()


def compute_payout(terms: RewardTerms, ledger: Ledger, scores: Scored, *, price: int = 0) -> Wei:
    """Return the reward for a verdict in a continuous project, or 0 if the model misses.

    `ledger` is the state before the verdict. `price` is that of the model's offer; a FIXED reward ignores it.
    """
    unpaid = compute_unpaid(terms, ledger, scores.challenger_score)
    reward = compute_reward(terms, scores.gain_lower_bound, unpaid=unpaid)
    if terms.reward_rule is RewardRule.CAPPED and ledger.remainder is not None:
        reward = Wei(min(reward, ledger.remainder))  # also without a cap, if all wins were undone during the task
    is_too_cheap = reward < price and terms.reward_rule is not RewardRule.FIXED
    return Wei(0) if is_too_cheap else reward


def compute_worth(terms: RewardTerms, ledger: Ledger, scores: Scored) -> Wei:
    """Return the reward for a verdict if the pool held enough. A default price follows from this."""
    return compute_payout(terms, replace(ledger, remainder=None), scores)


def compute_reward(terms: RewardTerms, gain: int, *, guaranteed: int = 0, unpaid: int | None = None) -> Wei:
    """Return the reward for a proven gain, or 0 if the model does not win.

    `guaranteed` is a competition's guaranteed part, and `unpaid` is the result of `compute_unpaid`.
    """
    if gain < terms.min_gain:
        return Wei(0)
    if terms.reward_rule is RewardRule.FIXED:
        return Wei(terms.max_reward)
    reward = min(guaranteed + terms.reward_rate * gain, terms.max_reward)
    if unpaid is None:
        return Wei(reward)
    return Wei(0 if is_paid_for(terms, unpaid) else min(reward, unpaid))


def compute_min_reward(terms: RewardTerms) -> Wei:
    """Return the reward of the smallest win."""
    return compute_reward(terms, terms.min_gain)


def compute_unpaid(terms: RewardTerms, ledger: Ledger, score: int) -> Wei | None:
    """Return the most that the cap and the pool let a model with this score earn, or None if no cap applies."""
    if not _is_capped(terms, ledger):
        return None
    price = terms.reward_rate * (score - ledger.baseline_score)
    unpaid = max(0, price + compute_allowance(terms) - ledger.rewards_paid)
    return Wei(unpaid if ledger.remainder is None else min(unpaid, ledger.remainder))


def is_limited_by_pool(terms: RewardTerms, ledger: Ledger, score: int) -> bool:
    """Return whether the pool has less left than a model with this score could otherwise earn."""
    unpaid = compute_unpaid(terms, ledger, score)
    return unpaid is not None and unpaid == ledger.remainder and unpaid < terms.max_reward


def compute_score_to_beat(terms: RewardTerms, ledger: Ledger, champion: int) -> int:
    """Return the lowest score that has the minimum gain over the champion's, and that the cap lets win."""
    if not _is_capped(terms, ledger):
        return champion + terms.min_gain
    needed_price = ledger.rewards_paid + compute_min_reward(terms) - compute_allowance(terms)
    needed_progress = -(-needed_price // terms.reward_rate)
    return max(champion + terms.min_gain, ledger.baseline_score + needed_progress)


def compute_allowance(terms: RewardTerms) -> Wei:
    """Return how far the rewards may exceed the measured progress, since each score comes from another seed."""
    return Wei(terms.max_reward * ALLOWANCE_PERCENT // 100)


def is_paid_for(terms: RewardTerms, unpaid: int | None) -> bool:
    """Return whether the cap leaves less than the smallest reward, which turns a proven gain into NOT_IMPROVED."""
    return unpaid is not None and unpaid < compute_min_reward(terms)


def _is_capped(terms: RewardTerms, ledger: Ledger) -> bool:
    # A win against the baseline needs no cap, because both models run on the same data. Every win pays something, so
    # the baseline is the champion exactly while nothing is paid.
    return terms.reward_rule is RewardRule.CAPPED and ledger.rewards_paid > 0
