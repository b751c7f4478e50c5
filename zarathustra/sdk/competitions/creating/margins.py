"""Chooses a competition's margin, the smallest gain that wins, and explains what luck can win without one."""

from collections.abc import Callable, Sequence
from decimal import Context
from math import ceil
from typing import Final

from zarathustra.core.competition import MAX_MARGIN
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.promotion import jackknife_lower_bound, mean_score
from zarathustra.core.types import Micro
from zarathustra.formats.measures import Measure
from zarathustra.formats.metrics import get_metric
from zarathustra.sdk.projects.prize_and_bond import GuaranteedPrize
from zarathustra.starter_kit.prize import ANY_GAIN

MAX_SHARE: Final = 0.01  # of the baseline's loss; a larger margin would stop honest entrants too
MAX_SPREAD: Final = 1.5  # the estimate of luck is less than this many times the median luck
# Two good models err on mostly the same rows, so their difference has about this share of one score's standard error.
PAIRED_ERROR: Final = 0.6
UNPROVEN: Final = (
    "Without a proven gain, luck can decide. Unless somebody does better, a bot can take at least the guaranteed part "
    "of the prize with noisy copies of your module."
)


def choose_margin(luck: Micro, baseline_loss: int, estimate_median: Callable[[], Micro]) -> Micro:
    """Return the gain that a bot rarely reaches, `luck`, if that is a small enough margin.

    Otherwise return the largest margin if it stops a bot at least half of the time, and else ANY_GAIN.
    """
    largest = Micro(min(ceil(MAX_SHARE * baseline_loss) - 1, MAX_MARGIN))
    if luck <= largest:
        return luck
    return largest if luck < MAX_SPREAD * largest and estimate_median() <= largest else ANY_GAIN


def choose_module_margin(baseline_loss: int) -> Micro:
    """Return the smallest proven gain that wins a competition on a module.

    A proof alone is not enough: one noisy copy in a thousand passes it, and would earn the guaranteed part. But such a
    copy passes narrowly.
    """
    return Micro(min(ceil(MAX_SHARE * baseline_loss), MAX_MARGIN))


def estimate_proof_margin(baseline: Sequence[Micro]) -> Micro:
    """Estimate what a proof subtracts from a gain, from the baseline's pseudo-values alone, to two digits."""
    own_margin = mean_score(baseline) - jackknife_lower_bound([Micro(0)] * len(baseline), baseline)
    return Micro(int(Context(prec=2).create_decimal(PAIRED_ERROR * own_margin)))


def describe_entry_rules(measure: Measure, *, margin: Micro, invited_entries: int) -> dict[str, str]:
    """Describe a competition's margin and invitations by topic, if it has them."""
    rules = {}
    if measure.is_plain_gain and margin > ANY_GAIN:
        gain = f"{measure.format_gain(margin)} in {measure.name}"
        rules["margin"] = f"{gain}: a smaller gain can be luck, and wins nothing"
    if invited_entries:
        counted = "one entry counts" if invited_entries == 1 else f"{invited_entries} entries count"
        rules["entrants"] = f"by invitation; {counted} for each join code"
    return rules


def warn_about_bots(luck: Micro, prize: GuaranteedPrize, measure: Measure, token: Token, *, is_by_time: bool) -> str:
    """Say what a bot would take from an open competition whose margin is below `luck`, and what helps."""
    remedies = {
        "hide more rows": not is_by_time,  # the level of the test period stays a single random number
        "use `metric='log-loss'` (--metric log-loss)": get_metric(measure.metric).uses_top_class,
        "limit entries with `invited=True` (--invited)": True,
    }
    margin = "No margin is set, because one this large would stop honest entrants too."
    if prize.min_gain > ANY_GAIN:
        margin = "The margin stops it more often than not, and a larger one would stop honest entrants too."
    return (
        f"On these {measure.test_rows:,} hidden rows, luck can decide. A bot that registers thousands of variations of "
        f"the baseline can gain up to {measure.format_gain(luck)} in {measure.name} by chance. Unless somebody does "
        f"better, it takes up to {prize.compute_reward(luck) / prize.amount:.0%} of your {token.format(prize.amount)}. "
        f"{margin} To reduce the risk, {', or '.join(remedy for remedy, helps in remedies.items() if helps)}."
    )


def warn_about_copies(prize: GuaranteedPrize, token: Token) -> list[str]:
    """Say what luck can still win in a competition by invitation without a margin."""
    if not prize.guaranteed:
        return []
    return [
        "No margin is set, because one that rules out luck would stop honest entrants too. Unless somebody does "
        f"better, an invited entrant can win {token.format(prize.guaranteed)} with a lucky copy of the baseline."
    ]


def warn_about_lost_guarantee(margin: Micro, measure: Measure) -> str:
    """Say why a module's competition guarantees nothing, although its owner has not asked for that."""
    return (
        "No part of the prize is guaranteed. To cover the classes that no hidden row has, the margin is "
        f"{measure.format_gain(margin)} in {measure.name}, and the contracts allow a guarantee only up to "
        f"{measure.format_gain(MAX_MARGIN)}. Add test rows of those classes, so that entrants can rely on a payment."
    )
