"""Tests for building a report from round scores, and for detecting any mismatch with its evaluation."""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, Evaluation, Micro, OperatorId, TaskId
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.report import Conclusion, check_report, conclude, unavailable_result
from zarathustra.formats.work import MAX_ROUNDS
from zarathustra.scoring.jobs import MAX_ENGINE_LENGTH
from zarathustra.wire.evaluator import EvaluateResult

TASK_ID, INPUT_HASH = TaskId(b"\x01" * 32), b"\x02" * 32
CHAMPION, CHALLENGER = tuple(map(Micro, range(100, 116))), tuple(map(Micro, range(200, 216)))
GAIN = Gain(Micro(90), Micro(0), is_approximate=False)
VALID = EvaluateResult(Code.VALID, None, CHAMPION, CHALLENGER, GAIN, "torch 2")
INVALID = EvaluateResult(Code.INVALID, Reason.NOT_FINITE, CHAMPION, ())


def concluded(result: EvaluateResult) -> Conclusion:
    return conclude(result, task_id=TASK_ID, input_hash=INPUT_HASH)


def claimed(conclusion: Conclusion) -> Evaluation:
    scores = conclusion.scores
    return Evaluation(
        task_id=TASK_ID,
        attempt=Attempt(0),
        performer=OperatorId(b"\x03" * 20),
        input_hash=INPUT_HASH,
        code=scores.code,
        champion_score=scores.champion_score,
        challenger_score=scores.challenger_score,
        gain_lower_bound=scores.gain_lower_bound,
        report_hash=b"\x04" * 32,
    )


def test_valid_rounds_give_mean_scores_and_a_lower_bound() -> None:
    scores = concluded(VALID).scores
    assert (scores.champion_score, scores.challenger_score) == (108, 208)
    assert (scores.gain_lower_bound, scores.other_bound) == (90, 0)


@pytest.mark.parametrize("result", [INVALID, unavailable_result()])
def test_result_without_scores_is_reported_as_zeros(result: EvaluateResult) -> None:
    scores = concluded(result).scores
    assert (scores.champion_score, scores.challenger_score, scores.gain_lower_bound) == (0, 0, 0)
    assert scores.code == result.code


def test_fifteen_rounds_are_rejected() -> None:
    with pytest.raises(Invalid):
        concluded(EvaluateResult(Code.VALID, None, CHAMPION[:15], CHALLENGER[:15], GAIN))


def test_report_is_always_canonically_encoded() -> None:
    """Operators on every release must publish identical bytes for identical evaluations."""
    for result in (VALID, replace(INVALID, engine="é", detail="line 3: ValueError")):
        assert concluded(result).report == edit(concluded(result).report)


@pytest.mark.parametrize("result", [VALID, replace(INVALID, detail="weights: 0.25 0.5")])
@pytest.mark.parametrize("key", ["championRounds", "challengerRounds", "detail"])
def test_sealed_models_report_has_the_same_scores_but_no_rounds_or_detail(result: EvaluateResult, key: str) -> None:
    sealed = conclude(result, task_id=TASK_ID, input_hash=INPUT_HASH, is_sealed=True)
    assert sealed.scores == concluded(result).scores
    assert key not in json.loads(sealed.report)
    check_report(sealed.report, claimed(sealed))
    for wrong in (edit(sealed.report, **{key: []}), edit(sealed.report, format="report/1", championRounds=[])):
        with pytest.raises(Invalid, match=r"^report_mismatch:"):
            check_report(wrong, claimed(sealed))
    with pytest.raises(Invalid, match="different challengerScore"):
        check_report(sealed.report, replace(claimed(sealed), challenger_score=Micro(1)))


def test_report_says_where_the_evaluator_code_failed() -> None:
    conclusion = concluded(replace(INVALID, detail="line 3: ValueError"))
    assert json.loads(conclusion.report)["detail"] == "line 3: ValueError"
    check_report(conclusion.report, claimed(conclusion))
    assert "detail" not in json.loads(concluded(VALID).report)


@pytest.mark.parametrize(
    ("gain", "word"),
    [
        (replace(GAIN, is_approximate=True), "approximate"),
        (replace(GAIN, is_limited=True), "limited"),
        (GAIN, "robust"),
    ],
)
def test_report_labels_the_bound_as_robust_limited_or_approximate(gain: Gain, word: str) -> None:
    conclusion = concluded(replace(VALID, gain=gain))
    assert json.loads(conclusion.report)["bound"] == word
    check_report(conclusion.report, claimed(conclusion))


@pytest.mark.parametrize("lengths", [(31, 32), (32, 33)])
def test_identifier_of_the_wrong_length_is_rejected(lengths: tuple[int, int]) -> None:
    task_id, input_hash = map(bytes, lengths)
    with pytest.raises(Invalid):
        conclude(VALID, task_id=TaskId(task_id), input_hash=input_hash)


def test_report_of_the_largest_task_fits_the_size_limit() -> None:
    """Otherwise attesters would reject an honest performer's report as too large."""
    rounds = tuple(Micro(-(10**9)) for _ in range(MAX_ROUNDS))
    longest = EvaluateResult(Code.VALID, None, rounds, rounds, GAIN, "e" * MAX_ENGINE_LENGTH)
    assert len(concluded(longest).report) <= MAX_REPORT_BYTES


@pytest.mark.parametrize("result", [VALID, INVALID, unavailable_result()])
def test_generated_report_passes_the_check(result: EvaluateResult) -> None:
    conclusion = concluded(result)
    check_report(conclusion.report, claimed(conclusion))


def test_report_with_extra_fields_from_a_later_release_passes() -> None:
    conclusion = concluded(VALID)
    check_report(edit(conclusion.report, more=1, bound="certain"), claimed(conclusion))


def test_newer_report_format_is_unknown_rather_than_a_mismatch() -> None:
    with pytest.raises(Unknown, match=r"^bad_format:"):
        check_report(b'{"format": "report/5"}', claimed(concluded(VALID)))


def edit(report: bytes, **changes: Any) -> bytes:
    return json.dumps(json.loads(report) | changes, sort_keys=True, separators=(",", ":")).encode()


@pytest.mark.parametrize(
    "spoil",
    [
        lambda report: b"",
        lambda report: b"null",
        lambda report: report + b" ",
        lambda report: b" " + report,
        lambda report: report.replace(b":", b": "),
        lambda report: report.replace(b'"code":1', b'"code":1,"code":1'),
        lambda report: edit(report, format="report"),
        lambda report: edit(report, taskId="0x" + "05" * 32),
        lambda report: edit(report, inputHash="0x" + "05" * 32),
        lambda report: edit(report, code=2),
        lambda report: edit(report, code=True),
        lambda report: edit(report, code=1.0),
        lambda report: edit(report, reason="crash"),
        lambda report: edit(report, bound=""),
        lambda report: edit(report, championScore=109),
        lambda report: edit(report, challengerScore=0),
        lambda report: edit(report, gainLowerBound=91),
        lambda report: edit(report, championRounds=[*CHAMPION[:-1], 150]),
        lambda report: edit(report, challengerRounds=[]),
        lambda report: edit(report, challengerRounds=[208] * 15),
        lambda report: edit(report, challengerRounds=[208] * 16 + ["208"]),
        lambda report: edit(report, challengerRounds=208),
        lambda report: edit(report, engine="x" * MAX_REPORT_BYTES),
    ],
)
def test_any_difference_in_the_report_is_a_mismatch(spoil: Callable[[bytes], bytes]) -> None:
    conclusion = concluded(VALID)
    with pytest.raises(Invalid, match=r"^report_mismatch:"):
        check_report(spoil(conclusion.report), claimed(conclusion))


def test_flipped_bit_outside_rounds_and_versions_is_detected() -> None:
    """Round scores (if their mean holds) and version strings can change. Only the report's hash protects them."""
    conclusion = concluded(VALID)
    for position in set(range(len(conclusion.report))) - find_free_positions(conclusion.report):
        flipped = bytearray(conclusion.report)
        flipped[position] ^= 1
        with pytest.raises(Invalid, match="report_mismatch"):
            check_report(bytes(flipped), claimed(conclusion))


def find_free_positions(report: bytes) -> set[int]:
    free: set[int] = set()
    texts = [(b'"engine":"', b'"'), (b'"bound":"', b'"')]
    for start, stop in (*texts, (b'"championRounds":[', b"]"), (b'"challengerRounds":[', b"]")):
        first = report.index(start) + len(start)
        free |= set(range(first, report.index(stop, first)))
    return free
