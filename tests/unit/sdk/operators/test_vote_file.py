"""Tests for exporting and importing slashing-protection data: no vote is lost, and other keys' are rejected."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.kit.signing.key_folder import write_key_folder
from tests.kit.signing.operators import make_keys
from tests.kit.signing.values import INPUT_HASH, KEYS, make_vote, open_log
from zarathustra.cli.operator.votes import export_votes, import_votes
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


def test_commands_work_with_the_files_and_settings_of_a_validators_pod(tmp_path: Path) -> None:
    keys = write_key_folder(tmp_path / "keys")
    exported = dump_votes(keys.voting_key, VOTES)
    files = {"BLS_KEY_FILE": keys.voting_file, "BLS_KEY_PASSWORD_FILE": keys.password_file}
    variables = {name: str(file.rename(keys.path / name)) for name, file in files.items()}
    runner = CliRunner(env=variables | {"VOTE_LOG_FILE": str(tmp_path / "votes.sqlite")})
    assert "2 votes" in runner.invoke(import_votes, [str(keys.path), "-"], exported, catch_exceptions=False).output
    assert runner.invoke(export_votes, [str(keys.path)], catch_exceptions=False).stdout == exported + "\n"


def test_votes_of_another_key_are_rejected() -> None:
    with pytest.raises(Invalid, match=r"^bad_key:"):
        parse_votes(dump_votes(KEY, VOTES), OTHER_KEY)


@pytest.mark.parametrize("change", [{"attempt": 256}, {"approved": 2}, {"task_id": "0x12"}, {"input_hash": None}])
def test_one_corrupt_vote_rejects_the_whole_file(change: dict[str, object]) -> None:
    document = json.loads(dump_votes(KEY, VOTES))
    document["votes"][1] |= change
    with pytest.raises(Invalid, match=r"^unparsable:"):
        parse_votes(json.dumps(document), KEY)
