"""JSON interchange format for the slashing-protection database, similar to EIP-3076 for Ethereum validators.

{"format": "votes/1", "voting_key": "0x…", "votes": [
  {"task_id": "0x…", "attempt": 0, "input_hash": "0x…", "evaluation_hash": "0x…", "approved": true}, …]}
"""

import json
from collections.abc import Iterable
from typing import Any, Final

from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlsPublicKey
from zarathustra.core.vote import Vote
from zarathustra.wire.votes import decode_vote

FORMAT: Final = "votes/1"


def dump_votes(voting_key: BlsPublicKey, votes: Iterable[tuple[Vote, bytes]]) -> str:
    """Serialize votes and their input hashes in the `votes/1` format."""
    entries = [
        {
            "task_id": format_data(vote.task_id),
            "attempt": vote.attempt,
            "input_hash": format_data(input_hash),
            "evaluation_hash": format_data(vote.evaluation_hash),
            "approved": vote.approved,
        }
        for vote, input_hash in votes
    ]
    return json.dumps({"format": FORMAT, "voting_key": format_data(voting_key), "votes": entries}, indent=1)


def parse_votes(text: str, voting_key: BlsPublicKey) -> list[tuple[Vote, bytes]]:
    """Parse an exported vote file into pairs of a vote and its input hash.

    Raises Invalid(UNPARSABLE) if any entry is damaged, because skipping it could allow a conflicting vote, and
    Invalid(BAD_KEY) if the votes belong to another key.
    """
    try:
        document = json.loads(text)
        if document["format"] != FORMAT:
            raise Invalid(Reason.UNPARSABLE, "the file is not an export of votes", expected=FORMAT)
        owner, votes = document["voting_key"], [_parse_vote(entry) for entry in document["votes"]]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise Invalid(Reason.UNPARSABLE, "read votes", error=repr(error)[:80]) from error
    if owner != format_data(voting_key):
        raise Invalid(Reason.BAD_KEY, "the votes belong to another voting key", voting_key=owner)
    return votes


def _parse_vote(entry: Any) -> tuple[Vote, bytes]:
    task_id, input_hash, evaluation_hash = (
        bytes.fromhex(entry[name].removeprefix("0x")) for name in ("task_id", "input_hash", "evaluation_hash")
    )
    return decode_vote(task_id + bytes([entry["attempt"]]) + input_hash, evaluation_hash + bytes([entry["approved"]]))
