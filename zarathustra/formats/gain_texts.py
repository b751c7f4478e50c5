"""Sentences on a continuous project's gains, rewards and misses, in the owner's unit. All clients share them."""

from typing import Final, NamedTuple

from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import NO_WINS, Ledger, RewardTerms, compute_reward, compute_score_to_beat, compute_unpaid
from zarathustra.core.statistics.worst_half import ROUND_COUNTS, get_batching
from zarathustra.formats.measures import ONE, Measure

LINEAR_STEP: Final = ONE // 10  # without a best value, about a tenth of the way from the baseline to the goal
REWARD_DIGITS: Final = 3
COUNTED_GAIN: Final = "counted gain"  # the gain that a reward is computed from
CUMULATIVE_PAY: Final = "the gain over the champion, and earlier progress since the baseline that was still unpaid"


class Step(NamedTuple):
    """An example of an improvement: the new score, and its reward if the test proves the whole gain."""

    score: int
    reward: int
    is_halving: bool


def describe_next_step(
    measure: Measure, score: int, terms: RewardTerms, token: Token = ETH, ledger: Ledger = NO_WINS
) -> str:
    """Say what the next step from a champion's score earns, such as "loss 0.02000 → 0.01000 earns up to 0.1 ETH"."""
    step = find_next_step(measure, score, terms, ledger)
    return f"{measure.format_change(score, step.score)} earns up to {token.format(step.reward)}"


def write_goal_invitation(
    measure: Measure, score: int, terms: RewardTerms, token: Token = ETH, ledger: Ledger = NO_WINS
) -> str:
    """Return the offer of a project with a goal, for its page and its brief."""
    return f"Beat the champion: {describe_next_step(measure, score, terms, token, ledger)}."


def find_next_step(measure: Measure, score: int, terms: RewardTerms, ledger: Ledger = NO_WINS) -> Step:
    """Return the next halving of the distance to the best value, or a fixed step if no best value lies ahead.

    The step is large enough to win, and ends where the maximum reward is reached. Its reward is rounded up to three
    digits.
    """
    if terms.reward_rule is RewardRule.FIXED:
        return Step(score + terms.min_gain, terms.max_reward, is_halving=False)
    halving = None
    if measure.best is not None and score < measure.best:
        halfway = (measure.to_value(score) + measure.to_value(measure.best)) / 2
        halving = measure.to_score(halfway) - score
    full_gain = -(-terms.max_reward // max(terms.reward_rate, 1))
    winning_gain = compute_score_to_beat(terms, ledger, score) - score
    gain = max(winning_gain, min(LINEAR_STEP if halving is None else halving, full_gain))
    reward = compute_reward(terms, gain, unpaid=compute_unpaid(terms, ledger, score + gain))
    return Step(score + gain, min(_round_up(reward), terms.max_reward), is_halving=gain == halving)


def _has_cumulative_pay(measure: Measure, terms: RewardTerms, ledger: Ledger) -> bool:
    """Return whether a project without a gate has the cumulative reward. Only its market states a remainder."""
    return measure.goal is not None and terms.reward_rule is not RewardRule.FIXED and ledger.remainder is not None


def describe_cumulative_pay(measure: Measure, terms: RewardTerms, ledger: Ledger) -> str:
    """State the cumulative reward; empty if the project lacks it."""
    if not _has_cumulative_pay(measure, terms, ledger):
        return ""
    return (
        "Small steps add up: a winner is also compared with the baseline, and gets back the margin for noise if that "
        "progress is still unpaid."
    )


def explain_paid_gain(measure: Measure, *, champion: int, challenger: int, bound: int) -> str:
    """Say why a verdict's bound exceeds the measured gain over the champion; empty if it does not."""
    if measure.goal is None or bound <= max(0, challenger - champion):
        return ""
    return f"The {COUNTED_GAIN} includes {CUMULATIVE_PAY}."


def compute_progress(measure: Measure, baseline: int, champion: int) -> int:
    """Return the percentage of the way from the baseline to the goal, on the scale that the project pays on."""
    if measure.has_reached_goal(champion):
        return 100
    if measure.goal is None or champion <= baseline:
        return 0
    return 100 * (champion - baseline) // (measure.to_score(measure.goal) - baseline)


def describe_pay(measure: Measure) -> str:
    """Say how the rewards of a project with a goal depend on the gain."""
    if not measure.pays_for_ratios:
        return f"Equal gains in {measure.name} earn about the same."
    return f"Every halving of the {name_distance(measure)} earns about the same, and less near the goal."


def name_distance(measure: Measure) -> str:
    """Name the quantity that the project pays for improving, such as "loss" or "distance to accuracy 1"."""
    is_error = measure.offset == 0 and measure.factor < 0  # a negative return also has the best value 0
    is_shifted = measure.pays_for_ratios and not is_error
    return f"distance to {measure.name} {measure.offset:.15g}" if is_shifted else measure.name


def describe_deciding_batches(rounds: int) -> str:
    """Name the part of the test on which a project with a goal measures a model's proven gain."""
    if rounds not in ROUND_COUNTS:  # the contracts accept any number
        return "the test batches on which it compares worst"
    batching = get_batching(rounds)
    return f"the {batching.deciding} of {batching.batches} test batches on which it compares worst"


def format_proven_gain(measure: Measure, bound: int, champion: int) -> str:
    """Format a verdict's `gain_lower_bound`. With a goal, a bound of 0 or less says only that no gain is proven."""
    return "none" if measure.goal is not None and bound <= 0 else measure.format_gain(bound, champion)


def explain_miss(
    measure: Measure | None, *, champion: int, challenger: int, bound: int, min_gain: int | None = None
) -> str:
    """Say why a model of a continuous project got NOT_IMPROVED. `bound` is the verdict's `gain_lower_bound`.

    Only the cap makes a model miss although its bound reaches `min_gain`, so other projects need not pass that.
    """
    change = f" ({measure.format_change(champion, challenger)})" if measure and measure.kind else ""
    if min_gain is not None and bound >= min_gain:
        return (
            f"The model beat the champion{change}, but the project has already paid for that much progress. Its "
            "rewards are capped by the progress since the baseline. Scores vary between tests, so the same model may "
            "win another one, and anybody can copy it once it is revealed. After such a miss, submit it again at once "
            "if a dry run gives it a chance."
        )
    if challenger <= champion:
        return f"The model is no better than the champion{change}."
    if bound > 0:
        proven = f" of {measure.format_gain(bound, champion)}" if measure and measure.kind else ""
        return f"The model is better{change}, but its proven gain{proven} is below the project's minimum."
    if measure is None or measure.goal is None:
        return f"The model is better on average{change}, but the test did not prove that gain."
    return (
        f"The model is better on average{change}, but not on the test batches where it compares worst, which decide. "
        "Either the gain is smaller than the test's noise, or it comes from a few batches, as when a rare failure is "
        "repaired."
    )


def _round_up(amount: int) -> int:
    step: int = 10 ** max(0, len(str(amount)) - REWARD_DIGITS)
    return -(-amount // step) * step
