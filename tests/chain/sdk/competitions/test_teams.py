"""Tests that one account can enter from several machines, one after another or at the same time."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from math import inf
from unittest.mock import patch

import pytest
import pytest_asyncio

from tests.kit.chain.competition import BAD, BEST, GOOD, PRIZE_ARTEFACTS, PRIZE_TERMS, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER
from tests.kit.entrants import Entrants
from tests.kit.relayer import add_release_key, release_with_real_check, run_relayer
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.competition import Stage
from zarathustra.core.errors import Invalid
from zarathustra.sdk.competitions.entrant import pending, registrar, registration
from zarathustra.sdk.competitions.entrant.choosing import choose_entries
from zarathustra.sdk.competitions.entrant.leaving import Leaver, fetch_relayed_position
from zarathustra.sdk.competitions.entrant.payee import PrizeWallet
from zarathustra.sdk.competitions.entrant.positions import list_tickets
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.entrant.registrar import Registrar
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PAY_TO = {"pay_to": b"\x77" * 20, "must_encrypt": True}


@pytest_asyncio.fixture
async def machines(market, tmp_path, monkeypatch, request) -> AsyncIterator[list[Entrants]]:
    """Two machines with the same keys and separate ticket folders."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(registrar, "POLL_SECONDS", 0.05)
    async with prepare_contest(market, tmp_path) as prepared:
        terms = replace(PRIZE_TERMS, **getattr(request, "param", {}))
        contest = await add_release_key(replace(prepared, artefacts=PRIZE_ARTEFACTS)).publish(terms)
        async with run_relayer(contest) as relayer:
            yield [Entrants(replace(contest, folder=tmp_path / name), [relayer.url], [relayer]) for name in "ab"]


def interleave(monkeypatch, owner, method, interruption) -> None:
    """Run a teammate's whole command just before the next call of a method."""

    async def call_late(*arguments, **options):
        monkeypatch.setattr(owner, method, original)
        await interruption
        return await original(*arguments, **options)

    original = getattr(owner, method)
    monkeypatch.setattr(owner, method, call_late)


def open_preferences(machine: Entrants) -> PreferencesFile:
    client = machine.open(0)
    return PreferencesFile(client.reader, client.address, machine.contest.tickets(0), 1)


async def join(machine: Entrants, model: bytes, **options) -> None:
    owner = replace(machine.contest.owner, sign=lambda digest: sign_digest(ACCOUNTS[OWNER], digest))
    await machine.enter(0, model, join_code=(await invite(owner, 1, 1))[0].code, **options)


async def enter_until(machine: Entrants, model: bytes, step: str, **options) -> None:
    """Submit a model, and interrupt the command at a method of `Registrar`."""
    with patch.object(Registrar, step, side_effect=InterruptedError), pytest.raises(InterruptedError):
        await machine.enter(0, model, **options)


async def list_counting(machine: Entrants) -> set[str]:
    entries = await choose_entries(machine.open(0), machine.contest.tickets(0), 1, None, print)
    return {cid for cid, counts in entries.items() if counts}


async def test_claim_with_its_own_bond_is_revealed_from_another_machine(machines):
    old, new = machines
    ticket = (await old.enter(0, BEST, is_free=False)).ticket
    await release_with_real_check(old.contest)
    assert (await old.resume(0)).is_bond_at_risk
    await old.contest.end_claims()
    with pytest.raises(Invalid, match="the same account and the same file"):
        await new.enter(0, GOOD)
    await new.enter(0, BEST)
    (new.contest.tickets(0).path / ticket.name).write_text("damaged")
    await new.enter(0, BEST)
    assert (await new.resume(0)).stage is Stage.VERIFYING


async def test_entry_without_a_wallet_is_claimed_for_its_account(machines):
    machine = machines[0]
    await machine.fund(0, 0)
    assert (await machine.enter(0, BEST)).holders
    assert (await machine.resume(0)).is_held
    await release_with_real_check(machine.contest)
    await machine.registering[0].work()
    [claim] = await machine.contest.reader.holdout.fetch_claims(1)
    assert claim.author == machine.open(0).address != claim.payer


async def test_entrant_that_chooses_to_pay_keeps_its_entry(machines):
    assert not (await machines[0].enter(0, GOOD, is_free=False)).holders
    assert (await machines[0].enter(1, BEST)).holders


@pytest.mark.parametrize(("is_private", "is_free"), [(True, None), (True, False), (False, None)])
async def test_restored_entry_keeps_its_privacy(machines, is_private, is_free):
    old, new = machines
    await old.enter(0, BEST, is_private=is_private, is_free=is_free)
    ticket = (await new.enter(0, BEST)).ticket
    assert open_preferences(new).load().is_private(ticket) == is_private
    await new.enter(0, BEST)
    assert not open_preferences(new).load().is_private(ticket)


async def test_overtaken_teammate_still_leaves_its_entry(machines, monkeypatch):
    ada, bob = machines
    interleave(monkeypatch, Leaver, "leave", bob.enter(0, GOOD, **PAY_TO))
    await ada.enter(0, BEST, **PAY_TO)
    assert [(await one.resume(0)).is_held for one in machines] == [True, True]
    assert ada.warnings + bob.warnings == ""


async def test_overlapping_commands_of_one_machine_keep_each_others_wishes(machines, monkeypatch):
    machine = machines[0]
    interleave(monkeypatch, registration, "fetch_release_key", machine.enter(0, GOOD, is_private=True, **PAY_TO))
    await machine.enter(0, BEST, **PAY_TO)
    saved = open_preferences(machine).load()
    assert (saved.encrypted, saved.private) == ((compute_cid(GOOD), compute_cid(BEST)), (compute_cid(GOOD),))


async def test_wallet_that_replaces_an_overlapping_commands_wallet_needs_confirmation(machines, monkeypatch):
    file, first, second = open_preferences(machines[0]), b"\x77" * 20, b"\x88" * 20
    wallet = PrizeWallet(machines[0].open(0), file, 1, print)
    interleave(monkeypatch, PrizeWallet, "_may_replace", wallet.save(first))
    await wallet.save(second)
    assert (file.load().payee.address, file.load().is_changing_payee) == (second, True)


async def test_overtaken_command_reports_the_wallet_that_gets_the_prize(machines, monkeypatch):
    machine, later = machines[0], b"\x88" * 20
    interleave(monkeypatch, Registrar, "register", machine.enter(0, GOOD, pay_to=later, must_encrypt=True))
    overtaken = await machine.enter(0, BEST, **PAY_TO)
    assert overtaken.pay_to == later
    assert f"changed your wallet to 0x{later.hex()}" in machine.warnings


async def test_refused_submission_says_that_the_old_wallet_stays_until_it_is_corrected(machines):
    machine, later = machines[0], b"\x88" * 20
    await machine.enter(0, GOOD, **PAY_TO)
    await release_with_real_check(machine.contest)
    with pytest.raises(Invalid, match="too late to register") as refused:
        await machine.enter(0, BEST, pay_to=later, must_encrypt=True)
    assert f"goes to 0x{PAY_TO['pay_to'].hex()}" in refused.value.__notes__[-1]
    corrected = b"\x99" * 20
    await machine.enter(0, GOOD, pay_to=corrected, must_encrypt=True)
    assert {"pay_to": corrected} in [notice.facts for notice in machine.notices]


async def test_parallel_writers_of_the_preferences_lose_no_submission(machines):
    file, cids = open_preferences(machines[0]), {compute_cid(bytes([number])) for number in range(32)}
    await asyncio.gather(*(asyncio.to_thread(file.save_submission, cid) for cid in cids))
    assert {one.cid for one in file.load().submitted} == cids


@pytest.mark.parametrize("machines", [{"invited_entries": 2}], indirect=True)
async def test_teammates_who_submit_at_once_each_get_a_slot(machines, monkeypatch):
    async def count_entries(machine: Entrants, names=None) -> list[bool]:
        return list((await choose_entries(machine.open(0), machine.contest.tickets(0), 1, names, print)).values())

    ada, bob = machines
    await join(ada, BAD)
    interleave(monkeypatch, Registrar, "choose", bob.enter(0, GOOD))
    best = (await ada.enter(0, BEST)).ticket.parameters_cid
    assert (await count_entries(ada), await count_entries(bob)) == ([False, True], [True])
    assert (await count_entries(ada, [best]), await count_entries(bob)) == ([False, True], [True])

    interleave(monkeypatch, registrar, "fetch_admission", bob.enter(0, square_parameters(noise=0.7)))
    await ada.enter(0, BAD)
    assert await count_entries(ada) == [True, True]


@pytest.mark.parametrize("machines", [{"invited_entries": 2}], indirect=True)
async def test_interrupted_entry_is_resumed_although_an_earlier_command_ended_after_it(machines, monkeypatch):
    machine = machines[0]
    await join(machine, BAD)

    async def enter_and_stop():
        monkeypatch.setattr(pending, "LAST_MINUTES_SECONDS", inf)
        await enter_until(machine, BEST, "store")
        assert "not finished, because the deadline is near" in machine.warnings

    interleave(monkeypatch, Registrar, "choose", enter_and_stop())
    await machine.enter(0, GOOD)
    await machine.resume(0)
    assert await list_counting(machine) == {compute_cid(GOOD), compute_cid(BEST)}


@pytest.mark.parametrize("machines", [{"invited_entries": 2}], indirect=True)
async def test_entry_is_resumed_as_soon_as_it_has_a_ticket(machines):
    machine = machines[0]
    await join(machine, BAD)
    await enter_until(machine, BEST, "register")
    client, folder = machine.open(0), machine.contest.tickets(0)
    listed = await fetch_relayed_position(client.reader, folder, list_tickets(client, folder, 1))
    assert listed.stage is Stage.UNREGISTERED
    await machine.resume(0)
    assert any(notice.label == "resumes" and compute_cid(BEST) in notice.text for notice in machine.notices)
    assert await list_counting(machine) == {compute_cid(BAD), compute_cid(BEST)}


@pytest.mark.parametrize("machines", [{"invited_entries": 2}], indirect=True)
@pytest.mark.parametrize("command", ["submit", "choose"])
async def test_later_command_finishes_an_interrupted_entry_and_names_its_wallet(machines, command):
    machine, aborted = machines[0], b"\x88" * 20
    await join(machine, BAD, **PAY_TO)
    for _attempt in range(2):
        await enter_until(machine, BEST, "register", pay_to=aborted, must_encrypt=True)
    assert await list_counting(machine) == {compute_cid(BAD)}
    if command == "submit":
        await machine.enter(0, GOOD)
    else:
        await machine.choose(0, [])
    assert compute_cid(BEST) in await list_counting(machine)
    assert [notice.facts for notice in machine.notices if notice.label == "sets wallet"] == [{"pay_to": aborted}]
