"""Turns an evaluation result into the scores that an operator signs and the report that it publishes.

Performers and attesters both call `conclude`, so they derive scores from rounds identically. The report is canonical
JSON, so equal evaluations by the same release produce the same bytes and CID.
"""

import base64
import json
import re
import struct
from collections.abc import Sequence
from dataclasses import dataclass, replace

from zarathustra.core.cumulative_gain import (
    BaselineRun,
    PaidProgress,
    compute_cumulative_scores,
)
from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import MIN_ROUNDS, Gain, Scores, jackknife_lower_bound, mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import (
    ROUND_COUNTS,
    compute_certified_bound,
    compute_standard_error,
    pool_scores,
)
from zarathustra.core.types import MAX_SCORE_MICRO, Attempt, Evaluation, Micro, OperatorId, TaskId, validate_length
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.strict_json import parse_object, validate_keys
from zarathustra.wire.evaluator import EvaluateResult

FORMAT = "report/1"
WORST_HALF_FORMAT = "report/2"  # its scores are not the means of its rounds, so earlier releases must abstain
SEALED_FORMAT = "report/3"  # without rounds and `detail`, into which an evaluator could write a secret model
CUMULATIVE_FORMAT = "report/4"  # with the baseline's rounds; all are in base64, because three lists would not fit
ZERO = Micro(0)
JACKKNIFE, LIMITED, APPROXIMATE, ROBUST, PLAIN = BOUNDS = ("jackknife", "limited", "approximate", "robust", "plain")
WORST_HALF = "worst-half"
CONFIDENCE_BOUND = "confidenceBound"  # only with a PLAIN gain
_ANY_FORMAT = re.compile("report/[1-9][0-9]*")

SEALED_KEYS = (
    "format", "taskId", "inputHash", "code", "reason", "championScore", "challengerScore", "gainLowerBound",
    "bound", "engine",
)  # fmt: skip
ROUND_KEYS = ("championRounds", "challengerRounds")
REPORT_KEYS = (*SEALED_KEYS, *ROUND_KEYS)
PACKED_ROUNDS = "packedRounds"  # the champion's, then the challenger's, then the baseline's unless it failed
CUMULATIVE_KEYS = (*SEALED_KEYS, PACKED_ROUNDS, "baselineFailed", "paidGain", "minGain")
REQUIRED_KEYS = {
    FORMAT: REPORT_KEYS,
    WORST_HALF_FORMAT: REPORT_KEYS,
    SEALED_FORMAT: SEALED_KEYS,
    CUMULATIVE_FORMAT: CUMULATIVE_KEYS,
}
_PACKED_SCORE = struct.Struct(">i")


@dataclass(frozen=True)
class Conclusion:
    """The scores of one evaluation, and the encoded report that states them."""

    scores: Scores
    report: bytes


def unavailable_result() -> EvaluateResult:
    """Return the evaluation result for a submitted model whose weights cannot be downloaded. Nothing is scored."""
    return EvaluateResult(Code.UNAVAILABLE, Reason.UNAVAILABLE, (), ())


def conclude(
    result: EvaluateResult,
    *,
    task_id: TaskId,
    input_hash: bytes,
    is_sealed: bool = False,
    baseline: BaselineRun | None = None,
) -> Conclusion:
    """Compute the scores to sign and the report to publish. `is_sealed` says that either model was offered sealed."""
    validate_length("task_id", task_id, 32)
    validate_length("input_hash", input_hash, 32)
    scores = compute_scores(result, baseline)
    document = {
        "format": _get_format(get_bound_label(result.gain)),
        "taskId": "0x" + task_id.hex(),
        "inputHash": "0x" + input_hash.hex(),
        "code": int(scores.code),
        "reason": "" if result.reason is None else result.reason.code,
        "championScore": scores.champion_score,
        "challengerScore": scores.challenger_score,
        "gainLowerBound": scores.gain_lower_bound,
        "bound": get_bound_label(result.gain),
        "championRounds": [*result.champion_rounds],
        "challengerRounds": [*result.challenger_rounds],
        "engine": result.engine,
    }
    if scores.confidence_bound is not None:
        document[CONFIDENCE_BOUND] = scores.confidence_bound
    if result.detail:
        document["detail"] = result.detail
    if baseline is not None:
        document = {key: document[key] for key in SEALED_KEYS} | _build_cumulative_fields(result, baseline)
    if is_sealed:
        document = {key: document[key] for key in SEALED_KEYS} | {"format": SEALED_FORMAT}
    return Conclusion(scores, _encode(document))


def compute_scores(result: EvaluateResult, baseline: BaselineRun | None = None) -> Scores:
    """Return the champion's and challenger's mean scores, with the confidence bound of the challenger's improvement.

    If the result code is not VALID, all numbers are zero, so operators only need to agree on that code. Raises
    Invalid(BAD_SCORE) if too few rounds were scored. With `baseline`, the bound is that of the cumulative reward.
    """
    if result.gain is None:
        return Scores(result.code, ZERO, ZERO, ZERO)
    if len(result.champion_rounds) < MIN_ROUNDS:
        raise Invalid(Reason.BAD_SCORE, "too few rounds", rounds=len(result.champion_rounds))
    rounds = result.champion_rounds, result.challenger_rounds
    average = pool_scores if result.gain.is_worst_half else mean_score
    scores = Scores(
        code=Code.VALID,
        champion_score=average(result.champion_rounds),
        challenger_score=average(result.challenger_rounds),
        gain_lower_bound=result.gain.lower_bound,
        other_bound=result.gain.other_bound,
        confidence_bound=jackknife_lower_bound(*rounds) if result.gain.is_plain else None,
    )
    return compute_cumulative_scores(scores, *rounds, baseline) if baseline else scores


def get_bound_label(gain: Gain | None) -> str:
    """Return the label with which an evaluation report names the statistical method behind its confidence bound.

    Returns an empty string if no bound was computed (`gain` is None).
    """
    if gain is None:
        return ""
    if gain.is_worst_half:
        return WORST_HALF
    if gain.is_plain:
        return PLAIN
    if gain.is_jackknife:
        return JACKKNIFE
    if gain.is_limited:
        return LIMITED
    return APPROXIMATE if gain.is_approximate else ROBUST


def check_report(report: bytes, evaluation: Evaluation) -> None:
    """Raise Invalid(REPORT_MISMATCH) unless `report` is canonical and matches `evaluation`.

    Any round scores must average to the stated means. Only the attester's own evaluation can show whether they are
    correct. Extra fields are allowed, so that an honest performer on a newer release is not rejected. Raises
    Unknown(BAD_FORMAT) for a newer version of the format.
    """
    document = _parse(report)
    _require(_encode(document) == report, "report is not canonical")

    is_sealed, has_baseline = document["format"] == SEALED_FORMAT, document["format"] == CUMULATIVE_FORMAT
    expected = {
        "format": SEALED_FORMAT if is_sealed else _get_format(document["bound"], has_baseline=has_baseline),
        "taskId": "0x" + evaluation.task_id.hex(),
        "inputHash": "0x" + evaluation.input_hash.hex(),
        "code": int(evaluation.code),
        "championScore": evaluation.champion_score,
        "challengerScore": evaluation.challenger_score,
        "gainLowerBound": evaluation.gain_lower_bound,
    }
    for name, value in expected.items():
        _require(document[name] == value and type(document[name]) is type(value), f"report states a different {name}")
    _require((document["reason"] == "") == (evaluation.code == Code.VALID), "report's reason and code differ")
    _require((document["bound"] != "") == (evaluation.code == Code.VALID), "report's bound and code differ")
    if is_sealed:
        _require(
            document.keys().isdisjoint((*ROUND_KEYS, PACKED_ROUNDS, "detail")),
            "a sealed model's report has rounds or a detail",
        )
    elif document["bound"] == WORST_HALF:
        _check_worst_half(document, evaluation)
    elif evaluation.code == Code.VALID:
        champion = _check_rounds(document["championRounds"], evaluation.champion_score)
        challenger = _check_rounds(document["challengerRounds"], evaluation.challenger_score)
        if document["bound"] == PLAIN:
            _require(len(champion) == len(challenger), "report's rounds are not paired")
            is_right = document.get(CONFIDENCE_BOUND) == jackknife_lower_bound(champion, challenger)
            _require(is_right, "report's confidence bound does not follow from its rounds")


def read_evaluation(report: bytes) -> Evaluation:
    """Return the evaluation that a report states, with zeros for its attempt, performer and report hash.

    Raises the errors of `check_report`.
    """
    document = _parse(report)
    try:
        task_id, input_hash = (bytes.fromhex(str(document[key]).removeprefix("0x")) for key in ("taskId", "inputHash"))
        code, champion, challenger, gain = (
            Micro(int(str(document[key]))) for key in ("code", "championScore", "challengerScore", "gainLowerBound")
        )
        nobody = OperatorId(bytes(20))
        evaluation = Evaluation(
            TaskId(task_id), Attempt(0), nobody, input_hash, Code(code), champion, challenger, gain, bytes(32)
        )
    except (ValueError, Invalid) as error:
        raise Invalid(Reason.REPORT_MISMATCH, "report has a malformed id, code or score") from error
    check_report(report, evaluation)
    return evaluation


def is_report(data: bytes) -> bool:
    """Return whether a file is a JSON object that calls itself a report, in this or a later format."""
    try:
        return bool(_ANY_FORMAT.fullmatch(str(parse_object(data, max_bytes=MAX_REPORT_BYTES).get("format"))))
    except Invalid:
        return False


def find_confidence_bound(report: bytes) -> Micro | None:
    """Return the lower confidence bound that a report states beside a plain gain, or None for any other report.

    If it is not positive, the improvement may be luck. Raises Invalid if the file is no report.
    """
    document = _parse(report)
    bound = document.get(CONFIDENCE_BOUND)
    return Micro(bound) if document["bound"] == PLAIN and type(bound) is int else None


def find_standard_error(report: bytes) -> Micro | None:
    """Return the standard error of the challenger's score in a project with a goal, or None for any other report.

    Raises Invalid if the file is no report.
    """
    document = _parse(report)
    if document["bound"] != WORST_HALF or document["format"] == SEALED_FORMAT:
        return None
    rounds = _read_rounds(document)[1]
    return compute_standard_error(rounds, len(rounds))


def has_known_bound(report: bytes) -> bool:
    """Return whether this software version knows the method behind a validated report's confidence bound.

    Also returns True if the report has no confidence bound.
    """
    return _parse(report)["bound"] in ("", *BOUNDS, WORST_HALF)


def _parse(report: bytes) -> dict[str, object]:
    try:
        document = parse_object(report, max_bytes=MAX_REPORT_BYTES)
        name = str(document.get("format"))
        if name in REQUIRED_KEYS or not _ANY_FORMAT.fullmatch(name):
            validate_keys(document, "report", required=REQUIRED_KEYS.get(name, REPORT_KEYS), optional=document)
            return document
    except Invalid as error:
        raise Invalid(Reason.REPORT_MISMATCH, "parse report", cause=error.message) from error
    raise Unknown(Reason.BAD_FORMAT, "the report is in the format of a later release", format=name[:64])


def _get_format(bound: object, *, has_baseline: bool = False) -> str:
    if bound != WORST_HALF:
        return FORMAT
    return CUMULATIVE_FORMAT if has_baseline else WORST_HALF_FORMAT


def _build_cumulative_fields(result: EvaluateResult, baseline: BaselineRun) -> dict[str, object]:
    return {
        "format": CUMULATIVE_FORMAT,
        PACKED_ROUNDS: _pack_rounds((*result.champion_rounds, *result.challenger_rounds, *baseline.rounds)),
        "baselineFailed": not baseline.rounds,
        "paidGain": baseline.progress.paid_gain,
        "minGain": baseline.progress.min_gain,
    }


def _check_worst_half(document: dict[str, object], evaluation: Evaluation) -> None:
    champion, challenger, *baseline = _read_rounds(document)
    _require(len(champion) == len(challenger), "report's rounds are not paired")
    _require(len(champion) in ROUND_COUNTS, "report's rounds do not form batches")
    for rounds, score in (champion, evaluation.champion_score), (challenger, evaluation.challenger_score):
        _require(pool_scores(rounds) == score, "report's rounds have a different mean")
    scores = replace(Scores.of(evaluation), gain_lower_bound=compute_certified_bound(champion, challenger))
    if baseline:
        run = BaselineRun(tuple(baseline[0]), _read_progress(document))
        scores = compute_cumulative_scores(scores, champion, challenger, run)
    _require(scores.gain_lower_bound == evaluation.gain_lower_bound, "report's bound does not follow from its rounds")


def _read_progress(document: dict[str, object]) -> PaidProgress:
    paid_gain, min_gain = document["paidGain"], document["minGain"]
    if type(paid_gain) is not int or type(min_gain) is not int or min(paid_gain, min_gain) < 1:
        raise Invalid(Reason.REPORT_MISMATCH, "report's paid and minimum gains are not positive integers")
    return PaidProgress(paid_gain, min_gain)


def _read_rounds(document: dict[str, object]) -> list[list[Micro]]:
    """Return the round scores in a project with a goal: the champion's, the challenger's, and any of the baseline."""
    if document["format"] == CUMULATIVE_FORMAT:
        models = _read_packed_rounds(document)
    else:
        models = [_parse_rounds(document[key]) for key in ROUND_KEYS]
    is_in_range = all(abs(score) <= MAX_SCORE_MICRO for rounds in models for score in rounds)
    _require(is_in_range, "report's rounds are out of range")
    return models


def _read_packed_rounds(document: dict[str, object]) -> list[list[Micro]]:
    """Return the round scores of all three models. A baseline that failed has none."""
    has_failed, packed = document["baselineFailed"], _unpack_rounds(document[PACKED_ROUNDS])
    _require(type(has_failed) is bool, "report's baselineFailed is not a boolean")
    scored_models = 2 if has_failed else 3
    count, surplus = divmod(len(packed), scored_models)
    _require(not surplus, "report's rounds are not paired")
    models = [_parse_rounds(packed[model * count : (model + 1) * count]) for model in range(scored_models)]
    return [*models, []] if has_failed else models


def _pack_rounds(rounds: Sequence[Micro]) -> str:
    return base64.b64encode(b"".join(map(_PACKED_SCORE.pack, rounds))).decode("ascii")


def _unpack_rounds(text: object) -> list[int]:
    try:
        return [score for (score,) in _PACKED_SCORE.iter_unpack(base64.b64decode(str(text), validate=True))]
    except (ValueError, struct.error) as error:
        raise Invalid(Reason.REPORT_MISMATCH, "report's rounds are not 32-bit integers in base64") from error


def _check_rounds(rounds: object, mean: Micro) -> list[Micro]:
    scores = _parse_rounds(rounds)
    _require(mean_score(scores) == mean, "report's rounds have a different mean")
    return scores


def _parse_rounds(rounds: object) -> list[Micro]:
    integers = [Micro(score) for score in rounds if type(score) is int] if isinstance(rounds, list) else []
    _require(len(integers) >= MIN_ROUNDS, "report has too few rounds")
    _require(integers == rounds, "report's rounds are not integers")
    return integers


def _encode(document: dict[str, object]) -> bytes:
    """Encode a report as canonical JSON: sorted keys, no spaces, ASCII only."""
    return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=True).encode("ascii")


def _require(condition: bool, message: str) -> None:
    if not condition:
        raise Invalid(Reason.REPORT_MISMATCH, message)
