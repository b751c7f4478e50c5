"""Recomputes a closed continuous project's outcomes and payments from its scores, without the library's formulas."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from zarathustra.core.events import KeyPublished, RewardPaid, SubmissionCommitted, SubmissionOffered, SubmissionSettled
from zarathustra.core.project import Project
from zarathustra.core.types import Address


def recompute_credits(project: Project, facts: Sequence[Any], *, is_capped: bool, is_sealed: bool) -> Counter[Address]:
    """Check each outcome and reward among a project's events, and return what its owner and contributors are owed."""
    terms, owed, paid = project.params, Counter[Address](), 0
    authors = {fact.index: fact.contributor for fact in facts if isinstance(fact, SubmissionCommitted)}
    rewards = {fact.index: fact.amount for fact in facts if isinstance(fact, RewardPaid)}
    baseline, *verdicts = (fact for fact in facts if isinstance(fact, SubmissionSettled))
    prices = {fact.index: fact.price for fact in facts if isinstance(fact, SubmissionOffered)}
    published = {fact.index for fact in facts if isinstance(fact, KeyPublished)}
    assert published == (rewards.keys() if is_sealed else set())
    owed[project.owner] = terms.pool + terms.budget - terms.fee
    for verdict in verdicts:
        reward = min(terms.reward_rate * verdict.gain_lower_bound, terms.max_reward, terms.pool - paid)
        if is_capped and paid:
            progress = verdict.challenger_score - baseline.challenger_score
            reward = min(reward, terms.reward_rate * progress + terms.max_reward // 10 - paid)
        upper_bound = 2 * (verdict.challenger_score - verdict.champion_score) - verdict.gain_lower_bound
        price = prices[verdict.index] if is_sealed else 0
        if reward >= max(terms.reward_rate * terms.min_gain, price):
            outcome, refund = "IMPROVED", terms.bond
            owed[project.owner] -= reward + terms.fee
        elif verdict.gain_lower_bound < terms.min_gain and upper_bound < -terms.worse_tolerance:
            outcome, refund, reward = "WORSE", terms.bond - terms.fee if is_sealed else 0, 0
        else:
            outcome, refund, reward = "NOT_IMPROVED", terms.bond - terms.fee, 0
        assert (verdict.outcome.name, rewards.get(verdict.index, 0)) == (outcome, reward), verdict
        owed[authors[verdict.index]] += refund + reward
        paid += reward
    return owed
