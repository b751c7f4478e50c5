"""Tests that competitions' queues are independent, and that a class can share one IP address."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock, patch

import pytest

from services.relayer import choices, registrations
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import PRIZE_TERMS
from tests.kit.chain.market import ACCOUNTS, OWNER
from tests.kit.relayer import run_relayer
from tests.kit.signing.join_codes import create_join_code
from tests.kit.waiting import until, within
from zarathustra.core.competition import Choice
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.relaying import client
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.signing.join_codes import sign_admission
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INVITED = replace(PRIZE_TERMS, invited_entries=1)
COMMITMENT = b"\x01" * 32
ROUND = 3


@pytest.fixture(autouse=True)
def small_rounds(monkeypatch):
    for module in (choices, registrations):
        monkeypatch.setattr(module, "CHOICES_PER_ROUND", ROUND)


async def choose(running, project_id, number):
    student = await running.sign_in(EcdsaSecretKey.from_int(0xF000 + number))
    domain = student.digests.holdout_domain(project_id)
    code = create_join_code(domain, project_id, ACCOUNTS[OWNER], EcdsaSecretKey.from_int(1 + number))
    await student.choose(project_id, Choice((COMMITMENT,), 1), sign_admission(domain, code, student.account))
    return student.account


async def test_one_block_takes_several_choices_and_another_competitions_entry(prepared, rpc):
    async def are_pending():
        return int((await rpc.call("txpool_status"))["pending"], 16) == ROUND + 1

    holdout = prepared.reader.holdout
    for terms in (INVITED, PRIZE_TERMS):
        await prepared.publish(terms)
    async with run_relayer(prepared) as running:
        students = [await choose(running, 1, number) for number in range(ROUND + 1)]
        other = await running.sign_in(EcdsaSecretKey.from_int(0xADA))
        await other.register(2, COMMITMENT)
        await rpc.call("evm_setAutomine", False)
        step = asyncio.create_task(running.relayer.registrations.step())
        await until(are_pending)
        await mine(rpc)
        await within(step)
        charged = running.relayer.context.database.read("SELECT project FROM gas ORDER BY project")
    assert [row[0] for row in charged] == [1, 1, 1, 2]
    assert (await holdout.fetch_entry(2, other.account, COMMITMENT)).registered_at
    assert [(await holdout.fetch_choice(1, one)).sequence for one in students] == [1, 1, 1, 0]


async def test_only_its_own_competitions_queue_gets_a_late_choice_refused(prepared, monkeypatch):
    monkeypatch.setattr(registrations, "ROUND_SECONDS", 10**6)
    for _ in range(2):
        await prepared.publish(INVITED)
    async with run_relayer(prepared) as running:
        for number in range(ROUND):
            await choose(running, 1, number)
        with pytest.raises(Invalid, match="than it can send before the deadline"):
            await choose(running, 1, ROUND)
        await choose(running, 2, ROUND)


@pytest.mark.parametrize("limit", ["MAX_CONCURRENT", "ROUND_GAS"])
async def test_late_entry_is_refused_at_once_if_other_queues_exceed_a_block(prepared, monkeypatch, limit):
    monkeypatch.setattr(registrations, "ROUND_SECONDS", 10**6)
    monkeypatch.setattr(registrations, limit, 1)
    for _ in range(2):
        await prepared.publish(INVITED)
    async with run_relayer(prepared) as running:
        await choose(running, 1, 0)
        with pytest.raises(Invalid, match="than it can send before the deadline"):
            await choose(running, 2, 1)


async def test_open_competition_registers_two_hundred_students_from_one_address(contest, monkeypatch):
    async with run_relayer(contest) as running:
        wallet = running.relayer.context.wallet
        monkeypatch.setattr(wallet, "fetch_funds", AsyncMock(return_value=await wallet.fetch_funds()))  # for speed
        for number in range(200):
            student = await running.sign_in(EcdsaSecretKey.from_int(0xF000 + number))
            await student.register(1, COMMITMENT)
        await running.relayer.registrations.step()
    assert (await contest.reader.holdout.fetch_entry(1, student.account, COMMITMENT)).registered_at


async def test_queue_is_sent_while_the_block_clock_stands(prepared):
    async def has_joined():
        return (await prepared.reader.holdout.fetch_choice(1, student)).sequence > 0

    async with run_relayer(await prepared.publish(INVITED)) as running:
        job = asyncio.create_task(running.relayer.build_jobs()["registrations"]())
        student = await choose(running, 1, 0)
        await until(has_joined)
        running.relayer.context.runtime.stop.set()
        await within(job)


async def test_choice_that_runs_out_of_gas_is_sent_again_in_the_next_round(prepared):
    async with run_relayer(await prepared.publish(INVITED)) as running:
        student = await choose(running, 1, 0)
        with patch("zarathustra.chain.sending.transactions.add_gas_margin", lambda estimate: estimate // 2):
            await running.work()
        assert not (await prepared.reader.holdout.fetch_choice(1, student)).sequence
        await running.work()
        assert (await prepared.reader.holdout.fetch_choice(1, student)).sequence


async def test_invited_accounts_do_not_share_a_quota_of_names(prepared):
    async with run_relayer(await prepared.publish(INVITED), entries_per_client=1) as running:
        for number in range(2):
            await choose(running, 1, number)
            await (await running.sign_in(EcdsaSecretKey.from_int(0xF000 + number))).set_name("ab"[number] * 3)
        assert len(await running.client.fetch_names()) == 2


async def test_client_waits_out_a_rate_limit_but_not_forever(prepared, monkeypatch):
    def take(*_arguments):
        if refusals:
            raise refusals.pop()

    refusals = [Invalid(Reason.TOO_MANY_REQUESTS, "rate limit exceeded")] * 5
    monkeypatch.setattr(client, "RATE_LIMIT_DELAYS", (0, 0))
    monkeypatch.setattr(RateLimiter, "take", take)
    async with run_relayer(prepared) as running:
        with pytest.raises(Retry, match="rate limit"):
            await running.client.fetch_info()
        assert len(refusals) == 2
        await running.client.fetch_info()
