"""Tests that value objects reject lengths and numbers that the contracts could not store."""

from dataclasses import replace
from typing import Any

import pytest

from tests.kit.aggregation.votes import build_proposal, fake_attestation, vote_on
from tests.kit.chain.event_chain import make_block, make_header
from tests.kit.chain.projects import build_params
from tests.kit.chain.tasks import build_operators, build_task
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import Abstained, CastVote, CertificateIssued, ConflictFound
from zarathustra.core.outcomes import Code
from zarathustra.core.reorgs import Checkpoint, jump
from zarathustra.core.types import MAX_OPERATORS, MAX_SCORE_MICRO, Address, Cid, SetVersion

TASK = build_task()
OPERATOR = build_operators(1).operators[0]
PROPOSAL = build_proposal(TASK)
EVALUATION = PROPOSAL.evaluation
VOTE = vote_on(PROPOSAL)
ATTESTATION = fake_attestation(VOTE, OPERATOR)
ABSTENTION = Abstained(TASK.task_id, VOTE.attempt, VOTE.evaluation_hash, OPERATOR.operator_id, "unavailable")
CERTIFICATE = CertificateIssued(PROPOSAL, True, SetVersion(1), 1, ATTESTATION.signature)
CAST = CastVote(EVALUATION, True, ATTESTATION.signature)
HEADER = make_header(1)
PARAMS = build_params()

LENGTHS: list[tuple[Any, list[str]]] = [
    (TASK, ["task_id", "input_root"]),
    (OPERATOR, ["operator_id", "public_key"]),
    (EVALUATION, ["task_id", "performer", "input_hash", "report_hash"]),
    (VOTE, ["task_id", "evaluation_hash"]),
    (PROPOSAL, ["performer_signature"]),
    (ATTESTATION, ["task_id", "evaluation_hash", "operator", "signature"]),
    (ABSTENTION, ["task_id", "evaluation_hash", "operator"]),
    (CERTIFICATE, ["signature"]),
    (CAST, ["signature"]),
    (ConflictFound(OPERATOR.operator_id, CAST, CAST), ["operator"]),
    (HEADER, ["block_hash", "parent_hash"]),
    (Checkpoint(1, Address(bytes(20)), jump(None, HEADER)), ["model_submission"]),
    (make_block(HEADER, [1]).events[0], ["block_hash", "transaction_hash"]),
    (PARAMS, ["token"]),
]
RANGES: list[tuple[Any, str, int, int]] = [
    (TASK, "attempt_blocks", 1, 2**32 - 1),
    (OPERATOR, "slot", 0, MAX_OPERATORS - 1),
    (EVALUATION, "attempt", 0, 255),
    (EVALUATION, "code", Code.VALID, Code.UNFINISHED),
    (EVALUATION, "champion_score", -MAX_SCORE_MICRO, MAX_SCORE_MICRO),
    (EVALUATION, "challenger_score", -MAX_SCORE_MICRO, MAX_SCORE_MICRO),
    (EVALUATION, "gain_lower_bound", -(2**62), 2 * MAX_SCORE_MICRO),
    (VOTE, "attempt", 0, 255),
    (ATTESTATION, "attempt", 0, 255),
    (ABSTENTION, "attempt", 0, 255),
    (CERTIFICATE, "bitmap", 1, 2**128 - 1),
    *((PARAMS, name, 0, 2**96 - 1) for name in ("pool", "budget", "max_reward", "reward_rate", "bond", "fee")),
]


@pytest.mark.parametrize(
    ("value", "name"),
    [pytest.param(value, name, id=f"{type(value).__name__}.{name}") for value, names in LENGTHS for name in names],
)
def test_bytes_of_the_wrong_length_are_rejected(value: Any, name: str) -> None:
    right = getattr(value, name)
    for wrong in (right[1:], right + b"\0"):
        with pytest.raises(Invalid):
            replace(value, **{name: wrong})


@pytest.mark.parametrize(
    ("value", "name", "least", "greatest"),
    [pytest.param(*row, id=f"{type(row[0]).__name__}.{row[1]}") for row in RANGES],
)
def test_out_of_range_number_is_rejected(value: Any, name: str, least: int, greatest: int) -> None:
    for right in (least, greatest):
        assert getattr(replace(value, **{name: right}), name) == right
    for wrong in (least - 1, greatest + 1):
        with pytest.raises(Invalid):
            replace(value, **{name: wrong})


@pytest.mark.parametrize("length", [0, 65])
def test_proposal_rejects_a_report_cid_that_the_contract_would_reject(length: int) -> None:
    with pytest.raises(Invalid, match="proof_of_task"):
        replace(PROPOSAL, proof_of_task=Cid("b" * length))
