"""Dry runs: the operators' own code scores a model against the champion on this machine, before anything is paid."""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from enum import StrEnum
from importlib.util import find_spec
from typing import Final

from zarathustra.core.bond_risk import LOSES_BOND
from zarathustra.core.digests import TaskRewards
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Rule, summarize
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.offers import Offer
from zarathustra.core.outcomes import SCORED, Code, Outcome
from zarathustra.core.project import Project, RewardRule
from zarathustra.core.promotion import ModelRun, Scores
from zarathustra.core.reasons import LaterReason, Reason
from zarathustra.core.rewards import (
    Ledger,
    compute_payout,
    compute_reward,
    compute_unpaid,
    compute_worth,
    is_limited_by_pool,
    is_paid_for,
)
from zarathustra.core.statistics.worst_half import compute_standard_error, pool_scores
from zarathustra.core.types import ZERO_ADDRESS, Address, Cid, Micro, ProjectId, Seed, Wei
from zarathustra.files.weights import fit_submission
from zarathustra.formats.baseline_runs import build_baseline_request, score_baseline
from zarathustra.formats.cap_texts import check_test_noise
from zarathustra.formats.gain_texts import CUMULATIVE_PAY, describe_next_step, explain_miss
from zarathustra.formats.measures import Measure
from zarathustra.formats.metadata import ADAPTER_CONFIG
from zarathustra.formats.model_file import Usage, measure_usage
from zarathustra.formats.module_state import ADAPTERS_NOTE
from zarathustra.formats.open_architecture import OpenArchitecture, parse_any_architecture
from zarathustra.formats.parameters import compute_parameters_limit
from zarathustra.formats.public_rows import has_public_rows
from zarathustra.formats.report import compute_scores
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.formats.text_tasks import has_text_tasks
from zarathustra.formats.versions import find_level, has_goal
from zarathustra.relaying.ranking import LatePlace
from zarathustra.scoring.evaluation import Score, build_jobs, evaluate, tie_failed_rounds
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.bases import prepare_pinned_base
from zarathustra.sdk.evaluation.clipping import check_clipping
from zarathustra.sdk.evaluation.holdout import validate_test_set
from zarathustra.sdk.evaluation.library_versions import warn_of_versions
from zarathustra.sdk.evaluation.preflight import score_in_process
from zarathustra.sdk.evaluation.text_samples import TextSample, label_samples, sample_completions
from zarathustra.sdk.evaluation.unsandboxed import NEEDS_TRUST, NOT_SANDBOXED, has_sandbox, score_unsandboxed
from zarathustra.sdk.evaluation.win_probability import Pool, WinRule, simulate_verdicts
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_artefacts
from zarathustra.sdk.projects.quotes import fetch_best_offer
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE, fetch_test_set
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.status_line import reporting_progress
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

FAILURES: Final = {
    Code.INVALID: Outcome.INVALID,
    Code.UNAVAILABLE: Outcome.UNAVAILABLE,
    Code.EVALUATOR_FAILED: Outcome.EVALUATOR_FAILED,
}

MAX_DRAWINGS: Final = 8
DRAWING_SECONDS: Final = 15.0  # after which no further seed is tried
NOTABLE_CAP_LOSS: Final = 0.02
OUTLIER: Final = 2_000_000  # scores are logarithmic, so this is about seven times the champion's worst loss
CLEAR_MAJORITY: Final = 0.75  # of the rounds; an equally good model leads in about half
OTHER_FROZEN_WEIGHTS: Final = Finding(
    Rule.OTHER_FROZEN_WEIGHTS,
    "If this is an adapter's folder that does well in torch, it was probably trained on other frozen weights than the "
    "project's, such as a pooler that `from_pretrained` initializes at random. Call `zarathustra.load_champion` on "
    "your model before you train it.",
)

Evaluate = Callable[[EvaluateRequest], Awaitable[EvaluateResult]]
Pair = tuple[ModelRun, ModelRun]  # of champion and challenger, on equal data unless the challenger is far ahead
Pairs = Sequence[Pair]


class ScoredOn(StrEnum):
    """The kind of data that a dry run scored a model on."""

    GENERATED = "generated samples"
    PUBLIC_ROWS = "public rows"
    TRAINING_ROWS = "training rows"  # of a competition whose test set is still hidden
    VALIDATION_CHATS = "validation chats"  # instead, in a competition on chats; they are not among its training chats
    TEST_SET = "test set"  # of a competition, after its release


@dataclass(frozen=True)
class Trial:
    """The result of a dry run: the outcome and the scores that a submission would get.

    In a competition, the champion is the host's baseline. Scores on training rows predict nothing, so until the test
    set is released, a valid model has the outcome NONE and no `promotion_chance`. After that the result is exact.

    Attributes:
        reason: Why the model has no score, if it has none.
        challenger_score: Your model's score. The gain is this minus `champion_score`.
        gain_lower_bound: The lower confidence bound of the gain. The model wins if it is at least `min_gain`.
            With a goal, it is the gain on the worse half of the test, and 0 or less means only that none is proven.
        gain_upper_bound: The upper confidence bound of the gain. With a goal, it only decides whether a model is WORSE.
        promotion_chance: The estimated probability that the model becomes the champion, over all random seeds.
        drawings: The number of seeds that this estimate is based on.
        measure: The metric, which converts the scores to its own unit.
        reward: What the model earns with these scores. In a competition, its claim must also be timely and the best.
        usage: The model's size and computing cost, compared with the project's limits if its architecture is open.
        late_place: After the release, the `place` that the model would have had among a competition's `entrants`.
        best_reward: What a perfect model would earn now in a continuous project.
        findings: A wasted bond or fee, clipped losses, the cap, noise, no sandbox, other versions, or missing funds.
        next_step: In a project with a goal, a sentence on what the next halving or step from the champion earns.
        cap_loss: The expected share of the reward, from 0 to 1, that the cap takes because its progress is paid for,
            or that the pool lacks.
        examples: In a text project, a few new prompts with the owner's answers and your model's completions.
        reward_text: In a continuous project, `reward` with its token's symbol, such as "12.5 USDC".
        is_pool_short: Whether the pool's remainder causes `cap_loss`, and not the cap.
        cumulative_gain: If the cumulative reward pays for more than `gain_lower_bound`, the gain that it pays for: the
            proven gain over the baseline, less all that earlier winners were paid for. Otherwise None.
        worth: In a continuous project, what these scores would earn if the pool held enough. The default price is half.
    """

    outcome: Outcome
    reason: Reason | LaterReason | None
    champion_score: Micro
    challenger_score: Micro
    gain_lower_bound: Micro
    gain_upper_bound: Micro
    min_gain: Micro
    rounds: int
    promotion_chance: float | None
    drawings: int
    scored_on: ScoredOn = ScoredOn.GENERATED
    measure: Measure | None = None
    reward: Wei | None = None
    token: Address = ZERO_ADDRESS  # of the reward
    usage: Usage | None = None  # in an open-architecture project
    late_place: LatePlace | None = None
    best_reward: Wei | None = None
    findings: tuple[Finding, ...] = ()
    next_step: str = ""
    cap_loss: float = 0.0
    examples: tuple[TextSample, ...] = ()
    reward_text: str = ""
    cumulative_gain: Micro | None = None
    is_pool_short: bool = False
    worth: Wei | None = None

    def __repr__(self) -> str:
        warning = summarize(self.findings)
        if self.outcome in FAILURES.values():
            return format_rows(
                {"outcome": self.outcome.name, "reason": self.reason.long if self.reason else "-"} | warning
            )
        is_early, measure = self.outcome is Outcome.NONE, self.measure or UNKNOWN_MEASURE
        rows = {"outcome": "valid; the verdict needs the hidden test set" if is_early else self.outcome.name}
        if measure.entry.is_runnable or not is_early:  # predictions have no score on training rows
            rows["scored on"] = self.scored_on.value
            rows["your entry"] = measure.format_score(self.challenger_score)
            rows["baseline" if measure.test_rows else "champion"] = measure.format_score(self.champion_score)
        if self.miss:
            rows["why"] = self.miss
        if self.late_place:
            rows["ranking"] = str(self.late_place)
        if self.drawings:
            rows["chance"] = f"about {self.promotion_chance:.0%} to be promoted"
        if self.reward_text:
            rows["reward"] = f"{self.reward_text} with these scores"
        if self.cumulative_gain:
            rows["paid for"] = CUMULATIVE_PAY
        return format_rows(rows | label_samples(self.examples) | warning)

    @property
    def warnings(self) -> tuple[str, ...]:
        """The findings as sentences."""
        return tuple(map(str, self.findings))

    @property
    def miss(self) -> str:
        """Why the model would get NOT_IMPROVED in a continuous project; otherwise empty."""
        if self.outcome is not Outcome.NOT_IMPROVED or self.scored_on is ScoredOn.TEST_SET:
            return ""
        return explain_miss(
            self.measure or UNKNOWN_MEASURE,
            champion=self.champion_score,
            challenger=self.challenger_score,
            bound=self.gain_lower_bound,
            min_gain=self.min_gain,
        )

    @property
    def is_promoted(self) -> bool:
        """Whether the model would become the champion."""
        return self.outcome is Outcome.IMPROVED


async def try_model(reader: Reader, project_id: ProjectId, parameters: bytes, *, trust_owner: bool = False) -> Trial:
    """Dry-run a submission: score the model against the champion locally, as an operator would.

    Raises Invalid if the model does not fit the project, Invalid(NO_TORCH) if its engine needs torch, and
    Retry(SANDBOX_UNAVAILABLE) if this machine has no sandbox for the owner's code, unless `trust_owner` is set.
    """
    project = await reader.market.fetch_project(project_id)
    record = await fetch_champion_record(reader, project_id)
    artefacts = await fetch_artefacts(reader, project_id, attachments=False)
    require_torch(artefacts.architecture)
    architecture = artefacts.spec.architecture
    parameters = fit_submission(parameters, architecture, artefacts.base)
    await prepare_pinned_base(artefacts.architecture)
    request = _build_request(project, artefacts, parameters)
    if artefacts.spec.is_competition:
        trial = await _try_in_competition(reader, project_id, project, artefacts, request)
    else:
        with reporting_progress("trying your model against the champion"), warn_of_versions(request.evaluator) as found:
            trial = await _try_against_champion(
                reader, project_id, project, artefacts, request, trust_owner=trust_owner
            )
        trial = replace(trial, findings=(*trial.findings, *found))
        trial = replace(trial, worth=predict_worth(project, trial))
        token = await reader.tokens.fetch(project.params.token)
        record.save_dry_run(compute_cid(parameters), trial.outcome, trial.worth)
        if trial.outcome in LOSES_BOND:
            trial = _warn_of_loss(trial, await _describe_loss(reader, project_id, project), artefacts.base)
        if trial.worth is not None:
            reward = compute_payout(project.params, Ledger.of(project), _count_gain(trial))
            offer = await fetch_best_offer(reader, project_id, artefacts.spec.measure)
            trial = _add_rewards(trial, reward, token, offer)
        if trial.best_reward and has_goal(artefacts.evaluator):
            step = describe_next_step(
                artefacts.spec.measure, trial.champion_score, project.params, token, Ledger.of(project)
            )
            trial = replace(trial, next_step=step)
    if trial.outcome is Outcome.EVALUATOR_FAILED:  # the evaluator may not even parse
        return trial
    usage = measure_usage(architecture, parameters) if isinstance(architecture, OpenArchitecture) else None
    return replace(trial, measure=artefacts.spec.measure, usage=usage)


async def _try_against_champion(
    reader: Reader,
    project_id: ProjectId,
    project: Project,
    artefacts: Artefacts,
    request: EvaluateRequest,
    *,
    trust_owner: bool,
) -> Trial:
    jobs: list[ScoringJob] = []  # the challenger is scored last
    async with Scorer() as scorer:
        is_sandboxed = await has_sandbox(scorer)
        if artefacts.spec.has_python_evaluator and not (is_sandboxed or trust_owner):
            raise Retry(Reason.SANDBOX_UNAVAILABLE, NEEDS_TRUST)
        score: Score = scorer.score if is_sandboxed else score_unsandboxed
        engine = await scorer.start(request.architecture) if is_sandboxed else ""

        async def record_job(job: ScoringJob) -> ModelRun:
            jobs.append(job)
            return await score(job)

        async def evaluate_baseline(cid: Cid) -> EvaluateResult:
            seed = next(job.seed for job in reversed(jobs) if job.parameters == request.champion)  # that of `result`
            baseline = await reader.artefacts.fetch(
                cid, max_bytes=compute_parameters_limit(artefacts.spec.architecture)
            )
            return await evaluate(score, build_baseline_request(replace(request, seed=seed), baseline), engine)

        result, pairs = await repeat_evaluation(record_job, request, engine, project)
        rewards = await _fetch_task_rewards(reader, project_id, project)
        baseline = await score_baseline(result, rewards, evaluate_baseline)
        findings = await check_clipping(score, jobs[-1], pairs[-1][1], artefacts.spec) if pairs else []
    if not is_sandboxed:
        findings.append(NOT_SANDBOXED)
    level = find_level(request.evaluator) if pairs else None
    trial = build_trial(
        compute_scores(result), result.reason, project, pairs, level=level, is_worst_half=has_goal(request.evaluator)
    )
    if (certified := compute_scores(result, baseline).gain_lower_bound) > trial.gain_lower_bound:
        trial = replace(trial, cumulative_gain=certified)
    findings += check_cap_loss(trial)
    if pairs and has_goal(request.evaluator):
        champions, sample = _join_rounds(pairs)
        noise = check_test_noise(project.params, compute_standard_error(sample, trial.rounds))
        findings += check_rare_failures(champions, sample) or noise
    if pairs and has_text_tasks(request.evaluator):
        examples = await asyncio.to_thread(
            sample_completions, artefacts, request.challenger, is_trusted=not is_sandboxed
        )
        trial = replace(trial, examples=examples)
    scored_on = ScoredOn.PUBLIC_ROWS if has_public_rows(request.data) else ScoredOn.GENERATED
    return replace(trial, scored_on=scored_on, findings=tuple(findings))


async def _fetch_task_rewards(reader: Reader, project_id: ProjectId, project: Project) -> TaskRewards | None:
    """Return what the market would bind into the input of a task that opened now."""
    terms = project.params
    if not reader.deployment.get_release(project_id).binds_rewards or terms.reward_rule is RewardRule.FIXED:
        return None
    if not await reader.market.fetch_is_sealed(project_id):  # it has a gate
        return None
    return TaskRewards(terms.parameters_cid, project.rewards_paid, terms.reward_rate, terms.min_gain)


def predict_worth(project: Project, trial: Trial) -> Wei | None:
    """Return what a dry run's scores earn in a continuous project if it has the funds, or None without scores."""
    return compute_worth(project.params, Ledger.of(project), _count_gain(trial)) if trial.outcome in SCORED else None


def _count_gain(trial: Trial) -> Trial:
    """Return a dry run with the bound that operators would certify."""
    return replace(trial, gain_lower_bound=trial.cumulative_gain or trial.gain_lower_bound)


async def _describe_loss(reader: Reader, project_id: ProjectId, project: Project) -> str:
    token = await reader.tokens.fetch(project.params.token)
    if await reader.market.fetch_is_sealed(project_id):
        return f"cost you the fee of {token.format(project.params.fee)}"
    return f"lose your bond of {token.format(project.params.bond)}"


def _warn_of_loss(trial: Trial, loss: str, base: bytes) -> Trial:
    findings = [Finding(Rule.FAILS_DRY_RUN, f"Submitting this model would {loss}.")]
    if trial.outcome is Outcome.WORSE and base and read_metadata(base).keys() & {ADAPTER_CONFIG, ADAPTERS_NOTE}:
        findings.append(OTHER_FROZEN_WEIGHTS)
    return replace(trial, findings=(*trial.findings, *findings))


def check_rare_failures(champion: Sequence[Micro], challenger: Sequence[Micro]) -> list[Finding]:
    """Return a warning if a model leads in most rounds, but is far worse in a few."""
    rounds, leads = len(champion), sum(own > other for own, other in zip(challenger, champion, strict=True))
    if leads < CLEAR_MAJORITY * rounds:
        return []
    is_behind = pool_scores(challenger) < pool_scores(champion)
    has_outlier = min(challenger) < min(champion) - OUTLIER
    if not (is_behind or has_outlier):
        return []
    message = (
        f"Your model beats the champion in {leads} of {rounds} rounds, but fails badly on rare inputs. Its verdict and "
        "its reward depend on whether the test includes one, so these estimates are uncertain."
    )
    return [Finding(Rule.RARE_FAILURE, message)]


def check_cap_loss(trial: Trial) -> list[Finding]:
    """Return a warning if the project's cap reduces the model's expected reward."""
    if trial.cap_loss < NOTABLE_CAP_LOSS:
        return []
    if trial.is_pool_short:
        message = f"The pool lacks about {trial.cap_loss:.0%} of what this model's gain is worth."
        return [Finding(Rule.REDUCED_REWARD, message, "To be paid in full, ask the owner to top it up first.")]
    message = (
        f"The cap takes about {trial.cap_loss:.0%} of this model's reward, because the project has already paid for "
        f"that progress since its baseline. This estimate is from {trial.drawings * trial.rounds} rounds, and can be "
        "far off if the model has rare failures."
    )
    return [Finding(Rule.REDUCED_REWARD, message)]


def _add_rewards(trial: Trial, earned: Wei, token: Token, offer: Offer) -> Trial:
    can_pay = not replace(offer, best_reward=None).obstacle
    reward = earned if can_pay else Wei(0)
    best = max(reward, offer.reward)  # on this seed, the champion may have scored worse than on chain
    unfunded = [] if best else [Finding(Rule.NOTHING_TO_WIN, f"Nothing can be won now: {offer.obstacle}.")]
    findings = (*trial.findings, *unfunded)
    text = token.format(reward)
    return replace(trial, reward=reward, reward_text=text, best_reward=best, token=token.address, findings=findings)


async def _try_in_competition(
    reader: Reader, project_id: ProjectId, project: Project, artefacts: Artefacts, request: EvaluateRequest
) -> Trial:
    """Dry-run a competition entry against the baseline, even if there is already a winner.

    It uses the test set if that is released, and otherwise the training rows.
    """
    competition = await reader.holdout.fetch_competition(project_id)
    is_released = competition.is_released
    if project.champion_index:
        limit = compute_parameters_limit(artefacts.spec.architecture)
        baseline = await reader.artefacts.fetch(project.params.parameters_cid, max_bytes=limit)
        request = replace(request, champion=baseline)
    if is_released:
        request = replace(request, data=await fetch_test_set(reader, project_id), entries=competition.details.entries)
        validate_test_set(artefacts, request.data)
    result = await evaluate(score_in_process, request, "")
    scores, guaranteed = compute_scores(result), competition.details.guaranteed
    trial = build_competition_trial(scores, result.reason, project, is_released=is_released, guaranteed=guaranteed)
    return trial if is_released else replace(trial, scored_on=ScoredOn(artefacts.spec.public_rows_name))


def build_competition_trial(
    scores: Scores,
    reason: Reason | LaterReason | None,
    project: Project,
    *,
    is_released: bool,
    guaranteed: Wei = Wei(0),
) -> Trial:
    """Build a competition dry run's result, which has a verdict only if the scores are from the test set."""
    trial = replace(build_trial(scores, reason, project), token=project.params.token)
    if not is_released:
        outcome = FAILURES.get(scores.code, Outcome.NONE)
        return replace(trial, outcome=outcome, promotion_chance=None, scored_on=ScoredOn.TRAINING_ROWS)
    reward = (
        compute_reward(project.params, scores.gain_lower_bound, guaranteed=guaranteed) if trial.is_promoted else Wei(0)
    )
    return replace(trial, promotion_chance=float(trial.is_promoted), scored_on=ScoredOn.TEST_SET, reward=reward)


def _build_request(project: Project, artefacts: Artefacts, parameters: bytes) -> EvaluateRequest:
    return EvaluateRequest(
        input_hash=bytes(32),
        architecture=artefacts.architecture,
        evaluator=artefacts.evaluator,
        champion=artefacts.parameters,
        challenger=parameters,
        seed=Seed(bytes(32)),
        rounds=project.params.rounds,
        k=count_earlier_tasks(project),
        alpha_ppm=project.params.alpha_ppm,
        data=artefacts.data,
        base=artefacts.base,
    )


async def repeat_evaluation(
    score: Score, request: EvaluateRequest, engine: str, project: Project
) -> tuple[EvaluateResult, Pairs]:
    """Repeat a local evaluation with new random seeds while time allows. Stop early if one gives no scores.

    Returns the last whole evaluation's result, and a pair of score records for each seed: those of the project's best
    model, and those of the submitted model. The list of pairs is empty if an evaluation gave no scores.
    """
    pairs: list[Pair] = []
    end = time.monotonic() + DRAWING_SECONDS
    while True:
        request = replace(request, seed=Seed(secrets.token_bytes(32)))
        if (pair := await _confirm_lead(score, request, project, pairs)) is None:
            result, pair = await _evaluate_pair(score, request, engine)
        if pair is None:
            return result, []
        pairs.append(pair)
        if len(pairs) == MAX_DRAWINGS or time.monotonic() > end:
            return result, pairs


async def _evaluate_pair(score: Score, request: EvaluateRequest, engine: str) -> tuple[EvaluateResult, Pair | None]:
    runs: list[ModelRun] = []

    async def record_run(job: ScoringJob) -> ModelRun:
        runs.append(await score(job))
        return runs[-1]

    result = await evaluate(record_run, request, engine)
    if result.code is not Code.VALID:
        return result, None
    return result, (tie_failed_rounds(runs[0], runs[-1]), runs[-1])


async def _confirm_lead(score: Score, request: EvaluateRequest, project: Project, pairs: Pairs) -> Pair | None:
    """Score only the challenger if it is far ahead, and pair it with an earlier run of the champion if it stays so.

    Further seeds then serve only to find the challenger's rare failures. None means that the seed needs both models.
    """
    # Without a goal, the rule also compares single samples, which must be paired.
    if not (pairs and has_goal(request.evaluator) and _is_far_ahead(project, pairs)):
        return None
    _, challenger_job = build_jobs(request)
    try:
        pair = pairs[0][0], await score(challenger_job)
    except Invalid:  # only a whole evaluation tells whether the model or the evaluator is at fault
        return None
    return pair if _is_far_ahead(project, [*pairs, pair]) else None


def _is_far_ahead(project: Project, pairs: Pairs) -> bool:
    """Return whether the challenger would win an uncapped reward, however the two models' rounds were paired."""
    champion_rounds, challenger_rounds = _join_rounds(pairs)
    smallest_gain = min(challenger_rounds) - max(champion_rounds)
    largest_reward = compute_reward(project.params, max(challenger_rounds) - min(champion_rounds))
    unpaid = compute_unpaid(project.params, Ledger.of(project), min(challenger_rounds))
    return smallest_gain > project.params.min_gain and (unpaid is None or unpaid >= largest_reward)


def _join_rounds(pairs: Pairs) -> tuple[list[Micro], list[Micro]]:
    """Return the champion's and the challenger's round scores on all seeds."""
    return (
        [round_score for champion, _ in pairs for round_score in champion.scores],
        [round_score for _, challenger in pairs for round_score in challenger.scores],
    )


async def evaluate_jailed(request: EvaluateRequest) -> EvaluateResult:
    """Run an evaluation in the sandbox, as an operator does.

    Raises Invalid(NO_TORCH) if the engine needs torch and it is missing, and Retry(SANDBOX_UNAVAILABLE) if this machine
    has no sandbox.
    """
    require_torch(request.architecture)
    await prepare_pinned_base(request.architecture)
    async with Scorer() as scorer:
        return await evaluate(scorer.score, request, await scorer.start(request.architecture))


def require_torch(architecture: bytes | None = None) -> None:
    """Raise Invalid(NO_TORCH) if torch is not installed and the architecture's engine needs it.

    Also raises Invalid if the architecture is malformed.
    """
    needs_torch = architecture is None or not parse_any_architecture(architecture).is_bit_exact
    if needs_torch and find_spec("torch") is None:
        raise Invalid(Reason.NO_TORCH, "cannot score the entry")


def count_earlier_tasks(project: Project) -> int:
    """Return how many evaluations a project will have run before that of a model submitted now.

    The significance level for that model can depend on this count, which `WinRule` calls `k`.
    """
    return project.evaluated + project.submission_count - project.head


def build_trial(
    scores: Scores,
    reason: Reason | LaterReason | None,
    project: Project,
    pairs: Pairs = (),
    *,
    level: Decimal | None = None,
    is_worst_half: bool = False,
) -> Trial:
    """Build a dry run's result: the outcome that the scores would get, and the estimated chance of promotion."""
    params = project.params
    rule = WinRule(params.rounds, params.min_gain, params.alpha_ppm, count_earlier_tasks(project), level, is_worst_half)
    is_capped = is_paid_for(params, compute_unpaid(params, Ledger.of(project), scores.challenger_score))
    chance, cap_loss = _forecast(pairs, rule, project) if pairs else (0.0, 0.0)
    return Trial(
        outcome=judge(scores, min_gain=params.min_gain, worse_tolerance=params.worse_tolerance, is_capped=is_capped),
        reason=reason,
        champion_score=scores.champion_score,
        challenger_score=scores.challenger_score,
        gain_lower_bound=scores.gain_lower_bound,
        gain_upper_bound=compute_upper_bound(scores),
        min_gain=params.min_gain,
        rounds=params.rounds,
        promotion_chance=chance,
        drawings=len(pairs),
        cap_loss=cap_loss,
        is_pool_short=is_limited_by_pool(project.params, Ledger.of(project), scores.challenger_score),
    )


def _forecast(pairs: Pairs, rule: WinRule, project: Project) -> tuple[float, float]:
    """Estimate the chance of a win over all seeds, and the share of the expected reward that the cap takes."""
    terms, ledger = project.params, Ledger.of(project)
    champions, challengers = zip(*pairs, strict=True)
    verdicts = list(simulate_verdicts(Pool.of(champions), Pool.of(challengers), rule))
    rewards = [compute_reward(terms, gain, unpaid=compute_unpaid(terms, ledger, score)) for score, gain in verdicts]
    uncapped = sum(compute_reward(terms, verdict.gain) for verdict in verdicts)
    chance = sum(reward > 0 for reward in rewards) / len(rewards)
    return chance, 1 - sum(rewards) / uncapped if uncapped else 0.0


def judge(scores: Scores, *, min_gain: Micro, worse_tolerance: Micro, is_capped: bool = False) -> Outcome:
    """Return the outcome for these scores. This mirrors `contracts/src/libraries/projects/Outcomes.sol`.

    `is_capped` means that the project has already paid for the challenger's score.
    """
    if scores.code in FAILURES:
        return FAILURES[scores.code]
    if scores.gain_lower_bound >= min_gain:
        return Outcome.NOT_IMPROVED if is_capped else Outcome.IMPROVED
    return Outcome.WORSE if compute_upper_bound(scores) < -worse_tolerance else Outcome.NOT_IMPROVED


def compute_upper_bound(scores: Scores) -> Micro:
    """Return the upper bound of the gain: as far above the measured gain as the lower bound is below it."""
    return Micro(2 * (scores.challenger_score - scores.champion_score) - scores.gain_lower_bound)
