"""Kills the relayer before each database write, and before and after each broadcast, and then starts it again."""

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import count

import pytest

from services.relayer.database import Database
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST, PRIZE_TERMS, Contest
from tests.kit.effects import Effects, Killed, MortalRpc
from tests.kit.relayer import RELAYER, FreeEntrant, fetch_balance, register_all, release_with_real_check, run_relayer
from tests.kit.waiting import until, within
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.competition import Phase
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.relaying.responses import EntryState, WithdrawalState
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

KEY = EcdsaSecretKey.from_int(0xF000)
PAYEE = Address(b"\x77" * 20)


async def count_transactions(contest: Contest) -> int:
    return int(await contest.market.rpc.call("eth_getTransactionCount", "0x" + RELAYER.hex(), "latest"), 16)


async def work_until_killed(contest: Contest, url: str, effects: Effects) -> None:
    write = Database.write

    def write_or_die(database: Database, *arguments: object) -> None:
        effects.reach()
        write(database, *arguments)

    async with HttpRpc([url]) as rpc, run_relayer(contest, rpc=MortalRpc(rpc, effects)) as running:
        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(Database, "write", write_or_die)
            await running.work()
    if effects.is_in_flight:
        await contest.market.rpc.call("evm_setAutomine", True)
        await mine(contest.market.rpc)


async def kill_at_each_step(
    contest: Contest, url: str, check: Callable[[FreeEntrant], Awaitable[bool]], transactions: int
) -> int:
    """From the same state each time, kill the relayer one effect later, and restart it. Return the number of kills."""
    rpc, folder, saved = contest.market.rpc, contest.folder / "relayer", contest.folder / "saved"
    shutil.copytree(folder, saved, dirs_exist_ok=True)
    expected = await count_transactions(contest) + transactions
    for allowed in count():
        before, effects = await rpc.call("evm_snapshot"), Effects(allowed)
        await work_until_killed(contest, url, effects)
        async with (
            HttpRpc([url]) as own,
            run_relayer(contest, rpc=own) as running,
        ):  # a client distrusts a shorter chain
            await running.work()
            assert await check(FreeEntrant(await running.sign_in(KEY), 1, BEST)), allowed
            assert await count_transactions(contest) == expected, allowed
            assert len(running.relayer.context.database.read("SELECT * FROM gas WHERE gwei > 0")) == expected
        if not effects.is_dead:
            return allowed
        await rpc.call("evm_revert", before)
        shutil.copytree(saved, folder, dirs_exist_ok=True)
    raise AssertionError


async def test_relayer_killed_at_any_step_sends_each_transaction_once(contest, anvil):
    async def is_registered(entrant: FreeEntrant) -> bool:
        return (await contest.reader.holdout.fetch_entry(1, entrant.address, entrant.commitment)).registered_at > 0

    async def is_claimed(entrant: FreeEntrant) -> bool:
        return (await entrant.fetch_entry()).state is EntryState.CLAIMED

    async def is_revealed(_entrant: FreeEntrant) -> bool:
        return (await contest.fetch()).phase is Phase.VERIFICATION

    async def is_paid(entrant: FreeEntrant) -> bool:
        status = await entrant.account.client.fetch_status(1, entrant.address)
        is_refunded = not (await contest.reader.holdout.fetch_claim(1, 1)).bond
        return is_refunded and status.withdrawal is WithdrawalState.SENT and await fetch_balance(contest, PAYEE) > 0

    async with run_relayer(contest) as running:
        entrant = FreeEntrant(await running.sign_in(KEY), 1, BEST)
        await entrant.register()
        await entrant.leave_model()
        await entrant.account.withdraw(1, PAYEE, now=2**33)
    kills = [await kill_at_each_step(contest, anvil.url, is_registered, 1)]
    await release_with_real_check(contest)
    kills.append(await kill_at_each_step(contest, anvil.url, is_claimed, 1))
    await contest.end_claims()
    kills.append(await kill_at_each_step(contest, anvil.url, is_revealed, 1))
    await contest.verify()
    await contest.keep("settle")
    kills.append(await kill_at_each_step(contest, anvil.url, is_paid, 2))

    assert min(kills) >= 3  # the charge, the broadcast, and the receipt
    async with run_relayer(contest) as running:
        await running.work()
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == 0


async def test_claim_that_is_still_pending_at_the_restart_is_paid_once(contest):
    rpc = contest.market.rpc
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await release_with_real_check(contest)
        await entrant.leave_model()
    effects = Effects(1)
    async with run_relayer(contest, rpc=MortalRpc(rpc, effects)) as running:
        with pytest.raises(Killed):
            await running.work()
    assert (effects.is_in_flight, (await contest.fetch()).claims) == (True, 0)

    broadcasts = Effects(100)
    async with run_relayer(contest, rpc=MortalRpc(rpc, broadcasts)) as running:
        working = asyncio.create_task(running.work())
        await until(lambda: broadcasts.allowed < 100)
        await rpc.call("evm_setAutomine", True)
        await mine(rpc)
        await within(working)
        await running.work()
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == PRIZE_TERMS.bond
        assert (await FreeEntrant(await running.sign_in(KEY), 1, BEST).fetch_entry()).state is EntryState.CLAIMED
    assert ((await contest.fetch()).claims, await count_transactions(contest)) == (1, 2)
