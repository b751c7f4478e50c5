"""Tests of the relayer's database."""

from contextlib import closing

import pytest

from services.relayer.database import FILE_NAME, Database
from zarathustra.core.errors import Invalid


def open_database(folder, identity=b"key"):
    return closing(Database(folder, identity, max_stored_bytes=800))


def test_second_relayer_and_another_key_cannot_open_the_database(tmp_path):
    with open_database(tmp_path), pytest.raises(Invalid, match="another relayer"):
        open_database(tmp_path)
    with pytest.raises(Invalid, match="another key or network"):
        open_database(tmp_path, b"other")
    assert (tmp_path / FILE_NAME).stat().st_mode & 0o077 == 0


def test_failed_transaction_writes_nothing(tmp_path):
    with open_database(tmp_path) as database:
        with pytest.raises(Invalid), database.transaction():  # noqa: PT012
            database.write_file(1, "model", b"x")
            database.read_file(1, "missing")
        assert database.count_stored_bytes() == 0


def test_leaderboards_and_other_competitions_leave_room_for_models(tmp_path):
    with open_database(tmp_path) as database:
        for project_id in range(4):
            database.validate_room(project_id, 100, is_claim=False)
            database.write_file(project_id, "labels", bytes(100))
        database.validate_room(0, 100, is_claim=True)
        for project_id, size, is_claim in ((9, 1, False), (0, 101, True)):
            with pytest.raises(Invalid, match="no room"):
                database.validate_room(project_id, size, is_claim=is_claim)
