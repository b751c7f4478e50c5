"""An unpublished competition: its files, its prize, and estimates of what entries would earn."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from decimal import Context, Decimal
from math import prod, sqrt
from pathlib import Path
from statistics import stdev
from typing import Any, Final

from zarathustra.authoring.competitions.margins import (
    UNPROVEN,
    advise_on_margin,
    check_margin_by_time,
    choose_luck_rule,
    choose_module_margin,
    estimate_proof_margin,
    limit_guarantee,
    measure_luck,
    warn_about_lost_guarantee,
    widen_full_gain,
)
from zarathustra.authoring.templates.folders import write_competition
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, summarize
from zarathustra.core.formatting.amounts import ETH, Token, format_ether
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.step_test import MIN_ENTRIES, estimate_passing_share
from zarathustra.core.types import Micro, Wei
from zarathustra.datasets.arrays import select_rows
from zarathustra.datasets.splits import Split
from zarathustra.drafting.baselines.validation import Validation
from zarathustra.drafting.findings import review_findings
from zarathustra.drafting.options import LICENCE, Options, Secrets
from zarathustra.drafting.parts import Parts, find_scoring_problem
from zarathustra.files.arrays import decode_arrays
from zarathustra.formats import metrics
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.measures import Measure
from zarathustra.formats.metadata import RELEASE_KEY, declare_counting, link_preprocessing, set_leaderboard
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import encode_preprocessing
from zarathustra.formats.release_key import embed_private_key
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document
from zarathustra.formats.versions import EVALUATOR_14
from zarathustra.relaying.public_split import choose_step, round_score
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import OUT_OF_RANGE, compute_lower_bound, score_blocks
from zarathustra.sdk.competitions.entry_rules import describe_entry_rules
from zarathustra.sdk.competitions.sealing import seal_leaderboard
from zarathustra.sdk.projects.defaults import choose_fee, compute_scoring_work, count_attempt_blocks
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.fees import check_fees, check_gas, compute_fee, describe_coverage
from zarathustra.sdk.projects.folder import DATA
from zarathustra.sdk.projects.prize_and_bond import (
    MIN_FULL_GAIN,
    GuaranteedPrize,
    compute_loss,
    derive_prize,
    differs_from_estimate,
    round_hidden_score,
)
from zarathustra.sdk.projects.saved_findings import remember_accepted, save_findings
from zarathustra.sdk.projects.terms_templates import (
    MAX_REWARD,
    Prize,
    choose_prize,
    write_class_terms,
    write_entry_rules,
    write_prize_terms,
    write_terms,
)
from zarathustra.sdk.publishing.public_secrets import check_public_files
from zarathustra.starter_kit.prize import ANY_GAIN, GUARANTEED
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid

FEW_ROWS: Final = 5_000  # with fewer hidden rows, many real improvements cannot be proven
NOTHING: Final = GuaranteedPrize(Wei(0), Wei(0), Wei(1))  # the prize of a class
CANCELLING: Final = "After a grace period, you cannot cancel."  # `publish` names the network's
ALMOST_PERFECT: Final = "The baseline is almost perfect, so there is little to win. Does an input leak the target?"
NO_PRIZE: Final = (
    "Without a prize, only a statistically proven gain is paid, and often nobody wins. With a `prize` (--prize) such "
    "as '2 ETH', the best entry that beats the baseline wins."
)
NOT_GUARANTEED: Final = (
    "`guaranteed` (--guaranteed) was set to 0, because the contracts allow no guarantee beside so large a margin "
    "against luck. Hide more rows, or pass `invited=True` (--invited)."
)

Offer = tuple[Prize | GuaranteedPrize, bytes, list[Finding]]  # the reward rule, the text of terms.toml, and findings


@dataclass(frozen=True)
class Estimate:
    """A reference model's validation score, and the reward for an equally good entry, in the token's smallest unit."""

    model: str
    score: Micro
    reward: Wei


@dataclass(frozen=True)
class Draft:
    """An unpublished competition, with estimates of what entries would earn. `print(draft)` summarizes it.

    Attributes:
        estimates: The validation score of each reference model, and what an equally good entry would earn.
        measure: The metric. Its `to_value` converts a score or a gain to the metric's own unit.
        provable_gain: An estimate of the smallest gain that a test set of this size can prove.
        prize: The reward rule. Its `compute_reward` takes a gain, which must be a proven one if no prize was given.
            Its `min_gain` is the smallest gain that wins.
        token: The currency of the prize. Its `format` shows an amount.
        notes: How the data was read and split, by topic.
        findings: Problems to look at before you publish, each with its rule.
        leaderboard_labels: The secret labels of the public leaderboard's rows. Empty if there is no leaderboard.
    """

    artefacts: Artefacts = field(repr=False)
    test_set: bytes = field(repr=False)
    terms: bytes = field(repr=False)
    measure: Measure
    validation: Validation = field(repr=False)
    estimates: Sequence[Estimate]
    provable_gain: Micro
    prize: Prize | GuaranteedPrize
    notes: Mapping[str, str]
    findings: Sequence[Finding]
    token: Token = ETH
    leaderboard_labels: bytes = field(default=b"", repr=False)
    split_lines: Split | None = field(default=None, repr=False, compare=False)

    def __str__(self) -> str:
        scores = {one.model: self.measure.format_score(one.score) for one in self.estimates}
        scores[self.validation.baseline] += " (the baseline)"
        return format_rows({**self.notes, **scores, "prize": self.describe_gains(), **summarize(self.findings)})

    @property
    def warnings(self) -> list[str]:
        """The findings as sentences."""
        return list(map(str, self.findings))

    def describe_gains(self) -> str:
        """Return a paragraph on how much better than the baseline a model must be to get paid."""
        measure, prize = self.measure, self.prize
        if isinstance(prize, GuaranteedPrize):
            baseline = Micro(self.artefacts.spec.metadata.baseline_score or 0)
            offer = f"{prize.describe(self.token, measure, baseline)} {self.validation.remark}".strip()
            if prize.amount and baseline == _estimate_baseline(self.validation, measure):
                offer += self._describe_rounding(baseline)
            if not measure.is_plain_gain:
                offer += f"\n{self._describe_luck(prize)}"
            if not prize.guaranteed:
                return f"{offer}\nYou can cancel until you release the test set."
            if not measure.is_plain_gain:  # every winner earns more than the guarantee, and there may be none
                return f"{offer}\n{CANCELLING}"
            expected = f"Expect to pay at least {self.token.format(prize.guaranteed)}."
            return f"{offer}\n{CANCELLING} {expected}"
        margin, paid, full = (
            measure.format_gain(self.provable_gain + gain) for gain in (0, prize.min_gain, prize.full_gain)
        )
        text = (
            f"A safety margin for luck, about {margin} in {measure.name}, is subtracted from every improvement. A "
            f"model must beat the baseline by about {paid} to be paid, and by {full} to earn the whole "
            f"{format_ether(MAX_REWARD)}."
        )
        if _has_few_rows(measure):
            rows = f"{measure.test_rows:,} rows"
            text += f" The test set has only {rows}: a smaller gain earns nothing, even if it is real."
        return f"{text} {self.validation.remark}".strip() + f"\n{NO_PRIZE}"

    def _describe_rounding(self, published: Micro) -> str:
        """Return a line that names the baseline's published score, if it differs from the one in the summary."""
        measured = mean_score(self.validation.runs[self.validation.baseline])
        shown, exact = self.measure.format_value(published), self.measure.format_value(measured)
        if shown == exact:
            return ""
        return f"\nGains count from the exact {exact}, which is published as {shown}."

    def _describe_luck(self, prize: GuaranteedPrize) -> str:
        if not self.provable_gain:  # as with a tagger that finds no entity
            return "The margin for luck cannot be estimated, because the baseline scores the same on any rows."
        smallest = self.measure.format_gain(self.provable_gain + prize.min_gain)
        return (
            f"The smallest gain that can win is about {smallest} in {self.measure.name}. More test rows lower the "
            f"margin for luck, about {self.measure.format_gain(self.provable_gain)}."
        )


def build_draft(parts: Parts, options: Options) -> Draft:
    """Assemble a competition: complete its evaluator and metadata, and set its prize from the baseline's score."""
    training, hidden, validation = parts.training, parts.test_set, parts.validation
    options = replace(options, time=parts.time or options.time)
    if tuple(validation.runs[validation.baseline]) == OUT_OF_RANGE:
        raise Invalid(Reason.BAD_DATA, "the baseline's validation score is out of range: check the data for outliers")
    secrets = options.secrets or Secrets()
    test_set = embed_private_key(hidden.content, secrets.release_key.private)
    evaluator = _complete_evaluator(parts, test_set, options)
    preprocessing = b"" if parts.preprocessing is None else encode_preprocessing(parts.preprocessing)

    spec = ProjectSpec(architecture=parts.architecture, evaluator=evaluator, preprocessing=preprocessing)
    _require_defined_metric(spec, parts)
    measure = spec.measure
    baseline, correction = _settle_estimate(spec, parts, test_set, options)
    margins = _estimate_margins(validation, hidden.rows)
    provable = _estimate_provable_gain(validation, margins, measure)
    fee, luck = _choose_fee(parts, options), None
    if options.prize is not None and options.has_module:
        prize, terms, findings = _offer_module_prize(options, measure, baseline, parts.muting_gain, fee)
    elif measure.has_step_test:
        prize, terms, findings = _write_prize(options, measure, baseline, ANY_GAIN, fee)
    elif options.prize is not None:
        options.progress("estimating what luck can gain")
        luck = measure_luck(spec, parts, test_set, options)
        prize, terms, findings = _offer_prize(options, measure, baseline, luck.margin, fee)
    elif options.is_invited:
        prize, terms, findings = _offer_no_prize(options, fee)
    else:
        prize, terms, findings = _offer_proven_gain(parts, options, measure, baseline, provable, fee)
    findings += check_gas(fee, options.token, options.gas)
    if choose_prize(measure, baseline).full_gain == MIN_FULL_GAIN:
        is_intended = options.has_module or bool(options.kept)
        findings.append(Finding(Rule.LITTLE_TO_WIN if is_intended else Rule.PERFECT_BASELINE, ALMOST_PERFECT))

    metadata = _complete_metadata(parts.metadata, options, secrets, baseline=baseline, margin=provable)
    metadata = link_preprocessing(metadata, compute_cid(preprocessing) if preprocessing else None)
    board, names = parts.leaderboard, list(parts.evaluator["inputs"])
    split, inputs, labels = seal_leaderboard(board.tensors, secrets.labels_salt, names) if board else (None, b"", b"")
    spec = spec.extend(metadata=declare_counting(set_leaderboard(metadata, split)))
    rules = describe_entry_rules(measure, margin=prize.min_gain, invited_entries=options.invited_entries)
    if luck and "margin" in rules:
        rules["margin"] += f". {advise_on_margin(luck, measure, options)}"
    if prize != NOTHING:
        rules["licence"] = f"{json.loads(metadata)['licence']}, for the winning {measure.entry.licensed}"
    if options.gas and prize != NOTHING:
        rules["fee"] = f"{options.token.format(fee)}: {describe_coverage(fee, options.gas)}"
    return Draft(
        Artefacts.from_spec(
            spec,
            parts.baseline,
            data=training.content,
            base=parts.base,
            leaderboard=inputs,
            attachments=parts.attachments,
        ),
        test_set,
        terms,
        measure,
        validation,
        _estimate_rewards(validation, prize, {} if options.is_plain_gain else margins, measure),
        provable,
        prize,
        {**parts.notes, **correction, **_describe_leaderboard(parts, options), **rules},
        [*parts.findings, *findings],
        options.token,
        labels,
        parts.split_lines,
    )


def review_draft(draft: Draft, options: Options) -> Draft:
    """Raise Refusal if any finding stops creation. Otherwise return the draft without the accepted warnings."""
    secrets = check_public_files(draft.artefacts, draft.test_set)
    return replace(draft, findings=review_findings([*draft.findings, *secrets], options))


def write_draft(folder: Path, draft: Draft, options: Options) -> None:
    """Write a competition's public files into an empty folder, and its secret ones beside it."""
    secrets = {"test_set": draft.test_set, "leaderboard_labels": draft.leaderboard_labels}
    write_competition(folder, draft.artefacts, terms=draft.terms, drop_box=options.drop_box, **secrets)
    save_findings(folder, draft.findings, about=[DATA])
    remember_accepted(folder, options.accepted)


def _require_defined_metric(spec: ProjectSpec, parts: Parts) -> None:
    """Raise Invalid(BAD_DATA) unless operators can score the baseline on the first training rows, as they will."""
    if spec.evaluator.goals[0].definition.is_language_model:
        return
    rows = min(parts.training.rows, parts.test_set.rows)
    first = select_rows(decode_arrays(parts.training.content), slice(rows))
    if problem := find_scoring_problem(spec.evaluator, first, outputs=prod(spec.architecture.output_shapes[0])):
        why = f"operators first score the baseline on {rows:,} training rows, where {problem}"
        raise Invalid(Reason.BAD_DATA, f"{why}: add rows with other labels, or choose another metric")


def _estimate_baseline(validation: Validation, measure: Measure) -> Micro:
    """Return the baseline's score for publishing.

    Predictions are scored on the hidden rows, where the exact score of a public baseline would be a checksum of the
    labels. It is therefore rounded as on the leaderboard.
    """
    run = validation.runs[validation.baseline]
    is_hidden = validation.is_on_test_set or measure.entry.is_validated_on_test_set
    step = choose_step(int(stdev(run) / sqrt(len(run)))) if is_hidden else 1
    return round_score(mean_score(run), step)


def _settle_estimate(
    spec: ProjectSpec, parts: Parts, test_set: bytes, options: Options
) -> tuple[Micro, dict[str, str]]:
    """Return the baseline's estimate, or its rounded score on the test set with a note if that is very different.

    A few extreme rows, or a change over time, can put the validation score far off, and the prize is scaled by it.
    """
    measure, estimate = spec.measure, _estimate_baseline(parts.validation, spec.measure)
    is_hidden = parts.validation.is_on_test_set or measure.entry.is_validated_on_test_set
    if is_hidden or metrics.get_metric(measure.metric).is_language_model:
        return estimate, {}
    options.progress("scoring the baseline on the hidden rows")
    model, tensors = read_model(spec.architecture, parts.baseline, parts.base)
    scores = score_blocks(model, build_graph(model, tensors), spec.load_evaluator(test_set, BLOCKS)).scores
    if tuple(scores) == OUT_OF_RANGE or not differs_from_estimate(measure, mean_score(scores), estimate):
        return estimate, {}
    rounded = round_hidden_score(measure, mean_score(scores), digits=2)
    return rounded, {"score to beat": f"about {measure.format_score(rounded)} on the hidden rows, unlike in validation"}


def _estimate_provable_gain(validation: Validation, margins: Mapping[str, Micro], measure: Measure) -> Micro:
    """Return the margin of the baseline's best rival. If it comes from hidden rows, only its first digit is kept."""
    if validation.is_on_test_set:
        return estimate_proof_margin(validation.runs[validation.baseline])
    rivals = [name for name in validation.runs if name != validation.baseline] or [validation.baseline]
    margin = margins[max(rivals, key=lambda name: mean_score(validation.runs[name]))]
    return Micro(int(Context(prec=1).create_decimal(margin))) if measure.entry.is_validated_on_test_set else margin


def _estimate_rewards(
    validation: Validation, prize: Prize | GuaranteedPrize, margins: Mapping[str, Micro], measure: Measure
) -> list[Estimate]:
    scores = {name: mean_score(run) for name, run in validation.runs.items()}
    gains = {name: score - scores[validation.baseline] - margins.get(name, 0) for name, score in scores.items()}
    if measure.has_step_test and measure.test_rows:
        needed = -scores[validation.baseline] * estimate_passing_share(measure.test_rows, MIN_ENTRIES)
        gains = {name: gain if gain >= needed else 0 for name, gain in gains.items()}
    return [Estimate(name, scores[name], prize.compute_reward(gain)) for name, gain in gains.items()]


def _describe_leaderboard(parts: Parts, options: Options) -> dict[str, str]:
    if parts.leaderboard is not None:
        result = "final ranking" if options.is_invited and options.prize is None else "prize"
        return {"leaderboard": f"{len(parts.leaderboard.targets):,} more rows, which never count for the {result}"}
    if "leaderboard" in parts.notes:  # it says why there is none
        return {}
    if not options.has_leaderboard or metrics.get_metric(parts.evaluator["metric"]).is_language_model:
        return {}
    if metrics.get_metric(parts.evaluator["metric"]).is_own_loss:
        return {"leaderboard": "none, because your loss needs the labels"}
    return {"leaderboard": "none, because too few rows can be set aside for it"}


def set_gain_rule(evaluator: Mapping[str, Any], hidden_rows: int, options: Options) -> dict[str, Any]:
    """Return the evaluator with the plain or the proven gain. A follow-up round does not inherit the rule."""
    if not options.is_plain_gain:
        return {name: value for name, value in evaluator.items() if name != "gain"}
    return {**evaluator, "gain": "plain"}


def _complete_evaluator(parts: Parts, test_set: bytes, options: Options) -> bytes:
    """Add the data files' descriptions, and the rules for the gain and against luck."""
    data = {**parts.evaluator["data"], "cid": compute_cid(parts.training.content), "rows": parts.training.rows}
    holdout = {"rows": parts.test_set.rows, "codec": parse_cid(compute_cid(test_set)).codec.label}
    if len(test_set) > MAX_DATA_BYTES:
        holdout["bytes"] = len(test_set)
    scoring = set_gain_rule(parts.evaluator, parts.test_set.rows, options)
    if luck_rule := choose_luck_rule(parts, options):
        scoring |= {"format": EVALUATOR_14, "luck_rule": luck_rule}
    return encode_document({**scoring, "data": data, "holdout": holdout})


def _complete_metadata(metadata: bytes, options: Options, secrets: Secrets, *, baseline: Micro, margin: Micro) -> bytes:
    """Add the winning model's licence, the release key, and the estimates from which pages show the score to beat."""
    document = json.loads(metadata)
    licence = (options.licence or document.get("licence") or LICENCE).strip()
    document[RELEASE_KEY] = f"0x{secrets.release_key.public.hex()}"
    return encode_document({**document, "licence": licence, "baselineScore": baseline, "margin": margin})


def _offer_prize(options: Options, measure: Measure, baseline: Micro, margin: Micro, fee: Wei) -> Offer:
    """Return the owner's prize with its guaranteed share and margin, the `terms.toml` that offers it, and findings."""
    loss = compute_loss(measure, baseline)
    widened = replace(options, full_gain=widen_full_gain(options.full_gain, margin, loss))
    prize, terms, findings = _write_prize(widened, measure, baseline, margin, fee)
    if options.guaranteed not in (GUARANTEED, limit_guarantee(options.guaranteed, margin)):
        findings.append(Finding(Rule.DROPPED_GUARANTEE, NOT_GUARANTEED))
    return prize, terms, [*findings, *check_margin_by_time(margin, measure, loss, options)]


def _offer_module_prize(options: Options, measure: Measure, baseline: Micro, muting_gain: Micro, fee: Wei) -> Offer:
    margin = Micro(choose_module_margin(compute_loss(measure, baseline)) + muting_gain)
    prize, terms, findings = _write_prize(options, measure, baseline, margin, fee)
    if options.guaranteed != limit_guarantee(options.guaranteed, margin):
        findings.append(Finding(Rule.DROPPED_GUARANTEE, warn_about_lost_guarantee(margin, measure)))
    return prize, terms, findings if options.is_proven else [*findings, Finding(Rule.UNPROVEN_GAIN, UNPROVEN)]


def _write_prize(
    options: Options, measure: Measure, baseline: Micro, margin: Micro, fee: Wei
) -> tuple[GuaranteedPrize, bytes, list[Finding]]:
    token = options.token
    shares = {"guaranteed": limit_guarantee(options.guaranteed, margin), "full_gain": options.full_gain}
    amount = token.parse(str(options.prize))
    exact = {name: Decimal(str(share)) for name, share in shares.items()}
    prize = derive_prize(amount, baseline_loss=compute_loss(measure, baseline), margin=margin, **exact)
    terms = write_prize_terms(amount, token, measure, baseline=baseline, deadline=options.deadline, fee=fee, **shares)
    terms += write_entry_rules(margin=prize.min_gain, invited_entries=options.invited_entries)
    return prize, terms, check_fees(amount, fee, token)


def _offer_no_prize(options: Options, fee: Wei) -> Offer:
    terms = write_class_terms(deadline=options.deadline, fee=fee)
    return NOTHING, terms + write_entry_rules(invited_entries=options.invited_entries), []


def _choose_fee(parts: Parts, options: Options) -> Wei:
    samples = _count_samples(parts)
    if options.prize is None and not options.is_invited:
        return choose_fee(parts.architecture, samples=samples, rounds=BLOCKS, is_competition=True)
    prize = NOTHING.amount if options.prize is None else options.token.parse(options.prize)
    work = compute_scoring_work(parts.architecture, samples=samples, rounds=BLOCKS)
    return compute_fee(prize, work=work, min_fee=options.min_fee, gas=options.gas)


def _offer_proven_gain(
    parts: Parts, options: Options, measure: Measure, baseline: Micro, margin: Micro, fee: Wei
) -> Offer:
    """Return the default prize for a proven gain, the `terms.toml` that offers it, and findings."""
    prize, samples = choose_prize(measure, baseline), _count_samples(parts)
    blocks = count_attempt_blocks(
        parts.architecture, samples=samples, rounds=BLOCKS, block_seconds=options.block_seconds
    )
    terms = write_terms(prize, measure, baseline=baseline, deadline=options.deadline, attempt_blocks=blocks, fee=fee)
    if prize.full_gain == MIN_FULL_GAIN or margin + prize.min_gain <= 2 * prize.full_gain:
        return prize, terms, []
    warning = "An entry would have to halve the baseline's loss to be paid, so there may be no winner. Hide more rows"
    is_coarse = metrics.get_metric(measure.metric).uses_top_class
    warning += ", or use `metric='log-loss'` (--metric log-loss)." if is_coarse else "."
    return prize, terms, [Finding(Rule.LITTLE_TO_WIN, warning)]


def _count_samples(parts: Parts) -> int:
    return -(-parts.test_set.rows // BLOCKS)


def _has_few_rows(measure: Measure) -> bool:
    has_many_tokens = metrics.get_metric(measure.metric).is_language_model
    return (measure.test_rows or 0) < FEW_ROWS and not has_many_tokens


def _estimate_margins(validation: Validation, hidden_rows: int) -> dict[str, Micro]:
    """Estimate how much of each reference model's gain over the baseline luck could explain on the test set.

    The margin between the gain and its lower confidence bound is measured on the validation rows, and scaled to the
    size of the test set by the square-root law.
    """
    baseline, scale = validation.runs[validation.baseline], sqrt(validation.rows / hidden_rows)
    return {
        name: Micro(round((mean_score(run) - mean_score(baseline) - compute_lower_bound(baseline, run)) * scale))
        for name, run in validation.runs.items()
    }
