"""Tests that one competition cannot spend the ETH that was promised to another."""

import pytest

from services.relayer.bonds import SHORT_OF_GAS
from services.relayer.policy import Purpose
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_TERMS, Contest
from tests.kit.chain.gas import AMSTERDAM
from tests.kit.chain.market import ETHER
from tests.kit.metrics import count
from tests.kit.relayer import (
    FUNDS,
    RELAYER,
    FreeEntrant,
    RunningRelayer,
    fetch_balance,
    let_task_expire,
    reach_turn,
    register_all,
    release_with_real_check,
    run_relayer,
    win_prize,
)
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.errors import Invalid
from zarathustra.relaying.responses import EntryState

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

BOND = PRIZE_TERMS.bond
GAS_FUNDS = 33 * ETHER // 100
RESERVE = 15_625 * ETHER // 100_000  # for one competition's gas


async def set_balance(contest: Contest, amount: int) -> None:
    await contest.market.rpc.call("anvil_setBalance", "0x" + RELAYER.hex(), hex(amount))


async def make_gas_expensive(contest: Contest, gwei: int = 100) -> None:
    await contest.market.rpc.call("anvil_setNextBlockBaseFeePerGas", hex(gwei * 10**9))
    await contest.market.rpc.call("evm_mine")


def record_spending(running: RunningRelayer, contest: Contest, purpose: Purpose = Purpose.PRIZE) -> None:
    """Record that a competition has spent more than its reserve, over a day ago."""
    values = 1_000 + contest.project_id, purpose, contest.project_id, GAS_FUNDS // 10**9
    running.relayer.context.database.write("INSERT INTO gas VALUES (?, 0, ?, ?, ?)", *values)


async def test_ascending_models_at_100_gwei_leave_another_competition_its_bond_and_gas(prepared):
    flooded, other = [await prepared.publish(PRIZE_TERMS) for _ in range(2)]
    async with run_relayer(prepared) as running:
        await set_balance(prepared, 2 * BOND + GAS_FUNDS)
        [honest] = await register_all(running, other, [BEST])
        await honest.leave_model()
        rising = await register_all(running, flooded, [square_parameters(noise=0.9 - step / 10) for step in range(8)])
        await release_with_real_check(flooded)
        for entrant in rising:
            await entrant.leave_model()
            await entrant.account.set_payee(flooded.project_id, entrant.address[::-1], 1)
            await make_gas_expensive(flooded)
            await running.work()
        assert await fetch_balance(other, RELAYER) > BOND + GAS_FUNDS // 2
        assert (await rising[-1].fetch_entry()).detail == SHORT_OF_GAS
        await release_with_real_check(other)
        await flooded.warp((await flooded.fetch()).claims_until - 150)
        await make_gas_expensive(other)
        await running.work()
        assert [(await one.fetch_entry()).state for one in (honest, rising[-1])] == [EntryState.CLAIMED] * 2


async def test_competition_that_could_not_be_finished_in_a_gas_spike_is_refused_at_entry(prepared):
    async with run_relayer(prepared) as running:
        await set_balance(prepared, 3 * BOND + GAS_FUNDS)
        for _ in range(3):
            [entrant] = await register_all(running, await prepared.publish(PRIZE_TERMS), [BEST])
        with pytest.raises(Invalid, match=SHORT_OF_GAS):
            await entrant.leave_model()


async def test_changes_of_a_payee_wait_for_its_turn_while_gas_is_short(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [GOOD])
        await entrant.leave_model()
        await set_balance(contest, BOND + ETHER // 10)
        await release_with_real_check(contest)
        sequences = []
        for sequence in range(1, 5):
            if sequence == 3:
                await contest.end_claims()
            await entrant.account.set_payee(1, bytes([sequence]) * 20, sequence)
            await running.work()
            sequences.append((await contest.reader.holdout.fetch_payee(1, entrant.address)).sequence)
    assert sequences == [1, 1, 3, 3]


async def test_competition_that_has_burned_its_reserve_cannot_claim_with_anothers(prepared):
    burned, other = [await prepared.publish(PRIZE_TERMS) for _ in range(2)]
    async with run_relayer(prepared) as running:
        entrants = [(await register_all(running, contest, [BEST]))[0] for contest in (burned, other)]
        record_spending(running, burned)
        record_spending(running, other, Purpose.PREPAID)  # registrations are not paid from the reserve
        await set_balance(prepared, 2 * BOND + ETHER // 20)
        for contest, entrant in zip((burned, other), entrants, strict=True):
            await release_with_real_check(contest)
            await entrant.leave_model()
        await running.work()
        assert [(await one.fetch_entry()).state for one in entrants] == [EntryState.DECLINED, EntryState.CLAIMED]


async def test_registrations_that_were_queued_before_a_gas_spike_leave_the_reserve(contest):
    async with run_relayer(contest) as running:
        account = await running.sign_in(ENTRANTS[0])
        for number in range(8):
            await account.register(1, bytes([number + 1]) * 32)
        await set_balance(contest, BOND + RESERVE + ETHER // 50)
        for _ in range(6):
            await make_gas_expensive(contest)
            await running.relayer.registrations.step()
        assert await fetch_balance(contest, RELAYER) >= BOND + RESERVE
        entries = (await running.client.fetch_status(1, account.account)).entries
        assert (entries[0].state, entries[-1].state) == (EntryState.REGISTERED, EntryState.QUEUED)
        with pytest.raises(Invalid, match="too little ETH"):
            await FreeEntrant(account, 1, BEST).register()
        await set_balance(contest, FUNDS)
        await running.work()
        assert (await contest.reader.holdout.fetch_entry(1, account.account, entries[-1].commitment)).registered_at


async def test_extension_leaves_another_competition_gas_to_finish_whatever_that_has_spent(prepared):
    stalled = await prepared.publish(PRIZE_TERMS)
    async with run_relayer(prepared) as running:
        [entrant] = await register_all(running, stalled, [BEST])
        await reach_turn(running, stalled, entrant)
        await register_all(running, other := await prepared.publish(PRIZE_TERMS), [BEST])
        for _ in range(4):
            await let_task_expire(stalled)
        for contest in (stalled, other):
            record_spending(running, contest)
        prepaid = []
        for gas in (RESERVE // 4, RESERVE):
            await set_balance(prepared, BOND + PRIZE_TERMS.fee + gas)
            await running.work()
            prepaid.append(await stalled.reader.market.fetch_prepaid_tasks(1, (await stalled.fetch()).index))
    assert prepaid == [0, 1]


async def test_only_the_first_transfer_of_a_prize_may_use_anothers_reserve(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await win_prize(running, contest, entrant)
        await register_all(running, await contest.publish(PRIZE_TERMS), [BEST])
        await entrant.account.withdraw(1, payee := b"w" * 20, now=2**33)
        record_spending(running, contest)
        await set_balance(contest, BOND + RESERVE)
        for earlier in (1, 0):
            running.relayer.context.database.write("UPDATE withdrawals SET transactions = ?", earlier)
            await running.work()
            assert (await fetch_balance(contest, payee) == 0) == bool(earlier)


async def test_fork_stops_new_promises_but_not_the_entries_of_a_running_competition(prepared, monkeypatch):
    async def fetch_after_fork(_rpc):
        return AMSTERDAM

    contest = await prepared.publish(PRIZE_TERMS)
    async with run_relayer(prepared) as running:
        await set_balance(prepared, 2 * BOND + GAS_FUNDS)
        accepted = FreeEntrant(await running.sign_in(ENTRANTS[0]), 1, BEST)
        await accepted.register()
        assert not await running.relayer.bonds.find_shortage(bytes(20), 1)
    monkeypatch.setattr("services.relayer.wallet.fetch_gas_schedule", fetch_after_fork)
    async with run_relayer(prepared) as running:
        await set_balance(prepared, BOND + GAS_FUNDS)
        for entrant in (accepted, *await register_all(running, contest, [GOOD])):
            assert (await contest.reader.holdout.fetch_entry(1, entrant.address, entrant.commitment)).registered_at
        assert await running.relayer.bonds.find_shortage(bytes(20), 1) == SHORT_OF_GAS


async def test_competitions_in_one_round_do_not_spend_the_same_ether(prepared):
    contests = [await prepared.publish(PRIZE_TERMS) for _ in range(2)]
    async with run_relayer(prepared) as running:
        account = await running.sign_in(ENTRANTS[0])
        for contest in contests:
            await account.register(contest.project_id, b"\x01" * 32)
        await make_gas_expensive(prepared)
        await set_balance(prepared, 2 * (BOND + RESERVE) + 13 * ETHER // 1_000)  # the limit of one registration
        await running.relayer.registrations.step()
        assert await prepared.market.rpc.w3.eth.get_transaction_count(RELAYER) == 1


async def test_claim_is_not_sent_above_the_gas_cap_and_causes_no_extra_rounds(prepared):
    contest = await prepared.publish(PRIZE_TERMS)
    async with run_relayer(contest, max_gas_price="20 gwei") as running:  # claims may pay five times that
        [entrant] = await register_all(running, contest, [BEST])
        await release_with_real_check(contest)
        await entrant.leave_model()
        await make_gas_expensive(contest, 200)
        await running.work()
        context = running.relayer.context
        assert await contest.market.rpc.call("txpool_status") == {"pending": "0x0", "queued": "0x0"}
        assert "gas price above the cap" in (await entrant.fetch_entry()).detail
        assert count(context.runtime.metrics, "gas_refusals_total") == 1
        assert (context.rounds.current.waits_for_gas, context.rounds.current.has_failed) == (True, False)

        await make_gas_expensive(contest, 90)
        await running.work()
        assert (await entrant.fetch_entry()).state is EntryState.CLAIMED
