"""A continuous project's progress towards its goal, and the reward for the next step, as pages show them."""

from dataclasses import dataclass

from services.portal.pages.metric import format_significant
from services.portal.schemas import Project
from services.portal.tokens import get_token
from zarathustra.core.project import RewardRule
from zarathustra.formats.cap_texts import describe_cap
from zarathustra.formats.gain_texts import (
    Step,
    compute_progress,
    describe_cumulative_pay,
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
    cap: str
    batches: str
    percent: int | None
    step: Step | None
    invitation: str


def find_goal(project: Project) -> Goal | None:
    """Return None if the project has no goal, or until the portal has read its evaluator."""
    measure, terms, champion = project.measure, project.terms, project.champion_score
    if measure is None or measure.goal is None:
        return None
    rewards = terms.rewards
    percent, step, invitation = None, None, ""
    if champion is not None and project.baseline_score is not None:
        percent = compute_progress(measure, project.baseline_score, champion)
    if champion is not None and not project.obstacle:
        step = find_next_step(measure, champion, rewards, project.ledger)
        invitation = write_goal_invitation(measure, champion, rewards, get_token(project), project.ledger)
    cumulative_pay = describe_cumulative_pay(measure, rewards, project.ledger)
    return Goal(
        value=format_significant(measure.goal, trim=True, best=measure.offset),
        pay="" if rewards.reward_rule is RewardRule.FIXED else describe_pay(measure),
        cap=f"{cumulative_pay} {describe_cap(rewards, get_token(project))}".strip(),
        batches=describe_deciding_batches(terms.rounds),
        percent=percent,
        step=step,
        invitation=invitation,
    )
