"""Tests for exporting and importing slashing-protection data: no vote is lost, and other keys' are rejected."""

import json
from pathlib import Path

import pytest

from tests.kit.signing.operators import make_keys
from tests.kit.signing.values import INPUT_HASH, KEYS, make_vote, open_log
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.operators.vote_file import dump_votes, parse_votes
from zarathustra.signing.backends import load_backend

KEY, OTHER_KEY = (load_backend("fast").public_key(keys.bls) for keys in (KEYS, make_keys(1)))
VOTES = [(make_vote(), INPUT_HASH), (make_vote(attempt=1, approved=False), INPUT_HASH)]


def test_imported_votes_prevent_conflicting_votes(tmp_path: Path) -> None:
    with open_log(tmp_path / "old") as old, open_log(tmp_path / "new") as new:
        old.learn(VOTES)
        new.learn(parse_votes(dump_votes(KEY, old.list_votes()), KEY))
        assert new.list_votes() == VOTES
        with pytest.raises(Invalid) as refused:
            new.record(make_vote(approved=False), INPUT_HASH)
    assert refused.value.reason is Reason.ALREADY_VOTED


def test_votes_of_another_key_are_rejected() -> None:
    with pytest.raises(Invalid, match=r"^bad_key:"):
        parse_votes(dump_votes(KEY, VOTES), OTHER_KEY)


@pytest.mark.parametrize("change", [{"attempt": 256}, {"approved": 2}, {"task_id": "0x12"}, {"input_hash": None}])
def test_one_corrupt_vote_rejects_the_whole_file(change: dict[str, object]) -> None:
    document = json.loads(dump_votes(KEY, VOTES))
    document["votes"][1] |= change
    with pytest.raises(Invalid, match=r"^unparsable:"):
        parse_votes(json.dumps(document), KEY)
