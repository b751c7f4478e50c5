"""Chooses a competition's rule against luck or its margin, the smallest gain that wins, and explains it."""

from collections.abc import Sequence
from dataclasses import replace
from decimal import Context
from math import ceil
from typing import Final

import numpy as np

from zarathustra.authoring.competitions.flooding import (
    VARIATIONS,
    Luck,
    compute_rarity,
    compute_text_luck,
    estimate_luck,
)
from zarathustra.core.competition import MAX_MARGIN
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import jackknife_lower_bound, mean_score
from zarathustra.core.types import Micro
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts
from zarathustra.drafting.tensors import GROUP
from zarathustra.files.arrays import decode_arrays
from zarathustra.formats.evaluators.holdout import RESCALE, STEP_TEST, STEP_TEST_BY_GROUP, allows_luck_rule
from zarathustra.formats.measures import ONE, Measure
from zarathustra.formats.metrics import Metric, get_metric
from zarathustra.formats.preprocessing import TextPreprocessing
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import fits_luck_rule
from zarathustra.kinds.text.model import INPUT as TEXT
from zarathustra.starter_kit.prize import FULL_GAIN

MODULE_SHARE: Final = 0.01  # of the baseline's loss; a larger margin beside a proof would stop honest entrants too
MARGINS_PER_FULL_GAIN: Final = 3  # at least, if nothing is guaranteed
COPYING_INVITEES: Final = 5  # are assumed to enter variations of the baseline
# Two good models err on mostly the same rows, so their difference has about this share of one score's standard error.
PAIRED_ERROR: Final = 0.6
MIN_GROUPS: Final = 100  # the step test's statistic is at most the root of their number
INVITE: Final = (
    "Pass `invited=True` (--invited), which lowers the margin because nobody can flood the competition with entries."
)
UNPROVEN: Final = (
    "Without a proven gain, luck can decide. Unless somebody does better, a bot can take at least the guaranteed part "
    "of the prize with noisy copies of your module."
)


def choose_luck_rule(parts: Parts, options: Options) -> str:
    """Return the name of a competition's rule against luck, or "" if only a margin can protect its prize."""
    evaluator, architecture = parts.evaluator, ProjectSpec(architecture=parts.architecture)
    is_plain_prize = options.prize is not None and options.is_plain_gain and architecture.has_open_architecture
    if not is_plain_prize or not allows_luck_rule(evaluator):
        return ""
    if not fits_luck_rule(architecture.architecture, evaluator["metric"], rows=parts.test_set.rows):
        return ""
    if options.time:
        return RESCALE
    if GROUP not in evaluator["data"]["labels"]:
        return STEP_TEST
    groups = np.unique(decode_arrays(parts.test_set.content)[GROUP])
    return STEP_TEST_BY_GROUP if len(groups) >= MIN_GROUPS else ""


def count_variations(invited_entries: int) -> int:
    """Return against how many variations of the baseline the margin must hold."""
    return COPYING_INVITEES * invited_entries or VARIATIONS


def measure_luck(spec: ProjectSpec, parts: Parts, test_set: bytes, options: Options) -> Luck:
    """Estimate what variations of the baseline can gain on the test set. Raises Invalid if it cannot be scored."""
    rarity, text = compute_rarity(count_variations(options.invited_entries)), parts.preprocessing
    if not isinstance(text, TextPreprocessing):
        is_by_time = options.time is not None
        luck = estimate_luck(spec, parts.baseline, test_set, base=parts.base, rarity=rarity, is_by_time=is_by_time)
        return replace(luck, calibration=0) if spec.measure.is_rescaled else luck
    public, hidden = (decode_arrays(file.content)[TEXT] for file in (parts.training, parts.test_set))
    unit = spec.evaluator.goals[0].unit
    drift = compute_text_luck(public, hidden, vocabulary=text.vocabulary, unit=unit, rarity=rarity)
    # Frequencies do not show what scaling gains in context, which was up to 0.008 bits per byte for bigram models.
    return Luck(calibration=max(drift, MAX_MARGIN / ONE), noise=0)


def limit_guarantee(share: float, margin: Micro) -> float:
    """Return the share of a prize that can be guaranteed. The contracts allow none beside a large margin.

    Keeping the guarantee with a smaller margin would hand it to a bot.
    """
    return share if margin <= MAX_MARGIN else 0


def widen_full_gain(share: float, margin: Micro, baseline_loss: int) -> float:
    """Return the share of the baseline's loss whose removal wins the whole prize.

    The estimate of a large margin rests on a few extreme rows, and a bot exceeds it more often. So a narrow win must
    earn little.
    """
    if margin <= MAX_MARGIN:
        return share
    percent = ceil(100 * MARGINS_PER_FULL_GAIN * margin / max(1, baseline_loss))
    return max(share, min(percent, 100) / 100)


def check_margin_by_time(margin: Micro, measure: Measure, baseline_loss: int, options: Options) -> list[Finding]:
    """Object to an open competition on later rows if its margin puts the prize out of most honest entrants' reach."""
    needed = widen_full_gain(FULL_GAIN, margin, baseline_loss)
    if not options.time or options.is_invited or needed <= FULL_GAIN:
        return []
    message = (
        f"On this split by time, a gain below {measure.format_gain(margin)} in {measure.name} can be luck and wins "
        f"nothing, and the whole prize needs a gain of {max(needed, options.full_gain):.0%}. A better model may well "
        "go unpaid."
    )
    return [Finding(Rule.LARGE_MARGIN, message, INVITE)]


def predict_margin(luck: Luck, metric: Metric, *, growth: float) -> Micro:
    """Return the margin for `growth` times as many hidden rows. It falls more slowly if only the top class counts."""
    power = 2 / 3 if metric.uses_top_class or metric.top_k else 1
    return replace(luck, noise=luck.noise / growth**power).margin


def choose_module_margin(baseline_loss: int) -> Micro:
    """Return the smallest proven gain that wins a competition on a module.

    A proof alone is not enough: one noisy copy in a thousand passes it, and would earn the guaranteed part. But such a
    copy passes narrowly.
    """
    return Micro(min(ceil(MODULE_SHARE * baseline_loss), MAX_MARGIN))


def estimate_proof_margin(baseline: Sequence[Micro]) -> Micro:
    """Estimate what a proof subtracts from a gain, from the baseline's pseudo-values alone, to two digits."""
    own_margin = mean_score(baseline) - jackknife_lower_bound([Micro(0)] * len(baseline), baseline)
    return Micro(int(Context(prec=2).create_decimal(PAIRED_ERROR * own_margin)))


def advise_on_margin(luck: Luck, measure: Measure, options: Options) -> str:
    """Say how the host can lower the margin, and why it voids the guarantee if it does."""
    metric, sentences = get_metric(measure.metric), []
    if options.time or metric.is_language_model:
        sentences.append("It covers the drift between the public and the hidden rows, so more rows may not lower it")
    else:
        lower = measure.format_gain(predict_margin(luck, metric, growth=2))
        same_groups = " and groups" if options.group else ""
        sentences.append(f"With twice as many hidden rows{same_groups}, it would be about {lower}")
    if options.time and not measure.is_rescaled:
        sentences.append(
            "To lower it, pass a `model` (--model) that follows the trend, or make the target the change from an "
            "earlier value"
        )
    if metric.uses_top_class:
        sentences.append("`metric='log-loss'` (--metric log-loss) leaves less to luck")
    if options.guaranteed and not limit_guarantee(options.guaranteed, luck.margin):
        largest = measure.format_gain(MAX_MARGIN)
        sentences.append(f"No part of the prize is guaranteed, because the contracts allow that only up to {largest}")
    return ". ".join(sentences)


def warn_about_lost_guarantee(margin: Micro, measure: Measure) -> str:
    """Say why a module's competition guarantees nothing, although its owner has not asked for that."""
    return (
        "No part of the prize is guaranteed. To cover the classes that few or no hidden rows have, the margin is "
        f"{measure.format_gain(margin)} in {measure.name}, and the contracts allow a guarantee only up to "
        f"{measure.format_gain(MAX_MARGIN)}. Add test rows of those classes, so that entrants can rely on a payment."
    )
