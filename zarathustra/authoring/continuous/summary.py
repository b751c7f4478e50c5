"""The summary that an owner reads after `create_continuous`: how models are scored, and what they earn.

It must fit one screen, so most rows are one line. docs/reference/continuous.md explains them.
"""

from collections.abc import Iterator, Sequence

from zarathustra.authoring.continuous.evaluator import PreparedEvaluator
from zarathustra.authoring.continuous.terms import Offer
from zarathustra.authoring.continuous.trial import TorchTrial, compare_means
from zarathustra.core.findings import Finding, Level, Rule
from zarathustra.core.types import Micro
from zarathustra.formats.cap_texts import summarize_cap
from zarathustra.formats.gain_texts import describe_next_step
from zarathustra.formats.measures import Measure
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.evaluation.lucky_wins import check_noise
from zarathustra.sdk.evaluation.soundness import SOLVES_NOTHING
from zarathustra.sdk.projects.definition import Terms


def describe_scoring(
    spec: ProjectSpec, prepared: PreparedEvaluator, scores: Sequence[Micro], spare_cost: str
) -> dict[str, str]:
    """Describe the baseline, the goal and the limits. `spare_cost` is the price of the spare calls."""
    measure, size = spec.measure, prepared.size
    in_torch, as_operator = compare_means(prepared.trial, measure, scores)
    calls = "1 call" if size.effort.times == 1 else f"{size.effort.times:,} calls"
    notes = {
        "baseline": f"{measure.name} {in_torch:.6g} in torch, and {as_operator:.6g} for operators",
        "goal": describe_goal(measure),
        "limits": f"{calls} to the model in a round, on up to {size.effort.samples:,} samples",
    }
    if prepared.trial.highest_loss < float("inf"):
        notes["limits"] += f"; your LOSS_RANGE caps each value at {prepared.trial.highest_loss:g}"
    if len(prepared.trial.rounds) < len(scores):
        overall = measure.to_value(measure.average(scores))
        notes["baseline"] += f"; {overall:.6g} in {len(scores)} rounds"
    if size.repetition.runs > 1:
        notes["repeats"] = f"a round runs your small test {size.repetition.runs:,} times"
    if prepared.file.settings is None:  # otherwise the evaluator is generated, and its owner cannot change them
        notes |= _describe_settings(spec, prepared, spare_cost)
    samples = size.effort.rounds * prepared.trial.baseline.samples
    notes["failures"] = f"a third of the tests miss a failure in 1 of {samples:,} samples"
    data = f"generate(rng, n), and {len(prepared.sample[0]):,} samples" if prepared.sample else "scores only"
    return {**notes, "training": f"contributors get {data}"}


def describe_terms(terms: Terms, spec: ProjectSpec, baseline: Micro, offer: Offer) -> dict[str, str]:
    """Describe the rewards and the owner's deposit."""
    show, measure = terms.currency.format, spec.measure
    reward = show(terms.max_reward)
    first_step = describe_next_step(measure, baseline, terms, terms.currency)
    if offer.is_sealed:
        entry = {
            "entry": f"{terms.rounds} rounds; a miss or a worse model costs {show(terms.fee)}",
            "models": "encrypted; you can read one only once it has won",
        }
    else:
        entry = {
            "entry": f"{terms.rounds} rounds; a miss costs {show(terms.fee)}, and a worse model {show(terms.bond)}"
        }
    return {
        "reward": f"{reward} for the whole way to the goal; {first_step}",
        "beyond it": "you pay nothing more unless you top up; a market before 0.13.0 takes two rewards",
        "cap": summarize_cap(terms, terms.currency),
        **entry,
        "deposit": f"{show(terms.pool)} for rewards, {show(terms.budget)} for fees; the rest is refunded",
        "open for": offer.duration,
        "licence": spec.metadata.licence,
    }


def check_baseline(trial: TorchTrial, scores: Sequence[Micro], terms: Terms) -> Iterator[Finding]:
    """Warn if the baseline's rounds do not vary at all, or so much that rewards are erratic or luck pays."""
    is_constant = trial.values.min() == trial.values.max() and trial.means.min() == trial.means.max()
    if is_constant and len(set(scores)) == 1:
        yield SOLVES_NOTHING
    for finding in check_noise(scores, terms):
        if finding.rule.level is Level.WARNING:
            yield finding
        else:  # `check` decides on more rounds, and the owner can still edit the terms
            yield Finding(Rule.NOISY_TEST, f"`check` may refuse this project. {finding.message}", finding.remedy)


def _describe_settings(spec: ProjectSpec, prepared: PreparedEvaluator, spare_cost: str) -> dict[str, str]:
    """Describe the settings that an owner may want to add to its evaluator."""
    notes = {}
    if spare_calls := prepared.size.spare_calls:
        notes["spare calls"] = f"{spare_calls:,} of them, which cost {spare_cost}; set CALLS to change that"
    if prepared.trial.is_stepwise and not spec.python_evaluator.handles_non_finite:
        notes["divergence"] = "NaN or infinity is invalid, unless you set HANDLES_NON_FINITE"
    return notes


def describe_goal(measure: Measure) -> str:
    direction = "lower is better" if measure.factor < 0 else "higher is better"
    if measure.pays_for_ratios:
        return f"{measure.format_goal()}; {direction}, and a perfect model has {measure.offset:g}"
    return f"{measure.format_goal()}; {direction}. Equal steps earn alike"
