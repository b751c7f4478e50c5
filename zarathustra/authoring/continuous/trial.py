"""The trial of a new project: scores the owner's module in torch, and checks that operators get the same score."""

import re
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf
from typing import Final, NamedTuple

import numpy as np

from zarathustra.authoring.continuous.goals import Baseline
from zarathustra.authoring.continuous.own_code import OwnFile, Repetition, TrialRound, run_repeatedly, run_round
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.measures import ONE, Measure
from zarathustra.formats.versions import has_packages
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.preflight import UNFINISHED
from zarathustra.sdk.evaluation.unsandboxed import has_sandbox, score_unsandboxed
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.telemetry.child_processes import Stopwatch
from zarathustra.telemetry.status_line import report_rounds

ROUNDING: Final = 1e-4  # two float32 implementations may differ by this share of the baseline's loss
MAX_RANK_SHIFT: Final = 0.29  # four standard errors of the mean of 16 ranks between 0 and 1


@dataclass(frozen=True)
class TorchTrial:
    """The owner's evaluator on the owner's module, for the rounds of one seed.

    `rounds` run `evaluate` once. If operators repeat it, `repeated` has the mean of each of its runs in each round.
    """

    seed: Seed
    rounds: Sequence[TrialRound]
    highest_loss: float = inf  # the owner's own LOSS_RANGE
    repeats: int = 1
    repeated: Sequence[Array] = ()

    @property
    def values(self) -> Array:
        return np.concatenate([np.minimum(one.values.ravel(), self.highest_loss) for one in self.rounds])

    @property
    def means(self) -> Array:
        if self.repeated:
            return np.array([runs.mean() for runs in self.repeated])
        return np.array([np.minimum(one.values, self.highest_loss).mean() for one in self.rounds])

    @property
    def is_stepwise(self) -> bool:
        """Whether a round has several calls or a single sample, like an episode that a better model may prolong."""
        return any(len(trial_round.rows) > 1 or trial_round.rows[0] == 1 for trial_round in self.rounds)

    @property
    def baseline(self) -> Baseline:
        extremes = [extreme for trial_round in self.rounds for extreme in trial_round.extremes]
        first = self.rounds[0]
        samples = first.values.size if first.values.ndim else max(first.rows)
        return Baseline(self.values, self.means, (min(extremes), max(extremes)), samples * self.repeats)


def get_round_key(seed: Seed, number: int) -> bytes:
    """Return the key from which operators generate a round's test data."""
    return sub_seed(seed, number)[:16]


class OperatorTrial(NamedTuple):
    """The rounds' scores with the operators' code, and the mean CPU time of a round."""

    scores: Sequence[Micro]
    round_seconds: float
    is_sandboxed: bool


def score_in_torch(
    evaluator: OwnFile, signature: Signature, metric: str | None, highest_loss: float, count: int = MIN_ROUNDS
) -> TorchTrial:
    """Run the evaluator on a new seed. Raises Invalid if it fails."""
    seed = Seed(secrets.token_bytes(32))
    rounds = []
    for number in range(count):
        rounds.append(run_round(evaluator, signature, get_round_key(seed, number), metric))
        report_rounds(len(rounds), count)
    return TorchTrial(seed, rounds, highest_loss)


def check_variety(trial: TorchTrial) -> Iterator[Finding]:
    """Check that the test data depend on the seed."""
    first, *others = trial.rounds
    if all(other.checksum == first.checksum and np.array_equal(other.values, first.values) for other in others):
        yield Finding(
            Rule.FIXED_TEST,
            "The test data are the same for every seed, so a model could memorize them.",
            "Generate them with the argument `rng`, and set no seed of your own.",
        )


def repeat_trial(
    trial: TorchTrial, evaluator: OwnFile, signature: Signature, metric: str | None, repetition: Repetition
) -> TorchTrial | None:
    """Run the trial's rounds with `evaluate` repeated. Return None if its later runs are another test than the first.

    They are if the file keeps state, such as a counter or a list that `evaluate` uses up.
    """
    repeated = []
    for number in range(len(trial.rounds)):
        try:
            runs = run_repeatedly(evaluator, signature.model, get_round_key(trial.seed, number), metric, repetition)
        except Invalid as error:
            if error.reason is Reason.BAD_SCORE:  # a rare divergence, which operators would meet too
                raise
            return None
        repeated.append(np.array([np.minimum(values, trial.highest_loss).mean() for values in runs]))
        report_rounds(len(repeated), len(trial.rounds))
    return None if _has_drift(repeated) else replace(trial, repeats=repetition.runs, repeated=repeated)


def _has_drift(repeated: Sequence[Array]) -> bool:
    """Return whether the rounds' first runs differ from the later ones. By ranks, a rare failure is no drift."""
    first, later = np.array([[runs[0]] for runs in repeated]), np.concatenate([runs[1:] for runs in repeated])
    mean_rank = (1 + np.sign(first - later).mean()) / 2 if later.size else 0.5
    return bool(abs(mean_rank - 0.5) > MAX_RANK_SHIFT * (1 + len(first) / max(1, later.size)) ** 0.5)


async def score_as_operator(artefacts: Artefacts, trial: TorchTrial) -> OperatorTrial:
    """Score the project's files on the trial's seed, in the sandbox if this machine has one. Raises Invalid."""
    files = artefacts.architecture, artefacts.evaluator, artefacts.parameters
    job = ScoringJob(*files, rounds=MIN_ROUNDS, seed=trial.seed, data=artefacts.data, base=artefacts.base)
    stopwatch = Stopwatch()
    try:
        async with Scorer() as scorer:
            is_sandboxed = await has_sandbox(scorer)
            scores = (await (scorer.score(job) if is_sandboxed else score_unsandboxed(job))).scores
            seconds = stopwatch.read()  # while the sandboxed processes still exist
    except (Invalid, Retry) as error:
        if isinstance(error, Retry) and error.reason not in UNFINISHED:
            raise
        raise explain_failure(error, has_packages=has_packages(artefacts.evaluator)) from error
    if not is_sandboxed:  # this machine also lacks the operators' fast kernels, so torch's time is the better estimate
        seconds = sum(one.seconds + (trial.repeats - 1) * one.evaluate_seconds for one in trial.rounds)
        seconds *= MIN_ROUNDS / len(trial.rounds)
    return OperatorTrial(scores, seconds / MIN_ROUNDS, is_sandboxed)


def explain_failure(error: Invalid | Retry, *, has_packages: bool) -> Invalid:
    """Return the error for an evaluator that has run in torch, but fails as operators run it."""
    advice = "It has no files, network or other processes"
    if has_packages:
        advice = "It has no network, threads or other processes, and only the files that `packages` names, read-only"
    if error.reason in (*UNFINISHED, Reason.TOO_EXPENSIVE):
        advice = "Use fewer samples or steps"
    elif error.reason is Reason.NOT_FINITE:
        advice = "If it expects NaN or infinite outputs, set HANDLES_NON_FINITE = True in it"
    details = dict(error.details)
    if "detail" in details:  # the format's declaration has moved the owner's code down by a line
        details["detail"] = re.sub(r"^line ([1-9]\d*)", lambda line: f"line {int(line[1]) - 1}", str(details["detail"]))
    why = f"your evaluator runs in torch, but fails in the operators' sandbox ({error.message}). {advice}"
    return Invalid(error.reason, why, **details)


def compare_means(trial: TorchTrial, measure: Measure, scores: Sequence[Micro]) -> tuple[float, float]:
    """Return the metric in torch and as operators compute it, in the rounds that both have run."""
    return float(trial.means.mean()), measure.to_value(measure.average(scores[: len(trial.rounds)]))


def check_agreement(trial: TorchTrial, measure: Measure, scores: Sequence[Micro]) -> Iterator[Finding]:
    """Check that the operators' scores are those of torch."""
    scores = scores[: len(trial.rounds)]
    score = measure.average(scores)
    gaps = np.array([measure.to_value(one) for one in scores]) - trial.means
    rounding = abs(measure.factor) / ONE + ROUNDING * abs(measure.to_value(score) - measure.offset)
    # A chaotic simulation amplifies rounding errors, but in no particular direction. This allows four standard errors.
    if abs(gaps.mean()) > rounding + gaps.std():
        yield Finding(
            Rule.OPERATORS_DISAGREE,
            f"Your module's {measure.name} is {trial.means.mean():.6g} in torch, but operators would find "
            f"{measure.to_value(score):.6g}. They compute the model in float32, one sample at a time, and keep no "
            "state between calls.",
            "If your code loops over a set, sort it first, because its order can differ.",
        )
