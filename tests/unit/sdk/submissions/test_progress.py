"""Tests for extracting a submission's failure reason from an operator's report."""

from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import TaskId
from zarathustra.formats.report import conclude
from zarathustra.sdk.submissions.progress import parse_reason
from zarathustra.wire.evaluator import EvaluateResult


def test_reason_is_parsed_from_a_report_with_a_detail() -> None:
    result = EvaluateResult(Code.EVALUATOR_FAILED, Reason.EVALUATOR_ERROR, (), (), detail="line 3: ValueError")
    report = conclude(result, task_id=TaskId(bytes(32)), input_hash=bytes(32)).report
    assert parse_reason(report) is Reason.EVALUATOR_ERROR
