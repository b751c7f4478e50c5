"""Tests for the slashing-protection database, which allows one vote per task, attempt and input hash.

The guarantee must hold across restarts, threads, processes and `kill -9`.
"""

import sqlite3
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from tests.kit.full_disk import limit_files
from tests.kit.paths import ROOT
from tests.kit.signing.values import INPUT_HASH, make_signer, make_vote, open_log
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlsPublicKey
from zarathustra.core.vote import Vote
from zarathustra.signing.backends import load_backend
from zarathustra.signing.vote_log import VERSION, VoteLog

FAST = load_backend("fast")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "votes.db"


@contextmanager
def running_signer(mode: str, path: Path) -> Iterator[subprocess.Popen[str]]:
    """Start a signer process, wait until it reports that it is ready, and kill it when the block ends."""
    process = subprocess.Popen(  # noqa: S603  our own module and arguments
        [sys.executable, "-m", "tests.kit.signing.signer_process", mode, str(path)],
        cwd=ROOT,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        assert process.stdout.readline().strip() in {"ready", "signing"}
        yield process
    finally:
        process.kill()
        process.wait(timeout=30)
        process.stdin.close()
        process.stdout.close()


def test_full_disk_is_a_retryable_error_and_loses_no_vote(path: Path) -> None:
    with open_log(path) as log:
        log.record(make_vote(), INPUT_HASH)
        with limit_files(100):
            with pytest.raises(Retry, match=r"^store_full:"):
                log.record(make_vote(task=2), INPUT_HASH)
            with pytest.raises(Retry):
                log.learn([(make_vote(task=2), INPUT_HASH)])
        log.record(make_vote(task=2), INPUT_HASH)
        assert len(log.list_votes()) == 2


def test_opening_the_log_reports_a_full_disk(path: Path) -> None:
    with limit_files(100), pytest.raises(Invalid, match="is its disk full"):
        open_log(path)


@pytest.mark.parametrize(
    "other", [make_vote(approved=False), make_vote(evaluation=2), make_vote(evaluation=2, approved=False)]
)
def test_conflicting_vote_for_the_same_attempt_is_rejected(path: Path, other: Vote) -> None:
    with open_log(path) as log:
        log.record(make_vote(), INPUT_HASH)
        with pytest.raises(Invalid, match=r"^already_voted:"):
            log.record(other, INPUT_HASH)
        log.record(make_vote(), INPUT_HASH)  # the rejected vote changed nothing


def test_vote_for_another_task_attempt_or_input_does_not_conflict(path: Path) -> None:
    with open_log(path) as log:
        log.record(make_vote(), INPUT_HASH)
        log.record(make_vote(task=2, approved=False), INPUT_HASH)
        log.record(make_vote(attempt=1, approved=False), INPUT_HASH)
        log.record(make_vote(approved=False), b"\x20" * 32)  # a reorg changed the seed, so the old vote does not apply


def test_input_hash_of_the_wrong_length_is_rejected(path: Path) -> None:
    with open_log(path) as log, pytest.raises(Invalid):
        log.record(make_vote(), INPUT_HASH[:-1])


FIRST_FORMAT = """
CREATE TABLE owner (only_row INTEGER PRIMARY KEY CHECK (only_row = 1), public_key BLOB NOT NULL) STRICT;
CREATE TABLE votes (
    task_id BLOB NOT NULL, attempt INTEGER NOT NULL, input_hash BLOB NOT NULL, evaluation_hash BLOB NOT NULL,
    approved INTEGER NOT NULL, PRIMARY KEY (task_id, attempt, input_hash)
) STRICT, WITHOUT ROWID;
"""


def test_unversioned_log_keeps_its_votes(path: Path) -> None:
    vote = make_vote()
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.executescript(FIRST_FORMAT)
        row = (vote.task_id, vote.attempt, INPUT_HASH, vote.evaluation_hash, vote.approved)
        connection.execute("INSERT INTO votes VALUES (?, ?, ?, ?, ?)", row)
    for _start in range(2):
        with open_log(path) as log:
            assert log.list_votes() == [(vote, INPUT_HASH)]
            with pytest.raises(Invalid):
                log.record(make_vote(approved=False), INPUT_HASH)


def test_columns_added_by_a_newer_release_are_tolerated(path: Path) -> None:
    open_log(path).close()
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("ALTER TABLE votes ADD COLUMN signed_ms INTEGER")
        connection.execute("ALTER TABLE owner ADD COLUMN name TEXT")
    with open_log(path) as log:
        log.record(make_vote(), INPUT_HASH)
        log.learn([(make_vote(task=2), INPUT_HASH)])
        assert len(log.list_votes()) == 2


def test_log_from_a_newer_release_is_left_unchanged_and_rejected_with_recovery_steps(path: Path) -> None:
    with open_log(path) as log:
        log.record(make_vote(), INPUT_HASH)
    with closing(sqlite3.connect(path)) as connection:
        connection.execute(f"PRAGMA user_version = {VERSION + 1}")
    before = path.read_bytes()
    with pytest.raises(Invalid, match=r"Run that release again.*export-votes.*import-votes") as caught:
        open_log(path)
    assert caught.value.reason is Reason.BAD_SETTING
    assert path.read_bytes() == before


def test_log_of_another_key_is_rejected(path: Path) -> None:
    open_log(path).close()
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        VoteLog(path, BlsPublicKey(b"\x99" * 48))


def test_file_that_is_not_a_database_is_rejected(path: Path) -> None:
    path.write_bytes(b"not a database " * 100)
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        open_log(path)


def test_new_log_is_readable_only_by_its_owner(path: Path) -> None:
    open_log(path).close()
    assert path.stat().st_mode & 0o077 == 0


def test_log_cannot_be_opened_twice_in_one_process(path: Path) -> None:
    with open_log(path):
        with pytest.raises(Invalid) as caught:
            open_log(path)
        assert "Run one signer per operator" in str(caught.value)


def test_log_is_locked_until_the_process_that_holds_it_exits(path: Path) -> None:
    with running_signer("hold", path), pytest.raises(Invalid, match=r"^bad_setting:"):
        open_log(path)
    open_log(path).close()  # kill −9 left no lock behind


async def test_vote_recorded_just_before_sigkill_still_blocks_a_conflicting_vote(path: Path) -> None:
    with running_signer("stuck", path):
        pass
    with open_log(path) as log:
        signer = make_signer(log, FAST)
        with pytest.raises(Invalid, match=r"^already_voted:"):
            await signer.sign_vote(make_vote(evaluation=1, approved=False), INPUT_HASH)
        signature = await signer.sign_vote(make_vote(evaluation=1), INPUT_HASH)
    assert len(signature) == 96


def test_only_one_of_concurrent_conflicting_votes_is_recorded(path: Path) -> None:
    votes = [make_vote(evaluation=number, approved=bool(number % 2)) for number in range(1, 9)]
    barrier = threading.Barrier(len(votes))

    def attempt(number: int) -> bool:
        barrier.wait(timeout=30)
        try:
            log.record(votes[number], INPUT_HASH)
        except Invalid:
            return False
        return True

    with open_log(path) as log, ThreadPoolExecutor(len(votes)) as pool:
        assert sum(pool.map(attempt, range(len(votes)))) == 1


@pytest.mark.parametrize("statement", ["DELETE FROM votes", "UPDATE votes SET approved = 0"])
def test_database_triggers_reject_changes_by_other_programs(path: Path, statement: str) -> None:
    with open_log(path) as log:
        log.record(make_vote(), INPUT_HASH)
    connection = sqlite3.connect(path)
    try:
        with pytest.raises(sqlite3.IntegrityError, match="append-only"):
            connection.execute(statement)
    finally:
        connection.close()


def test_database_is_configured_to_sync_every_vote_to_disk(path: Path) -> None:
    """WAL with synchronous=NORMAL would lose the last votes in a power cut."""
    with open_log(path) as log:
        connection = log._connection
        assert connection.execute("PRAGMA journal_mode").fetchone() == ("wal",)
        assert connection.execute("PRAGMA synchronous").fetchone() == (2,)
