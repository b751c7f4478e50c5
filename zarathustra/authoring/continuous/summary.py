"""The summary that an owner reads after `create_continuous`: how models are scored, and what they earn."""

from collections.abc import Sequence

from zarathustra.authoring.continuous.evaluator import PreparedEvaluator
from zarathustra.authoring.continuous.terms import Offer
from zarathustra.authoring.continuous.trial import TorchTrial, compare_means
from zarathustra.core.errors import Invalid
from zarathustra.core.statistics.worst_half import compute_standard_error
from zarathustra.core.types import Micro
from zarathustra.formats.cap_texts import check_test_noise, describe_cap
from zarathustra.formats.gain_texts import describe_next_step
from zarathustra.formats.measures import Measure
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.evaluation.cliffs import describe_visibility
from zarathustra.sdk.evaluation.lucky_wins import check_luck
from zarathustra.sdk.evaluation.soundness import SOLVES_NOTHING
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.publishing.network_support import SEALED_MODELS


def describe_scoring(
    spec: ProjectSpec, prepared: PreparedEvaluator, scores: Sequence[Micro], spare_cost: str
) -> dict[str, str]:
    """Describe the baseline, the goal and the limits. `spare_cost` is the price of the spare calls."""
    measure, size = spec.measure, prepared.size
    in_torch, as_operator = compare_means(prepared.trial, measure, scores)
    calls = "once" if size.effort.times == 1 else f"{size.effort.times:,} times"
    clip = _describe_clip(prepared.trial)
    notes = {
        "baseline": f"{measure.name} {in_torch:.6g} in torch, and {as_operator:.6g} as operators compute it",
        "goal": _describe_goal(measure),
        "limits": f"a test round may call the model {calls}, on up to {size.effort.samples:,} samples; {clip}",
    }
    if (compared := len(prepared.trial.rounds)) < len(scores):
        overall = measure.to_value(measure.average(scores))
        notes["baseline"] += f", in {compared} rounds; operators find {overall:.6g} in {len(scores)}"
    if size.repetition.runs > 1:
        notes["repeats"] = f"a round runs your small test {size.repetition.runs:,} times, so that rare failures show"
    if prepared.file.settings is None:  # otherwise the evaluator is generated, and its owner cannot change them
        notes |= _describe_settings(spec, prepared, spare_cost)
    data = f"generate(rng, n), and {len(prepared.sample[0]):,} published samples" if prepared.sample else "scores only"
    notes["failures"] = describe_visibility(size.effort.rounds * prepared.trial.baseline.samples)
    return {**notes, "training": f"contributors get {data}"}


def describe_terms(terms: Terms, spec: ProjectSpec, baseline: Micro, offer: Offer) -> dict[str, str]:
    """Describe the rewards and the owner's deposit."""
    show, measure = terms.currency.format, spec.measure
    reward = show(terms.max_reward)
    first_step = describe_next_step(measure, baseline, terms, terms.currency)
    if offer.is_sealed:
        entry = {
            "entry": f"{terms.rounds} rounds; a miss or a worse model costs {show(terms.fee)}",
            "models": SEALED_MODELS,
        }
    else:
        entry = {
            "entry": f"{terms.rounds} rounds; a miss costs {show(terms.fee)}, and a worse model {show(terms.bond)}"
        }
    return {
        "reward": f"{reward} for the whole way to the goal; {first_step}",
        "beyond it": f"gains past the goal are paid too: up to {reward} for a win, and {show(terms.pool)} in all",
        "cap": describe_cap(terms, terms.currency),
        **entry,
        "deposit": f"{show(terms.pool)} for rewards and {show(terms.budget)} for fees; you get back what is left",
        "open for": offer.duration,
        "licence": spec.metadata.licence,
    }


def check_noise(trial: TorchTrial, scores: Sequence[Micro], terms: Terms) -> list[str]:
    """Warn if the baseline's rounds do not vary at all, or so much that rewards are erratic or luck pays."""
    is_constant = trial.values.min() == trial.values.max() and trial.means.min() == trial.means.max()
    warnings = [SOLVES_NOTHING] if is_constant and len(set(scores)) == 1 else []
    warnings += check_test_noise(terms, compute_standard_error(scores, terms.rounds))
    try:
        return warnings + check_luck(scores, terms)
    except Invalid as refusal:
        return [*warnings, f"`check` may refuse this project, because {refusal.message}."]


def _describe_settings(spec: ProjectSpec, prepared: PreparedEvaluator, spare_cost: str) -> dict[str, str]:
    """Describe the settings that an owner may want to add to its evaluator."""
    notes, size = {}, prepared.size
    if size.spare_calls:
        needed = size.effort.times - size.spare_calls
        notes["spare calls"] = (
            f"your test uses {needed:,} of those calls. The rest allow for longer episodes with a better model, and "
            f"add {spare_cost} to the fee. To change the limit, set CALLS in your evaluator."
        )
    if prepared.trial.is_stepwise and not spec.python_evaluator.handles_non_finite:
        notes["divergence"] = "one NaN or infinite output makes a model invalid, unless you set HANDLES_NON_FINITE"
    return notes


def _describe_goal(measure: Measure) -> str:
    direction = "lower is better" if measure.factor < 0 else "higher is better"
    if measure.pays_for_ratios:
        return f"{measure.format_goal()}; {direction}, and a perfect model has {measure.offset:g}"
    return (
        f"{measure.format_goal()}; {direction}. Equal steps earn about the same; to pay for every halving of the "
        "error instead, pass `best` (--best)"
    )


def _describe_clip(trial: TorchTrial) -> str:
    if trial.highest_loss < float("inf"):
        return f"your LOSS_RANGE caps each value at {trial.highest_loss:g}"
    return "no value is clipped"
