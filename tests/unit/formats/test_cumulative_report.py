"""Tests `report/4`, from which an attester recomputes the cumulative reward."""

import base64
import json
import struct
from dataclasses import replace

import pytest

from tests.kit.worst_half import build_result, conclude_rounds, to_scores
from zarathustra.core.cumulative_gain import BaselineRun, PaidProgress
from zarathustra.core.errors import Invalid
from zarathustra.core.types import MAX_SCORE_MICRO, Micro, TaskId
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.report import check_report, conclude, find_standard_error, read_evaluation

CHAMPION, CHALLENGER = [Micro(-900_000)] * 32, [Micro(-890_000)] * 32
BASELINE = BaselineRun(
    (Micro(-1_000_000),) * 20 + (Micro(-1_200_000),) * 12, PaidProgress(paid_gain=98_000, min_gain=1_000)
)
REPORT = conclude_rounds(CHAMPION, CHALLENGER, baseline=BASELINE).report


def test_report_has_stable_bytes() -> None:
    packed = base64.b64encode(struct.pack(">96i", *CHAMPION, *CHALLENGER, *BASELINE.rounds)).decode()
    assert json.loads(REPORT) == {
        **dict.fromkeys(("taskId", "inputHash"), "0x" + "00" * 32),
        "format": "report/4",
        "code": 1,
        "reason": "",
        "bound": "worst-half",
        "engine": "float32",
        "championScore": -900_000,
        "challengerScore": -890_000,
        "gainLowerBound": 12_000,
        "baselineFailed": False,
        "paidGain": 98_000,
        "minGain": 1_000,
        "packedRounds": packed,
    }
    assert read_evaluation(REPORT).gain_lower_bound == 12_000


@pytest.mark.parametrize(
    "changes",
    [
        {"paidGain": 97_999},
        {"paidGain": "98000"},
        {"minGain": 10_001},
        {"minGain": 0},
        {"baselineFailed": True},
        {"baselineFailed": 0},
        {"packedRounds": None},
        {"packedRounds": ""},
        {"packedRounds": "AAA="},
        {"packedRounds": base64.b64encode(bytes(4 * 97)).decode()},
        {"packedRounds": base64.b64encode(b"\x7f" * 4 * 96).decode()},
        {"format": "report/3"},
        {"format": "report/2", "championRounds": CHAMPION, "challengerRounds": CHALLENGER},
        {"bound": "robust"},
    ],
)
def test_report_whose_bound_does_not_follow_is_rejected(changes: dict[str, object]) -> None:
    forged = json.dumps(json.loads(REPORT) | changes, sort_keys=True, separators=(",", ":")).encode()
    with pytest.raises(Invalid, match=r"^report_mismatch"):
        check_report(forged, read_evaluation(REPORT))


def test_report_without_the_failed_baseline_shows_the_median_gain() -> None:
    challenger = [Micro(-898_000)] * 12 + CHALLENGER[12:]
    report = conclude_rounds(CHAMPION, challenger, baseline=replace(BASELINE, rounds=())).report
    check_report(report, read_evaluation(report))
    assert (json.loads(report)["baselineFailed"], read_evaluation(report).gain_lower_bound) == (True, 10_000)


def test_sealed_report_shows_nothing_more_than_without_the_baseline() -> None:
    plain, cumulative = (
        json.loads(conclude_rounds(CHAMPION, CHALLENGER, is_sealed=True, baseline=baseline).report)
        for baseline in (None, BASELINE)
    )
    assert cumulative == plain | {"gainLowerBound": 12_000}


def test_largest_report_fits() -> None:
    worst, better = (Micro(-MAX_SCORE_MICRO),) * 128, (Micro(-MAX_SCORE_MICRO // 2),) * 128
    result = replace(build_result(worst, better), engine="e" * 1_000)
    baseline = BaselineRun(worst, PaidProgress(paid_gain=2**96, min_gain=2**31))
    assert (
        len(conclude(result, task_id=TaskId(bytes(32)), input_hash=bytes(32), baseline=baseline).report)
        < MAX_REPORT_BYTES
    )


def test_standard_error_is_that_of_the_challenger() -> None:
    noisy = to_scores([0.5, 0.7] * 16)
    errors = {find_standard_error(conclude_rounds(CHAMPION, noisy, baseline=one).report) for one in (None, BASELINE)}
    assert len(errors) == 1
    assert errors.pop()
