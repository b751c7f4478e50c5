"""Boundary tests for the protobuf codecs, and for rejecting malformed aggregator and signer state."""

from dataclasses import replace

import pytest

from tests.kit.aggregation.votes import RULES, build_proposal
from tests.kit.chain.event_chain import make_block, make_header
from tests.kit.chain.tasks import build_operators, build_task
from tests.kit.signing.values import INPUT_HASH, make_vote
from zarathustra.core.aggregation.changes import TaskRead
from zarathustra.core.aggregation.fold import fold
from zarathustra.core.aggregation.state import Standing
from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.events import ChainEvent, Credited, Retracted, SubmissionReopened
from zarathustra.core.outcomes import Code
from zarathustra.core.reorgs import Checkpoint, View, jump
from zarathustra.core.types import (
    ZERO32,
    ZERO_ADDRESS,
    Attempt,
    BlockHash,
    BlockNumber,
    ProjectId,
    SubmissionIndex,
    TaskId,
    Wei,
)
from zarathustra.v1 import aggregation_pb2, chain_events_pb2, checkpoint_pb2, evaluations_pb2
from zarathustra.wire.aggregation import decode_state, encode_state
from zarathustra.wire.checkpoint import decode_checkpoint, encode_checkpoint
from zarathustra.wire.codec import decode, encode
from zarathustra.wire.json_view import MAX_SAFE_INTEGER, to_json_value
from zarathustra.wire.varint import encode_varint
from zarathustra.wire.votes import decode_vote, encode_choice, encode_key

VOTE = make_vote(attempt=2)
CHECKPOINT = Checkpoint(1, ZERO_ADDRESS, jump(None, make_header(7)))
KEY, CHOICE = VOTE.task_id + b"\x02" + INPUT_HASH, VOTE.evaluation_hash + b"\x01"


def test_largest_contract_integer_round_trips() -> None:
    credited = Credited(ZERO_ADDRESS, ZERO_ADDRESS, Wei(2**256 - 1))
    event = ChainEvent(1, BlockNumber(7), BlockHash(ZERO32), ZERO32, 0, ProjectId(9), credited)
    assert decode("ChainEvent", encode(event)) == event


def test_all_zero_event_round_trips() -> None:
    """The event encodes to an empty protobuf message, but its type must still be preserved."""
    reopened = SubmissionReopened(ProjectId(0), SubmissionIndex(0))
    event = ChainEvent(1, BlockNumber(7), BlockHash(ZERO32), ZERO32, 0, ProjectId(9), reopened)
    assert decode("ChainEvent", encode(event)) == event


def test_evaluation_code_decodes_to_the_enum_member() -> None:
    """Other code compares these enum members with `is`."""
    decoded = decode("EvaluationProposed", encode(build_proposal(build_task())))
    assert decoded.evaluation.code is Code.VALID


def test_encoding_a_value_without_a_message_type_is_a_programming_error() -> None:
    with pytest.raises(KeyError, match="no message named"):
        encode(object())


@pytest.mark.parametrize(
    ("number", "encoded"),
    [(0, b"\x00"), (127, b"\x7f"), (128, b"\x80\x01"), (300, b"\xac\x02"), (2**14, b"\x80\x80\x01")],
)
def test_varint_of_each_length_matches_protobuf(number: int, encoded: bytes) -> None:
    assert encode_varint(number) == encoded


def test_every_value_type_converts_to_javascript_compatible_json() -> None:
    value = {
        "vote": VOTE,
        "several": (Code.VALID, [None, "text", 0.5]),
        "exact": [MAX_SAFE_INTEGER, -MAX_SAFE_INTEGER],
        "long": [MAX_SAFE_INTEGER + 1, -MAX_SAFE_INTEGER - 1],
    }
    vote = {"task_id": "0x" + "01" * 32, "attempt": 2, "evaluation_hash": "0x" + "01" * 32, "approved": True}
    assert to_json_value(value) == {
        "vote": vote,
        "several": ["VALID", [None, "text", 0.5]],
        "exact": [9007199254740991, -9007199254740991],
        "long": ["9007199254740992", "-9007199254740992"],
    }


# ---- votes


def test_vote_round_trips() -> None:
    key, choice = encode_key(VOTE.task_id, VOTE.attempt, INPUT_HASH), encode_choice(VOTE)
    assert (key, choice) == (KEY, CHOICE)
    assert decode_vote(key, choice) == decode_vote(key, choice + b"of a later release") == (VOTE, INPUT_HASH)


@pytest.mark.parametrize(
    ("key", "choice"),
    [
        (KEY + b"\x00", CHOICE),
        (KEY[1:], CHOICE),
        (KEY, CHOICE[1:]),
        (KEY, CHOICE[:-1] + b"\x02"),
    ],
    ids=["long key", "short key", "short choice", "neither yes nor no"],
)
def test_malformed_vote_is_rejected(key: bytes, choice: bytes) -> None:
    with pytest.raises(Invalid, match="unparsable"):
        decode_vote(key, choice)


def test_key_part_of_the_wrong_length_is_rejected() -> None:
    """Otherwise the concatenated key could collide with that of another vote."""
    with pytest.raises(Invalid, match="task_id"):
        encode_key(TaskId(bytes(31)), Attempt(0), INPUT_HASH + b"\x00")
    with pytest.raises(Invalid, match="input_hash"):
        encode_key(VOTE.task_id, Attempt(0), INPUT_HASH + b"\x00")


# ---- the aggregator's state


def test_malformed_state_is_rejected() -> None:
    with pytest.raises(Invalid, match="read aggregation state"):
        decode_state(b"\xff\xff")


def test_open_task_is_still_open_after_decoding() -> None:
    state = fold(None, TaskRead(build_task(), build_operators(1), BlockNumber(1)), RULES).state
    assert decode_state(encode_state(state)).final_since is None


# ---- the indexer's checkpoint


@pytest.mark.parametrize(
    ("value", "error"),
    [
        (b"", "holds no block"),
        (b"\xff\xff", "parse checkpoint"),
        (checkpoint_pb2.Checkpoint(blocks=[checkpoint_pb2.CheckpointBlock()]).SerializeToString(), "block_hash"),
    ],
    ids=["empty", "no protobuf", "block without a hash"],
)
def test_malformed_checkpoint_is_rejected(value: bytes, error: str) -> None:
    with pytest.raises(Invalid, match=error):
        decode_checkpoint(value)


def test_checkpoint_with_a_gap_between_blocks_round_trips() -> None:
    view = View((make_block(make_header(7)), make_block(make_header(9), (1,)), make_block(make_header(10))))
    checkpoint = replace(CHECKPOINT, view=view)
    assert decode_checkpoint(encode_checkpoint(checkpoint)) == checkpoint


def test_pending_record_of_a_newer_type_is_dropped_from_the_checkpoint() -> None:
    message = checkpoint_pb2.Checkpoint.FromString(encode_checkpoint(CHECKPOINT))
    message.pending.append(checkpoint_pb2.PendingRecord())
    assert decode_checkpoint(message.SerializeToString()) == CHECKPOINT


def test_checkpoint_whose_blocks_do_not_form_a_chain_is_rejected() -> None:
    message = checkpoint_pb2.Checkpoint.FromString(encode_checkpoint(CHECKPOINT))
    message.blocks.append(checkpoint_pb2.CheckpointBlock(block_hash=ZERO32, number=1, parent_hash=ZERO32))
    with pytest.raises(Invalid, match="read checkpoint"):
        decode_checkpoint(message.SerializeToString())


# ---- messages from a later release

LATER_FACT = b"\xa2\x3f\x02\x08\x01"  # field 1012, a message


def build_later_event() -> chain_events_pb2.ChainEvent:
    message = chain_events_pb2.ChainEvent.FromString(encode(make_block(make_header(7), (1,)).events[0]))
    message.ClearField("fact")
    message.MergeFromString(LATER_FACT)
    return message


def test_event_or_enum_value_from_a_newer_release_is_unknown_not_malformed() -> None:
    later, settled = build_later_event(), build_later_event()
    settled.submission_settled.outcome = 99
    for name, message in (("ChainEvent", settled), ("Retracted", chain_events_pb2.Retracted(event=later))):
        with pytest.raises(Unknown, match=r"^unknown_type:"):
            decode(name, message.SerializeToString())


def test_checkpoint_from_a_newer_release_keeps_its_events() -> None:
    message, later = checkpoint_pb2.Checkpoint.FromString(encode_checkpoint(CHECKPOINT)), build_later_event()
    message.blocks[0].events.append(later)
    found = decode_checkpoint(message.SerializeToString())
    assert encode_checkpoint(found) == message.SerializeToString()
    retracted = chain_events_pb2.Retracted.FromString(encode(Retracted(found.view.blocks[0].events[-1])))
    assert retracted.event == later


def test_state_from_a_newer_release_is_decoded_with_its_signatures_unverified() -> None:
    state = fold(None, TaskRead(build_task(), build_operators(), BlockNumber(1)), RULES).state
    message = aggregation_pb2.AggregationState.FromString(encode_state(state))
    signature = aggregation_pb2.AggregationSignature(operator=bytes(20), signature=bytes(96), standing=9)
    message.ballots.append(aggregation_pb2.AggregationBallot(evaluation_hash=bytes(32), signatures=[signature]))
    proposal = evaluations_pb2.EvaluationProposed.FromString(encode(build_proposal(build_task())))
    proposal.evaluation.code = message.task.status = 99
    message.evaluations.append(proposal.SerializeToString())
    found = decode_state(message.SerializeToString())
    [ballot] = found.ballots.values()
    assert [held.standing for held in ballot.signatures.values()] == [Standing.UNVERIFIED]
    assert not found.evaluations
    message.version = 1
    with pytest.raises(Invalid, match="start that release again"):
        decode_state(message.SerializeToString())
