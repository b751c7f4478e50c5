"""Tests of the relayer's database."""

import sqlite3
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from services.relayer.board_rows import name_predictions
from services.relayer.database import FILE_NAME, Database
from services.relayer.settings import Settings
from services.relayer.tables.models import Models
from zarathustra.core.errors import Invalid
from zarathustra.relaying.codes import Problem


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


def test_default_limit_holds_three_models_of_5_mib_from_each_of_1000_entrants(tmp_path, monkeypatch):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=20 << 30))
    with closing(Database(tmp_path, b"key", max_stored_bytes=Settings.max_stored_bytes)) as database:
        assert database.measure_room(1) > 3_000 * (5 << 20)


def list_columns(database):
    query = "SELECT tbl_name, info.* FROM sqlite_master, pragma_table_info(sqlite_master.name) AS info"
    return set(map(tuple, database.read(query)))


def test_version_2_is_upgraded_with_its_predictions_and_the_order_of_its_models(tmp_path):
    with closing(sqlite3.connect(tmp_path / FILE_NAME)) as old, old:
        old.executescript(Path(__file__).with_name("schema_2.sql").read_text())
        old.executescript(
            "INSERT INTO uploads VALUES (1, x'aa', x'0b', -1, 7), (1, x'aa', x'0c', -2, 8), (2, x'aa', x'0c', -2, 8);"
            "INSERT INTO board VALUES (1, x'aa', -1, 7, x'0b', x'51'), (2, x'aa', -2, 8, x'0c', x'52');"
            "INSERT INTO files VALUES (1, 'predictions/aa', 1, x'31'), (2, 'predictions/aa', 1, x'32');"
        )
        old.executemany(
            "INSERT INTO models (commitment, min_gain, signature, is_early, sender, file, cid, salt, obstacle,"
            " attempts, problem) VALUES (?, 1, x'', 1, x'', '', '', x'', '', 0, '')",
            ["z", "a"],
        )
    for _start in range(2):
        with open_database(tmp_path) as database, open_database(tmp_path / "new") as new:
            assert list_columns(database) == list_columns(new)
            assert dict(database.read("SELECT commitment, sequence FROM models")) == {"z": 1, "a": 2}
            assert [row[0] for row in database.read("SELECT signature FROM uploads")] == [b"Q", None, b"R"]
            assert database.read_file(1, name_predictions(b"\xaa", b"\x0b")) == b"1"
            assert database.read_file(2, name_predictions(b"\xaa", b"\x0c")) == b"2"


def test_version_1_is_upgraded_to_the_current_tables_with_its_amounts(tmp_path):
    with closing(sqlite3.connect(tmp_path / FILE_NAME)) as old, old:
        old.executescript(Path(__file__).with_name("schema_1.sql").read_text())
        for number, (project_id, state, ended_at) in enumerate(
            [(1, "paid", None), (1, "sending", None), (1, "lost", 7), (2, "lost", 8), (2, "returned", 9)]
        ):
            values = project_id, number, str(10**20), state, ended_at
            old.execute("INSERT INTO bonds VALUES (?, ?, x'00', ?, '3', 0, ?, ?)", values)
    for _start in range(2):
        with open_database(tmp_path) as database, open_database(tmp_path / "new") as new:
            assert list_columns(database) == list_columns(new)
            loans = database.read("SELECT reserved, staked, lost, fees, coalesce(ended_at, 0) FROM loans")
            assert [[*map(int, row)] for row in loans] == [[2 * 10**20, 10**20, 10**20, 9, 0], [0, 0, 10**20, 6, 9]]


@pytest.mark.parametrize(
    ("stored", "problem"),
    [
        ("the relayer has replaced this model with a later one", Problem.REPLACED),
        ("the relayer has replaced this entry with a later one", Problem.REPLACED),
        ("the encrypted file does not contain the registered model", Problem.UNREADABLE),
        ("the encrypted file does not contain the registered entry", Problem.UNREADABLE),
        ("this entry is not one of those that count", Problem.NOT_CHOSEN),
        ("the released test set does not contain the key that decrypts the entry", Problem.WRONG_KEY),
        ("the model was not registered before the deadline", Problem.NOT_REGISTERED),
        ("the model does not fit the project: wrong shape", Problem.INVALID),
        ("", Problem.NONE),
    ],
)
@pytest.mark.parametrize("version", [1, 2, 3])
def test_stored_sentences_become_codes(tmp_path, version, stored, problem):
    with closing(sqlite3.connect(tmp_path / FILE_NAME)) as old, old:
        old.executescript(f"BEGIN; {Path(__file__).with_name(f'schema_{version}.sql').read_text()}")
        required = old.execute("SELECT name FROM pragma_table_info('models') WHERE `notnull`")
        row = {name: 0 for (name,) in required} | {"project": 1, "account": b"a", "commitment": b"c", "problem": stored}
        old.execute(f"INSERT INTO models ({', '.join(row)}) VALUES (:{', :'.join(row)})", row)  # noqa: S608
    for _start in range(2):
        with open_database(tmp_path) as database, open_database(tmp_path / "new") as new:
            assert list_columns(database) == list_columns(new)
            model = Models(database).find(1, b"a", b"c")
            assert (model.problem, model.problem_detail) == (problem, stored if problem is Problem.INVALID else "")
