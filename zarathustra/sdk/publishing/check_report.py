"""The result of checking a project, and its description as text and as JSON."""

from dataclasses import asdict, dataclass, field, replace
from typing import Final

from zarathustra.core.competition import Rules
from zarathustra.core.findings import Finding, Level, Rule, summarize
from zarathustra.core.formatting.classes import HOST_GRADES_RULE
from zarathustra.core.formatting.competitions import describe_keeper
from zarathustra.core.formatting.dates import format_date, format_duration
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_SCORE_MICRO, ZERO_ADDRESS, Micro
from zarathustra.formats.cap_texts import summarize_cap
from zarathustra.formats.gain_texts import describe_deciding_batches, describe_next_step, describe_pay
from zarathustra.formats.measures import ONE, Ceilings, Measure
from zarathustra.formats.model_file import read_graph
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.spec import count_parameters
from zarathustra.formats.versions import EVALUATOR_3, find_level
from zarathustra.kinds.predictions.description import PROMISE
from zarathustra.sdk.competitions.entry_rules import describe_entry_rules
from zarathustra.sdk.evaluation.memorization import Recall
from zarathustra.sdk.evaluation.power_analysis import Advice
from zarathustra.sdk.evaluation.preflight import (
    CompetitionPreflight,
    Preflight,
)
from zarathustra.sdk.evaluation.probes import COPIES
from zarathustra.sdk.evaluation.ranking import Reversal
from zarathustra.sdk.evaluation.repairs import object_to_repair
from zarathustra.sdk.projects.defaults import choose_fee
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.fees import check_fees, describe_coverage
from zarathustra.sdk.projects.prize_and_bond import (
    build_prize,
    compute_loss,
    differs_from_estimate,
    find_prize,
    round_hidden_score,
)
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.sdk.publishing.owner import check_engine_rounding

AMOUNTS: Final = ("pool", "budget", "guaranteed", "bond", "fee")
NEARLY_ALL: Final = 0.8
HIGH_SKEW: Final = 1.0  # about three standard errors for 64 normally distributed rounds


@dataclass(frozen=True)
class CheckReport:
    """The results for a project that passed its checks. `print(report)` shows them as `project check` does.

    Attributes:
        project: The project's files and terms.
        tried: The baseline's scores and timings, or the reason why this machine cannot score the project's models.
        block_seconds: The block time that the timings assume.
        not_checked: The checks that were skipped and why; empty if all of them ran.
        recall: How much a model gains by memorizing the test rows, if those are public.
        reversal: Set if the project's augmentation ranks a worse model above a better one.
        overridden: The sentences of the objections that `accept` or `force` has waived.
        findings: The problems that have not stopped the check, each with its rule.
    """

    project: LocalProject = field(repr=False)
    tried: Preflight | CompetitionPreflight | Reason
    block_seconds: float
    not_checked: str = ""
    recall: Recall | None = None
    reversal: Reversal | None = None
    overridden: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()

    def __str__(self) -> str:
        rows = {topic: text for topic, text in self.describe().items() if topic != "warning"}
        return format_rows(rows | summarize(self.findings))

    @property
    def warnings(self) -> list[str]:
        """The findings as sentences."""
        return list(map(str, self.findings))

    def describe(self) -> dict[str, str]:
        """Return the results as sentences, by topic."""
        return _describe(self)

    def to_dict(self) -> dict[str, object]:
        """Return the results as plain values, with the keys of `project check --json`."""
        return _to_document(self)


def _to_document(report: CheckReport) -> dict[str, object]:
    project = report.project
    architecture, terms, tried = project.spec.architecture, project.terms, report.tried
    ceilings = None
    if isinstance(architecture, OpenArchitecture):
        ceilings = {"max_bytes": architecture.max_bytes, "max_work": architecture.max_work}
        architecture = read_graph(architecture, project.artefacts.parameters)
    return {
        "accepted": True,
        "parameters": count_parameters(architecture),
        "flops_per_sample": architecture.flops,
        "ceilings": ceilings,
        "rounds": terms.rounds,
        **{name: getattr(terms, name) if terms.are_amounts_known else None for name in AMOUNTS},
        "warnings": report.warnings,
        "findings": [finding.to_document() for finding in report.findings],
        "deadline": terms.deadline or None,
        "level": float(find_level(project.artefacts.evaluator) or 0) or None,
        "measure": asdict(project.measure),
        "test_data": project.test_data,
        "tried": _preflight_to_document(tried) if isinstance(tried, Preflight) else None,
        "baseline": asdict(tried) if isinstance(tried, CompetitionPreflight) else None,
        "recall": report.recall and asdict(report.recall),
        "reversal": report.reversal and asdict(report.reversal),
        "engine_warning": check_engine_rounding(project.artefacts) or None,
        "not_checked": report.not_checked or None,
    }


def _preflight_to_document(tried: Preflight) -> dict[str, object]:
    document = {name: value for name, value in asdict(tried).items() if name != "findings"}
    for name, level in {"warnings": Level.WARNING, "objections": Level.OBJECTION}.items():
        document[name] = [str(finding) for finding in tried.findings if finding.rule.level is level]
    return document


def _describe(report: CheckReport) -> dict[str, str]:
    project, terms, tried = report.project, report.project.terms, report.tried
    scoring, public_rows = _describe_scoring(project, tried, report.block_seconds), _describe_public_rows(report)
    rows = {**_describe_artefacts(project), "test data": project.test_data, **scoring, **public_rows}
    if warning := check_engine_rounding(project.artefacts):
        rows["engine"] = warning
    if project.test_set:
        baseline = tried.test_score if isinstance(tried, CompetitionPreflight) else None
        rows |= describe_competition(project, baseline)
    else:
        rows |= _describe_continuous(project, tried)
        if drop_box := project.spec.metadata.drop_box:
            rows["uploads"] = drop_box
    if report.findings:
        rows["warning"] = " ".join(map(Finding.describe, report.findings))
    return rows | {
        "terms": "accepted",
        **({"pool": f"{terms.currency.format(terms.pool)}: pays rewards"} if terms.pool else {}),
        "budget": f"{terms.currency.format(terms.budget)}: pays {terms.budget // terms.fee} evaluations",
        "fee": _describe_fee(project, tried),
        **(
            {"gas": f"the fee {describe_coverage(terms.fee, project.gas)}"}
            if project.gas and not terms.is_class
            else {}
        ),
        **({"not checked": report.not_checked} if report.not_checked else {}),
    }


def _describe_continuous(project: LocalProject, tried: Preflight | CompetitionPreflight | Reason) -> dict[str, str]:
    terms, measure = project.terms, project.measure
    baseline = tried.baseline_score if isinstance(tried, Preflight) else None
    rows = {"rewards": describe_rewards(terms, measure, baseline) + _warn_of_split_improvements(project, tried)}
    rows |= _describe_best_reward(project, tried)
    if terms.reward_rule is RewardRule.CAPPED:
        rows["cap"] = summarize_cap(terms, terms.currency)
    if measure.goal is None:
        return rows | {"level": _describe_level(project)}
    return rows | {
        "goal": f"{measure.format_goal()}; gains beyond it are paid while the pool lasts",
        "rule": f"a gain counts on {describe_deciding_batches(terms.rounds)}",
    }


def describe_competition(project: LocalProject, baseline: Micro | None) -> dict[str, str]:
    """Describe what a competition offers and what its owner commits to, by topic. `baseline` is the score to beat."""
    terms, licence = project.terms, project.spec.metadata.licence
    licensed = project.measure.entry.licensed
    rules = {
        "rules" if terms.is_class else "rewards": describe_rewards(terms, project.measure, baseline),
        **describe_entry_rules(project.measure, margin=terms.min_gain, invited_entries=terms.invited_entries),
        "deadline": format_date(terms.deadline),
    }
    if project.spec.metadata.host_grades:
        rules["grading"] = HOST_GRADES_RULE
    if keeper := project.spec.metadata.released_by:
        rules["trust"] = describe_keeper(keeper)
    if terms.is_class:
        return rules
    return rules | {
        "bond": f"{terms.currency.format(terms.bond)}: an entrant loses this for a false claim",
        "licence": f"{licence}, for the winning {licensed}" if licence else 'none: add "licence" to metadata.json',
        **({"your part": _describe_commitment(terms, project.rules)} if project.rules and terms.guaranteed else {}),
    }


def _describe_commitment(terms: Terms, rules: Rules) -> str:
    return (
        f"You can cancel only within {format_duration(rules.cancel_time)} of publishing. Release the test set within "
        f"{format_duration(rules.release_time)} of the deadline, or you lose {terms.currency.format(terms.guaranteed)}."
    )


def check_scores(project: LocalProject, tried: Preflight | CompetitionPreflight) -> list[Finding]:
    """Return what scoring has shown, such as too little time, expensive fees, or estimates for another baseline."""
    if isinstance(tried, Preflight):  # a continuous project
        return [*check_untrained(tried, project.measure), *tried.findings]
    terms = project.terms
    findings = check_fees(terms.max_reward, terms.fee, terms.currency)
    if tried.needed_blocks > terms.attempt_blocks * terms.max_attempts:
        message = "Operators may not score the largest allowed entry in time: lower the ceilings, or hide fewer rows."
        findings.append(Finding(Rule.SLOW_ROUNDS, message))
    if not terms.is_class and tried.repair_gain >= max(terms.min_gain, 1):
        findings.append(object_to_repair(project.measure, tried.repair_gain))
    if _differs_from_estimate(project, tried.test_score):
        findings.append(Finding(Rule.STALE_ESTIMATE, _describe_new_estimate(project, tried.test_score)))
    return findings


def check_untrained(tried: Preflight, measure: Measure) -> list[Finding]:
    """Warn of models that would win without training, and object if one of them would take the whole reward."""
    if not tried.paid_for_nothing:
        return []
    names = ", ".join(tried.paid_for_nothing)
    advice = f"train the baseline first, and check that {'lower' if measure.factor < 0 else 'higher'} is better"
    message = f"Untrained models ({names}) would win: {advice}."
    if COPIES.issuperset(tried.paid_for_nothing):
        message = f"A perturbed copy of the baseline ({names}) would win without training: train the baseline further."
    scores = (tried.untrained[name] for name in tried.paid_for_nothing)
    if any(score is not None and measure.has_reached_goal(score) for score in scores):
        loss = f"Such a model reaches the goal of {measure.format_goal()}, so it would earn about the whole reward."
        return [Finding(Rule.UNTRAINED_MODEL_MEETS_GOAL, f"{message} {loss}")]
    return [Finding(Rule.UNTRAINED_MODEL_WINS, message)]


def _differs_from_estimate(project: LocalProject, test_score: Micro) -> bool:
    """Return whether the baseline's score is so far from its estimate that the model or the rows must differ."""
    metadata = project.spec.metadata
    if metadata.baseline_score is None:
        return False
    # A module's estimate comes from the test set itself, and is only rounded, by less than the margin of a proof.
    rounding = (metadata.margin or 0) if project.spec.has_own_model else None
    return differs_from_estimate(project.measure, test_score, metadata.baseline_score, rounding=rounding)


def _describe_new_estimate(project: LocalProject, test_score: Micro) -> str:
    """Tell the owner which values to set if the baseline's estimate is wrong."""
    rounded_score = round_hidden_score(project.measure, test_score, digits=3)
    rounded_loss = compute_loss(project.measure, rounded_score)
    has_prize = (project.measure.is_plain_gain or project.spec.has_own_model) and not project.terms.is_class
    in_terms = f", and baseline_loss = {rounded_loss / ONE:.6f} in terms.toml" if has_prize else ""
    return (
        "The baseline scores very differently on the hidden rows than the estimate that entrants see. If you have "
        f'replaced it, set "baselineScore": {rounded_score} in metadata.json{in_terms}.'
    )


def _describe_artefacts(project: LocalProject) -> dict[str, str]:
    architecture, model = project.spec.architecture, project.artefacts.parameters
    if not isinstance(architecture, OpenArchitecture):
        size = f"{count_parameters(architecture):,} parameters, {architecture.flops:,} FLOPs per sample"
        return {"artefacts": f"accepted; {size}"}
    if project.spec.prediction_files:
        promise = "" if project.terms.is_class else f". {PROMISE}"
        return {"artefacts": "accepted", "entries": f"files of predictions{promise}"}
    work = architecture.compute_sample_work(read_graph(architecture, model))
    return {
        "artefacts": f"accepted; a baseline of {len(model):,} bytes and {work:,} work per sample",
        "models": Ceilings(architecture.max_bytes, architecture.max_work).describe(),
    }


def _describe_fee(project: LocalProject, tried: Preflight | CompetitionPreflight | Reason) -> str:
    terms, architecture = project.terms, project.artefacts.architecture
    text = f"{terms.currency.format(terms.fee)} per evaluation"
    if isinstance(tried, Reason):
        return text
    if not project.spec.has_open_architecture:
        return f"{text}, or {2 * tried.seconds:.1f} s for each operator"
    usual = choose_fee(
        architecture, samples=project.measure.samples, rounds=terms.rounds, is_competition=bool(project.test_set)
    )
    is_low = terms.token == ZERO_ADDRESS and terms.fee < usual and not project.measure.is_plain_gain
    advice = f". With this max_work, the default is {terms.currency.format(usual)}" if is_low else ""
    return f"{text}, or up to {2 * tried.seconds:.1f} s for each operator{advice}"


def _describe_scoring(
    project: LocalProject, tried: Preflight | CompetitionPreflight | Reason, block_seconds: float
) -> dict[str, str]:
    if isinstance(tried, Reason):
        return {"evaluator": f"accepted, not tried: {tried.long}"}
    if isinstance(tried, CompetitionPreflight):
        test, training = map(project.measure.format_score, (tried.test_score, tried.training_score))
        also = f", and {training} on {project.spec.public_rows_name}" if project.measure.entry.is_runnable else ""
        rows = {"baseline": f"{test} on the hidden test set{also}"}
    else:
        rows = _describe_preflight(tried, project.measure)
        if project.spec.has_own_model:  # its terms are derived, and a larger min_gain would rule out later progress
            del rows["suggested"]
    terms = project.terms
    if project.has_network_tasks:
        allowed = f"the network's {terms.attempt_blocks * terms.max_attempts:,}"
    else:
        allowed = f"an attempt's {terms.attempt_blocks}"
    model = "for the largest entry" if project.spec.has_open_architecture else "per model here"
    blocks = f"{tried.needed_blocks} of {allowed} blocks of {block_seconds:.3g} s"
    return {**rows, "time": f"{tried.seconds:.1f} s {model}; needs {blocks}"}


def _describe_level(project: LocalProject) -> str:
    if level := find_level(project.artefacts.evaluator):
        return f"{level:g}: each entry that is no better has at most this chance to win"
    return f"stricter after each entry, so even junk raises the bar for later ones. {EVALUATOR_3} keeps it constant"


def _describe_best_reward(project: LocalProject, tried: Preflight | CompetitionPreflight | Reason) -> dict[str, str]:
    """Say what a perfect model earns, if that is clearly less than the maximum reward."""
    terms = project.terms
    headroom = project.measure.find_headroom(tried.lowest_score) if isinstance(tried, Preflight) else None
    if headroom is None or terms.reward_rule is RewardRule.FIXED:
        return {}
    reward = compute_reward(terms, Micro(headroom))
    text = f"a perfect model earns only about {terms.currency.format(reward)}: raise reward_rate to offer more"
    return {"at most": text} if reward < NEARLY_ALL * terms.max_reward else {}


def _warn_of_split_improvements(project: LocalProject, tried: Preflight | CompetitionPreflight | Reason) -> str:
    """Return a warning if contributors could earn more by splitting one improvement into several submissions."""
    terms, best = project.terms, project.measure.best
    if terms.gate != ZERO_ADDRESS:  # a gated project allows only one reward rule
        return ""
    headroom = best - tried.highest_score if best is not None and isinstance(tried, Preflight) else 0
    if terms.reward_rule is RewardRule.FIXED:
        return '. Contributors earn more by submitting a gain in small steps: prefer reward_rule = "linear"'
    is_steep = project.measure.goal is None and terms.reward_rate * headroom >= 2 * terms.max_reward
    return ". A larger gain earns more in several steps: lower reward_rate, or raise max_reward" if is_steep else ""


def describe_rewards(terms: Terms, measure: Measure, baseline: Micro | None = None) -> str:
    """Describe the smallest gain that is paid, and the gain that earns the maximum reward."""
    if measure.is_plain_gain or terms.guaranteed:
        prize = build_prize(terms, terms.guaranteed, terms.currency, measure)
        return replace(prize, baseline=baseline).describe()
    least = f"a proven gain of {measure.format_gain(terms.min_gain, baseline)} in {measure.name}"
    if measure.goal is not None and terms.reward_rule is not RewardRule.FIXED:
        step = "" if baseline is None else f"{describe_next_step(measure, baseline, terms, terms.currency)}. "
        most = terms.currency.format(terms.max_reward)
        return f"{step}{describe_pay(measure)} A win needs {least}, and earns at most {most}"
    reward = compute_reward(terms, terms.min_gain)
    if terms.reward_rule is RewardRule.FIXED or reward == terms.max_reward:
        return f"{least} or more earns {terms.currency.format(reward)}"
    enough = measure.format_gain(find_prize(terms, terms.guaranteed).full_gain)
    most = terms.currency.format(terms.max_reward)
    return f"{least} earns {terms.currency.format(reward)}, rising linearly to {most} for a gain of {enough}"


def _describe_preflight(tried: Preflight, measure: Measure) -> dict[str, str]:
    def show(score: Micro) -> str:
        return measure.format_value(score) + (" (clipped)" if abs(score) == MAX_SCORE_MICRO else "")

    low, high = sorted((tried.lowest_score, tried.highest_score), key=measure.to_value)
    scores = f"{show(low)} to {show(high)}"
    untrained = [
        f"{name} {'has no score' if score is None else show(score)}" for name, score in tried.untrained.items()
    ]
    rows = {
        "evaluator": f"deterministic; the baseline's {measure.name} is {scores} on {tried.drawings} seeds"
        if tried.drawings > 1
        else f"deterministic; the baseline's {measure.name} is {show(low)}; it is slow, so only one seed was tried",
        "untrained": ", ".join(untrained),
    }
    return rows | _describe_advice(tried.advice, measure, tried.baseline_score)


def _describe_advice(advice: Advice, measure: Measure, baseline: Micro | None) -> dict[str, str]:
    found = "no gain" if advice.found_gain is None else f"a gain of {measure.format_gain(advice.found_gain, baseline)}"
    fitting = [
        "" if advice.min_gain is None else f"min_gain {advice.min_gain / ONE:g}",
        "" if advice.rounds is None else f"{advice.rounds} rounds of {advice.samples} samples",
    ]
    loss_range = "" if advice.loss_range is None else f"; loss_range {advice.loss_range:g} covers the losses"
    outliers = ""
    if abs(advice.skew) > HIGH_SKEW:
        direction = "worse" if advice.skew < 0 else "better"
        outliers = f"; a few rounds score far {direction} than the rest, so use more samples in each"
    return {
        "detects": f"{found} in 9 of 10 evaluations{outliers}",
        "suggested": (" or ".join(filter(None, fitting)) or "a baseline that leaves more to gain") + loss_range,
    }


def _describe_public_rows(report: CheckReport) -> dict[str, str]:
    if (recall := report.recall) is None:
        return {}
    seen, other = map(report.project.measure.format_score, (recall.seen_score, recall.other_score))
    return {"memorizing": f"nearest neighbours score {seen} on rows that they saw, and {other} on others"}
