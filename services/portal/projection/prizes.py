"""Derives what a competition pays for which score, from its terms, its metric and the baseline's score."""

from dataclasses import replace
from functools import partial

from services.portal import schemas
from services.portal.schemas import Competition, Project
from services.portal.tokens import format_token_amount
from zarathustra.core.project import RewardRule
from zarathustra.starter_kit.prize import Prize


def build_prize(project: Project, competition: Competition) -> Prize | None:
    """Return a competition's prize; None until the portal has read its evaluator, which says how a gain is measured."""
    terms, about, measure = project.terms, project.about, project.measure
    if measure is None:
        return None
    if about and about.preprocessing_cid and project.target_scale is None and measure.unit_power:
        measure = replace(measure, name=f"standardized {measure.name}")
    measured = competition.baseline_test_score
    return Prize(
        total=int(terms.max_reward),
        rate=None if terms.reward_rule == RewardRule.FIXED.name else int(terms.reward_rate),
        min_gain=terms.min_gain,
        measure=measure,
        format_amount=partial(format_token_amount, token=project.token, unit=project.unit),
        guaranteed=int(competition.guaranteed),
        baseline=about.baseline_score if measured is None and about else measured,
        is_measured=measured is not None,
        margin=about.margin if about else None,
    )


def describe_prize(prize: Prize) -> schemas.Prize:
    """Convert a prize to its form in the API."""
    payouts = tuple(schemas.Payout(gain, score, str(amount)) for gain, score, amount in prize.list_payouts())
    return schemas.Prize(prize.describe(), payouts, prize.measure.is_plain_gain, prize.baseline, prize.is_estimate)
