"""Tests that an outage or a second machine does not cost an invited account its best entry."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial
from itertools import count
from unittest.mock import patch

import pytest
import pytest_asyncio

from tests.kit.chain.competition import BAD, BEST, GOOD, PRIZE_TERMS, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER
from tests.kit.entrants import Entrants
from tests.kit.relayed_world import PAY_TO, WALLET
from tests.kit.relayer import BOARD_ARTEFACTS, LABELS, add_release_key, release_with_real_check, run_relayer
from tests.kit.waiting import within
from zarathustra.core.competition import Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.relaying.client import RelayedAccount
from zarathustra.sdk.competitions.entrant import public_scores, registrar, registration
from zarathustra.sdk.competitions.entrant.entry_lists import fetch_entry_list
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.signing.ecdsa import sign_digest

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

OUTAGE = Retry(Reason.RELAYER_FAILED, "bad gateway")
INVITED = replace(PRIZE_TERMS, invited_entries=1)
CLASS = replace(INVITED, pool=0, max_reward=0, guaranteed=0, reward_rule=RewardRule.FIXED, reward_rate=0)
UNENCRYPTED = {"pay_to": WALLET}


@pytest_asyncio.fixture
async def machine(market, tmp_path, monkeypatch, request) -> AsyncIterator[Entrants]:
    """A new machine of an account whose only slot has GOOD, which a relayer holds."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(registrar, "POLL_SECONDS", 0.05)
    terms, options = getattr(request, "param", (INVITED, PAY_TO))
    metadata = json.dumps(json.loads(BOARD_ARTEFACTS.metadata) | {"countsBest": terms is INVITED}).encode()
    async with prepare_contest(market, tmp_path) as prepared:
        draft = replace(prepared, artefacts=replace(BOARD_ARTEFACTS, metadata=metadata))
        contest = await (draft if options is UNENCRYPTED else add_release_key(draft)).publish(terms)
        [invitation] = await invite(replace(contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER])), 1, 1)
        async with run_relayer(contest) as relayer:
            await relayer.client.put_labels(1, LABELS)
            old, new = (Entrants(replace(contest, folder=tmp_path / name), [relayer.url], [relayer]) for name in "ab")
            await old.enter(0, GOOD, join_code=invitation.code, **options)
            yield new


async def gets_slot(machine: Entrants, model: bytes, **options) -> bool:
    entry = await machine.enter(0, model, **options)
    choice = await machine.contest.reader.holdout.fetch_choice(1, entry.ticket.contributor)
    assert entry.counts == (entry.ticket.commitment in choice.commitments)
    return entry.counts


def lose_views(monkeypatch, module, *, after: int = 0) -> None:
    async def fetch_views(*arguments):
        return await original(*arguments) if next(calls) < after else ([], [OUTAGE])

    original, calls = module.fetch_views, count()
    monkeypatch.setattr(module, "fetch_views", fetch_views)


async def test_missing_status_does_not_replace_the_best_entry(machine, monkeypatch):
    lose_views(monkeypatch, registrar, after=1)
    assert not await gets_slot(machine, BAD)
    lose_views(monkeypatch, registration)
    with pytest.raises(Retry, match="could replace your best or picked one"):
        await machine.enter(0, BEST)
    assert await gets_slot(machine, BEST, is_free=False)


async def test_missing_score_is_reported_and_a_late_one_counts(machine, monkeypatch):
    async def post_predictions(*arguments, **options):
        if next(calls) < 3:
            raise OUTAGE
        return await original(*arguments, **options)

    original, calls = public_scores.post_predictions, count()
    monkeypatch.setattr(public_scores, "post_predictions", post_predictions)
    assert not await gets_slot(machine, BEST, is_private=True, **PAY_TO)
    assert "a private entry has no public score" in machine.warnings
    assert not await gets_slot(machine, BEST, **PAY_TO)
    assert "could not be scored: bad gateway" in machine.warnings
    assert await gets_slot(machine, BEST, **PAY_TO)
    assert (next(calls), "has the best public score" in machine.warnings) == (4, False)


async def test_machine_without_the_wallet_leaves_its_entry_or_is_refused(machine, monkeypatch):
    with monkeypatch.context() as patches:
        lose_views(patches, registration)
        with pytest.raises(Invalid, match="Add `pay_to`"):
            await machine.enter(0, BEST)
    assert await gets_slot(machine, BEST)
    assert (await machine.resume(0)).is_held


async def test_entry_that_no_relayer_stores_takes_no_slot(machine):
    fetch_choice = partial(machine.contest.reader.holdout.fetch_choice, 1, machine.open(0).address)
    before = await fetch_choice()
    with patch.object(RelayedAccount, "put_encrypted", side_effect=OUTAGE), pytest.raises(Retry, match="bad gateway"):
        await machine.enter(0, BEST, **PAY_TO)
    assert await fetch_choice() == before


@pytest.mark.parametrize("machine", [(INVITED, UNENCRYPTED)], indirect=True)
async def test_unencrypted_entry_is_stored_before_it_takes_a_slot(machine):
    fetch_choice = partial(machine.contest.reader.holdout.fetch_choice, 1, machine.open(0).address)
    before = await fetch_choice()
    with pytest.raises(Invalid, match="--leave-with-relayer"):
        await machine.enter(0, BEST, **PAY_TO)
    with patch.object(RelayedAccount, "put_claim", side_effect=OUTAGE), pytest.raises(Retry, match="bad gateway"):
        await machine.enter(0, BEST, **UNENCRYPTED)
    assert await fetch_choice() == before
    assert await gets_slot(machine, BEST, **UNENCRYPTED)
    assert (await machine.resume(0)).is_held


@pytest.mark.parametrize("machine", [(CLASS, {})], indirect=True)
async def test_private_entry_replaces_a_students_stored_one_only_on_request(machine):
    fetch_list = partial(fetch_entry_list, machine.open(0).reader, 1, machine.open(0).address)
    with pytest.raises(Invalid, match="Leave out `private=True`"):
        await machine.enter(0, BEST, is_private=True)
    assert "not stored" not in repr(await fetch_list())
    assert await gets_slot(machine, BEST, is_private=True, is_free=False)
    assert "registered, not stored" in repr(await fetch_list())
    assert "no grade" in (await machine.resume(0)).status
    await release_with_real_check(machine.contest)
    position = await machine.resume(0)
    assert (position.stage, "no grade" in position.status) == (Stage.ENDED, True)


async def test_worse_entry_does_not_displace_a_better_one_whose_choice_is_queued(machine, tmp_path, monkeypatch):
    async def choose(account, project_id, choice, admission):
        signed.append(choice.commitments)
        await original(account, project_id, choice, admission)
        accepted.set()

    original, signed, accepted = RelayedAccount.choose, [], asyncio.Event()
    monkeypatch.setattr(RelayedAccount, "choose", choose)
    for name, model in (("laptop", BEST), ("desktop", BAD)):  # each is switched off before the relayer sends anything
        place = machine.open(0), replace(machine.contest, folder=tmp_path / name).tickets(0), 1
        options = registration.EntryOptions(**PAY_TO)
        task = asyncio.create_task(registration.enter_competition(*place, model, options, machine.notices.append))
        await within(accepted.wait())
        accepted.clear()
        task.cancel()
        await asyncio.wait([task])
    await machine.registering[0].work()
    counting = (await machine.contest.reader.holdout.fetch_choice(1, machine.open(0).address)).commitments
    assert signed == [counting, counting]


@pytest.mark.parametrize("machine", [(INVITED, PAY_TO), (CLASS, {})], indirect=True)
async def test_second_persons_join_code_is_refused_before_anything_changes(machine):
    host = replace(machine.contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER]))
    own, second, third = (one.code for one in await invite(host, 1, 3))
    fetch_status = partial(machine.registering[0].client.fetch_status, 1, machine.open(0).address)
    before = await fetch_status()
    with pytest.raises(Invalid, match="already has another join code"):
        await machine.enter(0, BEST, join_code=second, pay_to=b"\x55" * 20)
    assert await fetch_status() == before
    assert await gets_slot(machine, BEST, join_code=own)
    assert (await fetch_status()).payee == before.payee

    with patch.object(RelayedAccount, "choose", side_effect=OUTAGE), pytest.raises(Retry):
        await machine.enter(1, GOOD, join_code=second, is_free=True)
    with pytest.raises(Invalid, match="already has another join code"):
        await machine.enter(1, BEST, join_code=third)
