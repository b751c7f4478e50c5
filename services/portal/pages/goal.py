"""A continuous project's progress towards its goal, and the reward for the next step, as pages show them."""

from dataclasses import dataclass
from typing import NamedTuple

from services.portal.pages.metric import format_significant
from services.portal.schemas import Project
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.project import RewardRule
from zarathustra.formats.gain_texts import (
    Step,
    compute_progress,
    describe_deciding_batches,
    describe_pay,
    find_next_step,
    write_goal_invitation,
)


@dataclass(frozen=True)
class Goal:
    """A project's goal. `percent` is None until the baseline is scored, and `step` while nothing can be won."""

    value: str
    pay: str
    batches: str
    percent: int | None
    step: Step | None
    invitation: str


class _RewardTerms(NamedTuple):
    min_gain: int
    reward_rule: RewardRule
    reward_rate: int
    max_reward: int


def find_goal(project: Project) -> Goal | None:
    """Return None if the project has no goal, or until the portal has read its evaluator."""
    measure, terms, champion = project.measure, project.terms, project.champion_score
    if measure is None or measure.goal is None:
        return None
    rewards = _RewardTerms(terms.min_gain, RewardRule[terms.reward_rule], int(terms.reward_rate), int(terms.max_reward))
    percent, step, invitation = None, None, ""
    if champion is not None and project.baseline_score is not None:
        percent = compute_progress(measure, project.baseline_score, champion)
    if champion is not None and not project.obstacle:
        step = find_next_step(measure, champion, rewards)
        invitation = write_goal_invitation(measure, champion, rewards, _get_token(project))
    return Goal(
        value=format_significant(measure.goal, trim=True, best=measure.offset),
        pay=describe_pay(measure) if rewards.reward_rule is RewardRule.LINEAR else "",
        batches=describe_deciding_batches(terms.rounds),
        percent=percent,
        step=step,
        invitation=invitation,
    )


def _get_token(project: Project) -> Token:
    address = parse_address(project.token)
    if address == ETH.address:
        return ETH
    return Token(address, project.unit.symbol, project.unit.decimals) if project.unit else Token(address)
