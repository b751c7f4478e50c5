"""Tests that ticket files are written once and atomically, and are readable only by their owner."""

import json
import os
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.full_disk import limit_files
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Recipients
from zarathustra.core.types import MAX_OPERATORS, Address, BlockNumber, Cid, ProjectId
from zarathustra.sdk.submissions.tickets import (
    MAX_TICKET_BYTES,
    Seal,
    Ticket,
    TicketFolder,
    encode_ticket,
    load_ticket,
    parse_ticket,
)

TICKET = Ticket(
    chain_id=31337,
    market=Address(b"\x11" * 20),
    contributor=Address(b"\x22" * 20),
    project_id=ProjectId(7),
    parameters_cid=Cid("bafkreibupl3ocy5dbtayhfcufrkk6ndrmacm4aoms3edylyw2eaqgcsgmu"),
    salt=b"\x33" * 32,
    drawn_at=BlockNumber(99),
)
SEAL = Seal(TICKET.parameters_cid, b"secret!!" * 4, Recipients(1, (b"\x55" * 32,)))


def list_open(folder: TicketFolder, ticket: Ticket = TICKET) -> list[Ticket]:
    deployment = replace(DEPLOYMENT, chain_id=ticket.chain_id, model_submission=ticket.market)
    return [ticket for _path, ticket in folder.list_open(deployment, ticket.contributor).tickets]


def test_new_ticket_is_readable_only_by_its_owner(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path / "a" / "tickets")
    path = folder.create(TICKET)
    assert load_ticket(path) == TICKET
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert stat.S_IMODE(path.parent.stat().st_mode) == 0o700
    assert os.listdir(path.parent) == [path.name]


def test_sealed_ticket_for_the_largest_operator_set_round_trips_and_hides_its_key(tmp_path: Path) -> None:
    recipients = Recipients(3, tuple(bytes([number]) * 32 for number in range(MAX_OPERATORS)))
    ticket = replace(TICKET, seal=replace(SEAL, recipients=recipients)).with_price(2**96 - 1)
    assert load_ticket(TicketFolder(tmp_path).create(ticket)) == ticket
    assert "secret" not in repr(ticket)


@pytest.mark.parametrize(
    "damage",
    [{"key": "0x11"}, {"price": 5}, {"price": str(2**96)}, {"recipients": []}, {"recipients": [7]}, {"model_cid": "x"}],
)
def test_damaged_sealed_ticket_is_refused_without_quoting_its_key(damage: dict[str, object]) -> None:
    document = json.loads(encode_ticket(replace(TICKET, seal=SEAL).with_price(5)))
    with pytest.raises(Invalid, match=r"^bad_ticket:") as caught:
        parse_ticket(json.dumps(document | damage))
    assert SEAL.key.hex() not in str(caught.value)


def test_existing_ticket_is_not_overwritten(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path)
    path = folder.create(TICKET)
    content = path.read_bytes()
    with pytest.raises(Invalid, match=r"^bad_ticket:"):
        folder.create(replace(TICKET, drawn_at=BlockNumber(100)))  # the same commitment
    assert path.read_bytes() == content
    assert os.listdir(tmp_path) == [path.name]


def test_same_file_with_another_salt_gets_its_own_ticket(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path)
    other = replace(TICKET, salt=b"\x44" * 32)
    assert folder.create(TICKET) != folder.create(other)
    assert set(list_open(folder)) == {TICKET, other}


def test_full_disk_leaves_no_partial_ticket(tmp_path: Path) -> None:
    with limit_files(4_096), pytest.raises(Invalid, match=r"^bad_ticket:"):
        TicketFolder(tmp_path).create(TICKET, bytes(10_000))
    assert os.listdir(tmp_path) == []


def test_ticket_folder_that_is_a_file_is_an_error_not_an_empty_list(tmp_path: Path) -> None:
    (tmp_path / "tickets").write_text("")
    folder = TicketFolder(tmp_path / "tickets")
    for use in (folder.create, lambda _ticket: list_open(folder)):
        with pytest.raises(Invalid, match=r"^bad_ticket:"):
            use(TICKET)


def test_open_tickets_exclude_other_accounts_and_networks(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path)
    others = (
        replace(TICKET, chain_id=1),
        replace(TICKET, market=Address(b"\x55" * 20)),
        replace(TICKET, contributor=Address(b"\x66" * 20)),
    )
    for ticket in (TICKET, *others):
        folder.create(ticket)
    assert list_open(folder) == [TICKET]


def test_corrupt_ticket_does_not_hide_the_others(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path)
    folder.create(TICKET)
    damaged = tmp_path / f"{TICKET.chain_id}-1-damaged.json"
    damaged.write_text("{")
    assert list_open(folder) == [TICKET]
    [failure] = folder.list_open(DEPLOYMENT, TICKET.contributor).failures
    assert failure.details["path"] == damaged


def test_finishing_a_ticket_archives_it_idempotently(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path)
    path = folder.create(TICKET)
    folder.finish(path)
    folder.finish(path)
    assert list_open(folder) == []
    assert load_ticket(tmp_path / "finished" / path.name) == TICKET


def test_finishing_in_an_unwritable_folder_fails_and_keeps_the_ticket(tmp_path: Path) -> None:
    folder = TicketFolder(tmp_path)
    path = folder.create(TICKET)
    (tmp_path / "finished").write_text("")
    with pytest.raises(Invalid, match=r"^bad_ticket:"):
        folder.finish(path)
    assert list_open(folder) == [TICKET]


def changed(**changes: object) -> str:
    return json.dumps({**json.loads(encode_ticket(TICKET)), **changes})


@pytest.mark.parametrize(
    ("text", "word"),
    [
        ("", "JSON"),
        ("[" * 100_000, "JSON"),
        ("[]", "ticket/1"),
        ("{}", "ticket/1"),
        (changed(format="ticket/3"), "ticket/1"),
        (changed(project_id=-1), "project_id"),
        (changed(project_id=True), "project_id"),
        (changed(project_id=1.0), "project_id"),
        (changed(chain_id=None), "chain_id"),
        (changed(salt="0x33"), "salt has 1 bytes instead of 32"),
        (changed(salt="0xzz"), "salt"),
        (changed(salt=5), "salt"),
        (changed(market="0x11"), "market"),
        (changed(parameters_cid="hello"), "parameters_cid"),
        (changed(drawn_at="9"), "drawn_at"),
    ],
)
def test_malformed_ticket_error_names_the_problem(text: str, word: str) -> None:
    with pytest.raises(Invalid) as caught:
        parse_ticket(text)
    assert caught.value.reason is Reason.BAD_TICKET
    assert word in caught.value.message


def test_binary_oversized_missing_or_directory_ticket_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "binary").write_bytes(b"\xff\xfe")
    (tmp_path / "long").write_bytes(b" " * (MAX_TICKET_BYTES + 1))
    for path in (tmp_path / "binary", tmp_path / "long", tmp_path / "none.json", tmp_path):
        with pytest.raises(Invalid, match=r"^bad_ticket:") as caught:
            load_ticket(path)
        assert caught.value.details["path"] == path
