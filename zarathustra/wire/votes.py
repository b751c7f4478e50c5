"""Fixed-length encoding of a vote and its input hash, for signer requests and slashing-protection records.

key     task id (32 bytes) ‖ attempt (1) ‖ input hash (32)      there is one vote for each key
choice  evaluation hash (32) ‖ approved (1)
"""

from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, TaskId, validate_length
from zarathustra.core.vote import Vote

KEY_BYTES: Final = 65
CHOICE_BYTES: Final = 33
_APPROVED: Final = {b"\x00": False, b"\x01": True}


def encode_key(task_id: TaskId, attempt: Attempt, input_hash: bytes) -> bytes:
    """Encode the task id, attempt and input hash, which together identify what an operator may vote on only once.

    Raises Invalid(UNPARSABLE) if a hash is not 32 bytes long.
    """
    validate_length("task_id", task_id, 32)
    validate_length("input_hash", input_hash, 32)
    return task_id + bytes([attempt]) + input_hash


def encode_choice(vote: Vote) -> bytes:
    return vote.evaluation_hash + bytes([vote.approved])


def decode_key(key: bytes) -> tuple[TaskId, Attempt, bytes]:
    """Split a vote key into task id, attempt and input hash. Raises Invalid(UNPARSABLE)."""
    validate_length("key", key, KEY_BYTES)
    return TaskId(key[:32]), Attempt(key[32]), key[33:]


def decode_vote(key: bytes, choice: bytes) -> tuple[Vote, bytes]:
    """Decode a vote and its input hash, ignoring bytes that a newer version appended. Raises Invalid(UNPARSABLE)."""
    task_id, attempt, input_hash = decode_key(key)
    approved = _APPROVED.get(choice[32:CHOICE_BYTES])
    if approved is None:  # also when the choice is too short
        raise Invalid(Reason.UNPARSABLE, "the vote neither approves nor rejects")
    return Vote(task_id, attempt, choice[:32], approved), input_hash
