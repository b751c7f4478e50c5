"""Tests that a valid verdict passes every audit check, and that each kind of tampering fails its own check."""

import json
import re
from dataclasses import replace
from typing import Any

import pytest

from tests.kit.verdicts import TASK, build_evidence, sign
from zarathustra.chain.port import SeedHeader
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.promotion import Scores
from zarathustra.core.types import Cid, Micro
from zarathustra.scoring.provenance import describe_platform
from zarathustra.sdk.audits.python_scores import PythonRun
from zarathustra.sdk.audits.verdicts import CHECKS, Evidence, check_evidence


def change_posted(evidence: Evidence, **changes: Any) -> Evidence:
    return replace(evidence, posted=replace(evidence.posted, **changes))


def find_failed(evidence: Evidence) -> set[str]:
    return {name for name, problem in check_evidence(evidence).items() if problem}


def test_honest_verdict_passes_all_checks() -> None:
    assert find_failed(build_evidence()) == set()


def test_different_randomness_fails_the_seed_check() -> None:
    assert find_failed(replace(build_evidence(), seed_header=SeedHeader(b"", b"\x08" * 32))) == {"seed"}


def test_votes_need_enough_stake_and_a_signature_of_exactly_the_listed_signers() -> None:
    evidence = build_evidence()
    one = sign(evidence.posted.evaluation, signers=1)
    assert find_failed(change_posted(evidence, bitmap=0b001, signature=one)) == {"votes"}
    assert find_failed(change_posted(evidence, bitmap=0b111)) == {"votes"}
    assert find_failed(change_posted(evidence, bitmap=0b1011)) == {"votes"}
    assert find_failed(change_posted(evidence, approved=False)) == {"votes"}


def test_mismatched_report_is_detected() -> None:
    evidence = build_evidence()
    changed = evidence.report.replace(b'"challengerScore":950000', b'"challengerScore":950001')
    assert find_failed(replace(evidence, report=changed)) == {"report"}
    assert find_failed(change_posted(evidence, report_cid=Cid("bafkother"))) == {"report"}


def test_local_scores_outside_the_tolerance_are_reported() -> None:
    evidence = build_evidence()
    near = replace(evidence.ours, challenger_score=Micro(evidence.ours.challenger_score + TASK.input.tolerance))
    far = replace(near, challenger_score=Micro(near.challenger_score + 1))
    assert find_failed(replace(evidence, ours=near)) == set()
    assert find_failed(replace(evidence, ours=far)) == {"scores"}
    assert find_failed(replace(evidence, ours=Scores(Code.INVALID, Micro(0), Micro(0), Micro(0)))) == {"scores"}


def test_mismatched_contract_outcome_is_detected() -> None:
    assert find_failed(replace(build_evidence(), outcome=Outcome.NOT_IMPROVED)) == {"outcome"}


def test_tampered_signed_scores_fail_every_dependent_check() -> None:
    evidence = build_evidence()
    forged = replace(evidence.posted.evaluation, gain_lower_bound=Micro(0))
    assert find_failed(change_posted(evidence, evaluation=forged)) == set(CHECKS) - {"seed"}


@pytest.mark.parametrize(
    ("stated", "expected"),
    [
        ({"engine": "float32; Linux, numpy 1.2.3, scipy 0.9"}, r"^score_mismatch: .*`pip install numpy==1.2.3`"),
        ({"detail": "line 2: ModuleNotFoundError: No module named 'numpy.ma'"}, r"^score_mismatch: .*up to 0.6.0"),
        ({"engine": describe_platform(), "detail": "line 2: ZeroDivisionError"}, "^score_mismatch: .* the clock"),
    ],
)
def test_differing_python_scores_are_neither_confirmed_nor_called_wrong(stated: dict, expected: str) -> None:
    evidence = replace(build_evidence(), ours=Scores(Code.VALID, 1, 2, 0), report=json.dumps(stated).encode())
    assert check_evidence(evidence)["scores"].startswith("wrong_verdict")
    problem = check_evidence(replace(evidence, python_run=PythonRun(b"import numpy", 12, 60)))["scores"]
    assert re.search(expected, problem)
    assert "between 1970-01-01 00:00:12 UTC and 1970-01-01 00:01 UTC" in problem
