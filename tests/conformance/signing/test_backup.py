"""Rehearses the backup of the slashing-protection database."""

from pathlib import Path
from subprocess import CalledProcessError

import pytest

from tests.kit.runbooks import run_section
from tests.kit.signing.key_folder import write_key_folder
from tests.kit.signing.values import INPUT_HASH, make_vote
from zarathustra.core.errors import Invalid
from zarathustra.signing.vote_log import VoteLog


def test_restored_database_refuses_to_contradict_both_saved_and_newer_votes(tmp_path: Path) -> None:
    key = write_key_folder(tmp_path / "keys").voting_key
    for task, name in enumerate(("old", "new"), 1):
        with VoteLog(tmp_path / name, key) as log:
            log.record(make_vote(task=task), INPUT_HASH)
    run_section("Back up the votes", tmp_path, VOTE_LOG_FILE="old")
    with VoteLog(tmp_path / "old", key), pytest.raises(CalledProcessError):  # and the earlier backup must survive that
        run_section("Back up the votes", tmp_path, VOTE_LOG_FILE="old")
    run_section("Restore the votes", tmp_path, VOTE_LOG_FILE="new")
    with VoteLog(tmp_path / "new", key) as log:
        for task in (1, 2):
            with pytest.raises(Invalid, match="already_voted"):
                log.record(make_vote(task=task, approved=False), INPUT_HASH)
