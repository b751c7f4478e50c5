"""Explains a submission's result in one sentence, and in a diagram of its gain against the win and loss thresholds."""

from dataclasses import dataclass, replace
from math import asinh
from typing import Final

from services.portal.pages.metric import Metric, find_metric
from services.portal.pages.plot import ON_CHAIN, Mark
from services.portal.projection.reads.story import explain_submission
from services.portal.schemas import Claim, Project, Submission, SubmissionStory, Terms
from services.portal.tokens import format_token_amount
from zarathustra.core.project import RewardRule
from zarathustra.formats.gain_texts import explain_paid_gain
from zarathustra.formats.measures import ONE

# The margins at both ends hold the labels beside the limits.
CHARACTER_WIDTH: Final = 8.0  # of a digit in the widest common font
MIN_LABEL_LENGTH: Final = len("Bond lost") + 1


@dataclass(frozen=True)
class VerdictDiagram:
    """The x positions in a submission's result diagram. `middle` is its gain, between the bounds `low` and `high`."""

    width: int
    loses: Mark  # below this gain the bond is lost
    champion: float
    wins: Mark  # from this gain on the model wins
    low: Mark
    middle: float
    high: Mark
    is_bond_at_risk: bool = True  # false for a true claim or an offer, where the zone below `loses` only means no prize


def build_verdict(
    submission: Submission, terms: Terms, *, width: int, claimed: int | None = None, metric: Metric = ON_CHAIN
) -> VerdictDiagram | None:
    """Lay out a diagram of a submission's gain and confidence interval; None if it has no scores.

    The diagram marks the thresholds for winning the reward and for losing the bond. In a competition, a false claim is
    measured against the gain that the entrant `claimed`, and a true one against the minimum gain. The axis is
    logarithmic far from zero, because the interval can be a thousand times further from zero than the thresholds are.
    """
    bound = submission.gain_lower_bound
    if submission.challenger_score is None or submission.champion_score is None or bound is None:
        return None
    has_limit = terms.rewards.reward_rule is RewardRule.CAPPED or submission.price is not None
    if has_limit and submission.outcome == "NOT_IMPROVED" and bound >= terms.min_gain:
        return None  # the cap or the price decided, and the diagram would show a win
    gain = submission.challenger_score - submission.champion_score
    if metric.goal is not None and bound > max(gain, 0):
        return None  # the bound includes earlier progress, so it is no part of this gain
    unit = max(terms.min_gain, terms.worse_tolerance, claimed or 1)
    low, high = bound, 2 * gain - bound
    if metric.goal is not None:  # there is no interval, only the proven part of the gain or of the shortfall
        low, high = (low, gain) if gain >= 0 else (gain, high)
    metric = replace(metric, champion=submission.champion_score)
    is_true_claim = claimed is not None and bound >= claimed
    wins = terms.min_gain if claimed is None or is_true_claim else claimed
    loses = -terms.worse_tolerance if claimed is None else wins
    ends = [asinh(value / unit) for value in (low, high, loses, wins, 0)]
    start, span = min(ends), max(ends) - min(ends)
    left, right = (CHARACTER_WIDTH * max(MIN_LABEL_LENGTH, len(format_signed(one, metric))) for one in (loses, wins))

    def to_x(value: int) -> float:
        share = (asinh(value / unit) - start) / span
        return round(left + (width - left - right) * share, 1)

    def build_mark(value: int) -> Mark:
        return Mark(to_x(value), format_signed(value, metric))

    is_bond_at_risk = not is_true_claim and submission.price is None
    interval = build_mark(low), to_x(gain), build_mark(high)
    return VerdictDiagram(width, build_mark(loses), to_x(0), build_mark(wins), *interval, is_bond_at_risk)


def format_signed(gain: int, metric: Metric = ON_CHAIN) -> str:
    """Format a gain with its sign."""
    return f"{'' if gain < 0 else '+'}{metric.gain(gain)}"


def describe_verdict(story: SubmissionStory, project: Project) -> str:
    """Return a submission's result in one sentence."""
    one, metric = story.submission, find_metric(project)
    if one.is_check:
        return explain_submission(one)
    if one.is_undone:
        return "The entry's win was undone, because a key was not published in time."
    if story.miss:
        return story.miss
    if one.reward_status == "RETURNED":
        return "A dispute overturned the verdict that this entry had won."
    if one.outcome is None:
        return "The entry is not revealed yet." if one.status == "COMMITTED" else "The entry is not scored yet."
    if story.claim is not None and one.outcome != "UNAVAILABLE":
        return _describe_claim_verdict(one, story.claim, project)
    metric = replace(metric, champion=one.champion_score)
    has_goal_or_cap = metric.goal is not None or project.capped_total is not None
    if has_goal_or_cap and one.index and one.outcome == "IMPROVED":
        return _describe_goal_win(one, project, metric, story.reduction)
    return _describe_outcome(one, project, metric)


def _describe_goal_win(one: Submission, project: Project, metric: Metric, reduction: str) -> str:
    champion, challenger = one.champion_score or 0, one.challenger_score or 0
    won = format_token_amount(one.reward, project.token, project.unit) if one.reward else "the reward"
    change = metric.measure.format_change(champion, challenger)
    earlier = explain_paid_gain(
        metric.measure, champion=champion, challenger=challenger, bound=one.gain_lower_bound or 0
    )
    return " ".join(filter(None, (f"The model beat the champion ({change}), and it won {won}.", earlier, reduction)))


def _describe_outcome(one: Submission, project: Project, metric: Metric) -> str:
    cost = "the bond is lost" if one.bond_returned is None else "one fee is lost; the rest of the bond was refunded"
    proven = metric.gain(one.gain_lower_bound)
    match one.outcome:
        case "IMPROVED":
            won = format_token_amount(one.reward, project.token, project.unit) if one.reward else "the reward"
            return f"The model beat the champion's {metric.name} by at least {proven}, and it won {won}."
        case "NOT_IMPROVED":
            return "The baseline, accepted as the first champion."
        case "WORSE" if one.bond_returned == project.terms.bond:
            return "The model was worse than a champion whose win was undone meanwhile, so the whole bond was refunded."
        case "WORSE":
            limit = metric.shortfall(project.terms.worse_tolerance)
            return f"The model's {metric.name} is worse than the champion's by more than {limit}, so {cost}."
        case "INVALID":
            return f"The operators could not score this model, so {cost}."
        case "UNREVEALED":
            return f"The model was not revealed, so {cost}."
        case "UNAVAILABLE":
            return "No operator could download the entry."
        case _:
            return "The submission ended without a score, and the bond was refunded."


def _describe_claim_verdict(submission: Submission, claim: Claim, project: Project) -> str:
    bound, metric = submission.gain_lower_bound, find_metric(project)
    if bound is None:
        return "The verification ended without a score."
    if bound >= claim.gain:
        scores = f"from {metric.value(submission.champion_score)} to {metric.value(submission.challenger_score)}"
        prize = (
            format_token_amount(submission.reward, project.token, project.unit) if submission.reward else "the prize"
        )
        return f"The entry improved the baseline's {metric.name} {scores}, and won {prize}."
    claimed, proven = metric.gain(claim.gain), metric.gain(bound)
    if claimed == proven:  # one millionth decides whether a claim is true
        claimed, proven = (f"{abs(metric.factor) * gain / ONE:,.12g}" for gain in (claim.gain, bound))
    source = "The entrant claimed" if claim.payer is None else "The entry was put forward with"
    opening = f"{source} a gain of at least {claimed} in {metric.name}"
    return f"{opening}, but the test set proves {f'only {proven}' if bound > 0 else 'no gain'}."
