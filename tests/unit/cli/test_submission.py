"""Tests for the `zarathustra submission` cases that finish before any RPC request."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from tests.kit.chain.deployment import build_record
from zarathustra.cli.context import Steps
from zarathustra.cli.contributor import follow, listing, session
from zarathustra.cli.contributor.notices import print_notice
from zarathustra.cli.contributor.submission import submission
from zarathustra.cli.errors import describe_error
from zarathustra.core.competition import Phase, Stage, TaskKind
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Cid, ProjectId, SubmissionIndex
from zarathustra.sdk.competitions.entrant.positions import Position
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.submissions.flow import Standing
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, read_address, save_ecdsa_keystore

CID = Cid("bafkreibupl3ocy5dbtayhfcufrkk6ndrmacm4aoms3edylyw2eaqgcsgmu")


@pytest.fixture
def options(tmp_path: Path) -> list[str]:
    """CLI options for a network file, an account and an empty ticket folder."""
    files = {name: tmp_path / name for name in ("network", "key-file", "password-file", "tickets")}
    save_network(NetworkFile(("http://node",), "http://store", build_record()), files["network"])
    files["password-file"].write_text("correct horse")
    save_ecdsa_keystore(files["key-file"], EcdsaSecretKey.generate(), "correct horse", cost=KeystoreCost.DEVELOPMENT)
    return [word for name, path in files.items() for word in (f"--{name}", str(path))]


def test_submit_with_a_wrong_password_says_that_nothing_was_paid(options: list[str], tmp_path: Path) -> None:
    (tmp_path / "model").write_bytes(bytes(8) + b"{}")
    (tmp_path / "password-file").write_text("battery staple")
    error = CliRunner().invoke(submission, ["submit", "1", str(tmp_path / "model"), *options]).exception
    assert isinstance(error, Invalid)
    assert error.reason is Reason.BAD_SETTING
    assert describe_error(error).endswith("\nNothing was paid.")


def test_resume_handles_paid_tickets_with_the_nearest_deadline_first() -> None:
    ticket = Ticket(1, Address(bytes(20)), Address(bytes(20)), ProjectId(1), Cid("bafk"), bytes(32), BlockNumber(1))
    index = SubmissionIndex(1)
    unpaid, waiting = Standing(ticket, BlockNumber(9)), Standing(ticket, BlockNumber(9), index)
    later, urgent = (replace(waiting, reveal_until=BlockNumber(last)) for last in (20, 10))
    assert sorted([unpaid, waiting, later, urgent], key=lambda one: one.urgency) == [urgent, later, waiting, unpaid]


def test_json_list_includes_interrupted_submissions(
    options: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The chain lookups are stubbed to report no submissions for the account."""

    async def answer(value: object) -> object:
        return value

    monkeypatch.setattr(listing, "is_in_competition", lambda *_: answer(value=False))
    monkeypatch.setattr(listing, "is_unfinished", lambda *_: answer(value=True))
    monkeypatch.setattr(listing, "list_submissions", lambda *_, **__: answer(value=[]))
    monkeypatch.setattr(listing, "find_missing_tickets", lambda *_: answer(value=[]))
    monkeypatch.setattr(listing, "_fetch_lists", lambda *_: answer(value=[]))
    record, me = build_record(), read_address(tmp_path / "key-file")
    place = record.chain_id, record.deployment.model_submission, me
    path = TicketFolder(tmp_path / "tickets").create(Ticket(*place, ProjectId(1), CID, bytes(32), BlockNumber(1)))
    words = [word for word in options if "password" not in word]
    ended = CliRunner().invoke(submission, ["list", "--json", *words])
    assert json.loads(ended.stdout)[0]["interrupted"]["ticket"] == str(path)


def test_interrupted_entrant_is_told_once_to_submit_the_file_again(tmp_path, monkeypatch, capsys):
    async def fetch_states(_network, tickets):
        return [Position(1, SimpleNamespace(phase=Phase.REGISTRATION), Stage.REGISTERED)] * len(tickets), 12

    monkeypatch.setattr(session, "_fetch_submission_states", fetch_states)
    record, key, folder = build_record(), EcdsaSecretKey.generate(), TicketFolder(tmp_path)
    place = record.chain_id, record.deployment.model_submission, compute_address(key)
    for salt in (b"a" * 32, b"b" * 32):
        folder.create(Ticket(*place, ProjectId(1), CID, salt, BlockNumber(1)))
    facts = session.Session(NetworkFile(("http://node",), "http://store", record).network, key, folder).explain()
    assert [entry["stage"] for entry in facts] == ["registered", "registered"]
    assert capsys.readouterr().err.count("submit it again") == 1


@pytest.mark.parametrize("has_prize", [True, False])
def test_interrupted_entrant_gets_the_date_to_come_back_for_a_prize(tmp_path, monkeypatch, capsys, has_prize):
    async def fetch_states(_network, _tickets):
        competition = SimpleNamespace(phase=Phase.REGISTRATION, release_from=2_000_000_000)
        return [Position(1, competition, Stage.REGISTERED, has_prize=has_prize)], 12

    monkeypatch.setattr(session, "_fetch_submission_states", fetch_states)
    record, key, folder = build_record(), EcdsaSecretKey.generate(), TicketFolder(tmp_path)
    place = record.chain_id, record.deployment.model_submission, compute_address(key)
    folder.create(Ticket(*place, ProjectId(1), CID, bytes(32), BlockNumber(1)), b"model")
    session.Session(NetworkFile(("http://node",), "http://store", record).network, key, folder).explain()
    assert (f"resume --wait` by {format_date(2_000_000_000)}" in capsys.readouterr().err) == has_prize


def test_wallet_is_the_only_step_that_json_commands_print_on_standard_error(capsys):
    for notice in (Notice("picked", "1"), Notice("sets wallet", "0x88", {"pay_to": b"\x88"})):
        print_notice(Steps(as_json=True), notice)
    assert capsys.readouterr() == ("", "sets wallet     0x88\n")


def test_useless_model_is_not_blamed_on_the_metric() -> None:
    assert describe_error(Invalid(Reason.BAD_SCORE, "no better than a constant")).endswith("than a constant")


@pytest.mark.parametrize(
    ("deadline", "index", "role"), [(100, 0, "host"), (100, 2, "entrant"), (0, 0, "owner"), (0, 2, "contributor")]
)
async def test_show_names_the_author_by_its_role_in_the_project(deadline: int, index: int, role: str) -> None:
    async def fetch_competition(_: ProjectId) -> SimpleNamespace:
        return SimpleNamespace(deadline=deadline)

    reader = SimpleNamespace(holdout=SimpleNamespace(fetch_competition=fetch_competition))
    progress = SimpleNamespace(project_id=1, index=index, is_claim=bool(deadline and index), kind=TaskKind.OTHER)
    assert await follow._fetch_role(reader, progress) == role
