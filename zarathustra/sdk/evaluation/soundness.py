"""Checks that a continuous project pays for real improvements and can be won. `check` and `publish` share it."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, stop_at_error
from zarathustra.core.promotion import ModelRun, compute_gain
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import compute_proven_gain
from zarathustra.core.types import MAX_SCORE_MICRO, ZERO_ADDRESS, Micro, Seed
from zarathustra.formats.measures import ONE, Measure
from zarathustra.formats.score_scale import find_score_scale
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.versions import find_level
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.clipping import (
    compute_floor,
    describe_negative_loss,
    find_negative_loss,
    format_share,
    measure_clipped_share,
)
from zarathustra.sdk.evaluation.durability import check_durability
from zarathustra.sdk.evaluation.inspection import Change, Inspection, inspect_round
from zarathustra.sdk.evaluation.lucky_wins import check_noise
from zarathustra.sdk.evaluation.probes import build_probes
from zarathustra.sdk.projects.definition import Terms

SEEDS: Final = tuple(Seed(bytes([number]) * 32) for number in range(6))  # two could pick the same scenario by chance
MAX_RUNS: Final = 8  # on which a perfect model is tried
MANY_CLIPPED: Final = 0.05
SAME_SCORE: Final = "every model has the same score, whatever it predicts"
SAME_DATA: Final = "every seed gives the same test data, so a model that memorizes them would win"
SAME_INPUTS: Final = Finding(
    Rule.CONSTANT_INPUTS,
    "The model gets the same inputs for every seed, so it can overfit them: draw the inputs from `rng`, or an "
    "environment's start from `self.np_random`.",
)
SAME_ROUNDS: Final = Finding(
    Rule.CONSTANT_ROUNDS, "Every round has the same score: make sure that the test data come from `rng`."
)
NEEDS_POSITIVE_SCORE: Final = Finding(
    Rule.NEEDS_POSITIVE_SCORE, "A winner needs a score above 0.", "If yours is a negated loss, lower min_gain."
)
SOLVES_NOTHING: Final = Finding(
    Rule.SOLVES_NOTHING,
    "Your baseline seems to solve nothing, so these checks cannot show that a better model would get a better score. "
    "Train it a little before you publish. Otherwise, the first and easiest steps also earn much of the reward.",
)
UNDECLARED_OUTPUTS: Final = (
    'metadata.json must say what evaluator.py gets from a model that ends in a sigmoid or softmax: "rawOutputs": true '
    "for its probabilities, or false for logits. With true, convert such a baseline again with "
    "`project init --python --model`"
)


async def validate_soundness(
    score: Score, job: ScoringJob, runs: Mapping[Seed, ModelRun], spec: ProjectSpec, terms: Terms
) -> tuple[Finding, ...]:
    """Check a project by its baseline's `runs`, which include that of `job`, and return any findings.

    Raises Refusal if there is an error among them, because the later measurements would then mean nothing. Raises
    Invalid(BAD_EVALUATOR) if the metadata do not say whether a Python evaluator gets probabilities or logits.
    """
    findings, first, all_runs = [], runs[job.seed], list(runs.values())
    is_gated = terms.gate != ZERO_ADDRESS  # its tasks run on other data
    if spec.has_python_evaluator:
        if spec.has_open_architecture and spec.metadata.has_raw_outputs is None:
            raise Invalid(Reason.BAD_EVALUATOR, UNDECLARED_OUTPUTS)
        findings += await _check_negative_losses(score, job, runs, spec)
        findings += await _check_model_matters(score, job, first, spec)
        stop_at_error(findings)
        findings += await check_durability(score, job, list(runs), spec)
    if not is_gated:
        findings += await _check_seeding(score, job, all_runs, spec)
        findings += _check_terms(all_runs[:MAX_RUNS], spec, terms)
        stop_at_error(findings)
        if spec.measure.goal is not None:
            sample = [round_score for run in all_runs for round_score in run.scores]
            findings += check_noise(sample, terms)
    if (share := await measure_clipped_share(score, job, first, spec)) >= MANY_CLIPPED:
        setting = "LOSS_RANGE" if spec.has_python_evaluator else "loss_range"
        message = (
            f"{format_share(share)} of the baseline's losses are clipped at {setting}, so its score is too good, and "
            "progress on those samples may go unpaid."
        )
        findings.append(Finding(Rule.CLIPPED_LOSSES, message, f"Raise {setting}, or train the baseline first."))
    return tuple(findings)


async def _check_seeding(score: Score, job: ScoringJob, runs: Sequence[ModelRun], spec: ProjectSpec) -> list[Finding]:
    is_constant = len({one for run in runs for one in run.scores}) == 1
    if not spec.has_python_evaluator:
        if is_constant and not job.data and _generates_same_samples(spec):
            return [Finding(Rule.FIXED_TEST, f"{SAME_DATA}: give the inputs' generators a range")]
        return []
    inputs, losses = set(), set()
    for seed in SEEDS:
        if (found := await inspect_round(score, replace(job, seed=seed))) is None:
            return [SAME_ROUNDS] if is_constant else []
        inputs.add(found.inputs)
        losses.add(found.losses)
        if len(inputs) > 1:
            return []
    if is_constant and (len(losses) == 1 or runs[0].losses is None):  # a mean's last bits depend on the order
        return [Finding(Rule.FIXED_TEST, f"{SAME_DATA}: draw them from `rng`, and set no seed of your own")]
    return [SAME_INPUTS]


def _generates_same_samples(spec: ProjectSpec) -> bool:
    first, second = (spec.evaluator.draw(spec.architecture.inputs, seed) for seed in SEEDS[:2])
    return all(np.array_equal(first[name], second[name]) for name in first)


async def _check_negative_losses(
    score: Score, job: ScoringJob, runs: Mapping[Seed, ModelRun], spec: ProjectSpec
) -> list[Finding]:
    """Return an error if the baseline has a negative loss, or an untrained model has one in its first round."""
    positives = {seed: int(np.count_nonzero(run.losses)) for seed, run in runs.items() if run.losses is not None}
    if not positives:
        return []
    seed = min(positives, key=positives.__getitem__)
    lowest = await find_negative_loss(score, replace(job, seed=seed), runs[seed], spec) or 0.0
    for probe in build_probes(job.architecture, job.parameters).values():
        if found := await inspect_round(score, replace(job, parameters=probe)):
            lowest = min(lowest, found.lowest_loss)
    if lowest < compute_floor(runs[seed]):
        fix = "Add a constant to the losses, so that no model can get a negative one"
        if find_score_scale(job.evaluator):
            fix = "Create the project again, with a `best` that no sample can beat"
        why = f"{describe_negative_loss(lowest, spec.measure)}, which can rank a worse model first"
        return [Finding(Rule.NEGATIVE_LOSSES, f"{why}.", f"{fix}.")]
    return []


async def _check_model_matters(score: Score, job: ScoringJob, first: ModelRun, spec: ProjectSpec) -> list[Finding]:
    """Return an error if neither noise as the model's outputs nor other weights change the losses, or warn if the
    baseline may just solve nothing.

    Other weights alone prove nothing, because all untrained classifiers may predict the same class.
    """
    plain, noisy = await inspect_round(score, job), await inspect_round(score, job, change=Change.NOISE)
    if plain and (noisy is None or noisy.losses != plain.losses):
        return []
    may_solve_nothing = plain and spec.measure.goal is not None and await _decides_by_outputs(score, job, plain)
    if may_solve_nothing and len(set(first.scores)) == 1:
        return [SOLVES_NOTHING]  # untrained weights would do no better, and take minutes to score in a large model
    for probe in build_probes(job.architecture, job.parameters).values():
        try:
            if (await score(replace(job, parameters=probe))).scores != first.scores:
                return []
        except Invalid:
            return []
    if may_solve_nothing:
        return [SOLVES_NOTHING]
    return [
        Finding(Rule.IGNORED_MODEL, f"{SAME_SCORE}: compute the loss from its outputs, and reward partial progress")
    ]


async def _decides_by_outputs(score: Score, job: ScoringJob, plain: Inspection) -> bool:
    """Return whether an evaluator compares or ranks the model's outputs, as a test of exact answers does.

    A constant one either needs no more than their shape, or cancels them, which turns infinity into NaN.
    """
    unread = await inspect_round(score, job, change=Change.ONLY_SHAPE)
    if unread and unread.losses == plain.losses:
        return False
    return await inspect_round(score, job, change=Change.INFINITY) is not None


def _check_terms(runs: Sequence[ModelRun], spec: ProjectSpec, terms: Terms) -> list[Finding]:
    """Return an error if a perfect model would beat none of the runs. Warn if that is only likely."""
    if terms.open_blocks <= terms.seed_delay + 1:
        raise Invalid(Reason.BAD_TERMS, "open_blocks: the project would close before its baseline is scored; raise it")
    measure, baseline = spec.measure, spec.measure.average([one for run in runs for one in run.scores])
    if measure.goal is not None:
        return _check_goal(runs, baseline, measure, terms)
    headroom = measure.find_headroom(baseline)
    if headroom is None and measure.is_best_assumed:
        message = f"The baseline beats {measure.format_score(0)}, the perfect value: choose another `best`."
        return [Finding(Rule.BEATEN_BEST, message)]
    best = Micro(MAX_SCORE_MICRO if headroom is None else baseline + headroom)
    bounds = []
    for run in runs:
        bounds.append(_compute_perfect_gain(run, best, spec, terms))
        if bounds[-1] >= terms.min_gain:
            is_doubtful = measure.best is None and 0 <= -baseline < terms.min_gain
            return [NEEDS_POSITIVE_SCORE] if is_doubtful else []
    fix = "Use more samples or rounds, a smaller loss range, or a harder problem"
    if spec.has_own_model:
        fix = "Create the project again from these weights with a goal, which can pay for gains at any scale"
    elif max(bounds) > 0:
        fix = f"Set min_gain well below {max(bounds) / ONE:f} in terms.toml, or scale the losses up"
    elif baseline >= best:
        fix = "Scores have six decimals, so scale tiny losses up, or choose a harder problem"
    message = (
        f"nobody can win: the baseline has {measure.format_score(baseline)}, and a perfect model could prove a gain of "
        f"only {measure.format_gain(max(0, *bounds))}, but a win needs {measure.format_gain(terms.min_gain)}."
    )
    return [Finding(Rule.NOBODY_CAN_WIN, message, f"{fix}.")]


def _check_goal(runs: Sequence[ModelRun], baseline: Micro, measure: Measure, terms: Terms) -> list[Finding]:
    """Return an error if nobody can win a project with a goal. Object if its baseline meets the goal."""
    start = f"baseline has {measure.format_score(baseline)}"
    # If rounds can beat the best value, a perfect model's rounds are unknown.
    if measure.pays_for_ratios and all(max(run.scores) <= 0 for run in runs):
        proven = max(compute_proven_gain(run.scores, [Micro(0)] * len(run.scores)) for run in runs)
        if proven < terms.min_gain:
            why = "its errors are so rare that many test batches have almost none. Use more samples in each round"
            if -baseline < terms.min_gain:
                why = "a win needs more than a perfect model gains. Create the project again from these weights"
            return [Finding(Rule.NOBODY_CAN_WIN, f"nobody can win: the {start}, and {why}.")]
    if measure.has_reached_goal(baseline):
        message = f"The {start}, which already meets the goal of {measure.format_goal()}: choose a harder goal."
        return [Finding(Rule.GOAL_ALREADY_MET, message)]
    return []


def _compute_perfect_gain(run: ModelRun, best: Micro, spec: ProjectSpec, terms: Terms) -> Micro:
    """Return the gain that operators would certify if the first entry made no error."""
    losses = None if run.losses is None else np.zeros_like(run.losses)
    perfect, level = (
        replace(run, scores=(best,) * len(run.scores), losses=losses),
        find_level(spec.get_file("evaluator")),
    )
    return compute_gain(run, perfect, k=1, alpha_ppm=terms.alpha_ppm, level=level).lower_bound
