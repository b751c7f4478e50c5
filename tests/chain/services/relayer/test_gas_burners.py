"""Tests that an entrant's wallet cannot burn the gas that other entrants' prizes need."""

import pytest

from services.relayer.lending import MAX_REVERTED
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_TERMS, Contest
from tests.kit.chain.market import ETHER
from tests.kit.chain.releases import on_fifth_contracts
from tests.kit.relayer import (
    FUNDS,
    RELAYER,
    RunningRelayer,
    fetch_balance,
    register_all,
    release_with_real_check,
    run_relayer,
    win_prize,
)
from zarathustra.core.competition import Phase
from zarathustra.relaying.responses import EntryState

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

BOND, WALLET = PRIZE_TERMS.bond, b"w" * 20
RESERVE = 16 * ETHER // 100  # for one competition's gas
CONFIRMS = "631626ba7e60e01b5f5260205ff3"  # any signature
BURNS = "620c00005150" + CONFIRMS  # 1,250,000 gas, for memory
# Nodes simulate a call without fees, so `tx.gasprice` tells a transaction from its simulation.
FAILS_IF_SENT = "483a11601457" + CONFIRMS + "5bfe"


async def set_code(contest: Contest, address: bytes, code: str) -> None:
    await contest.market.rpc.call("anvil_setCode", f"0x{address.hex()}", f"0x{code}")


async def set_balance(contest: Contest, amount: int) -> None:
    await contest.market.rpc.call("anvil_setBalance", f"0x{RELAYER.hex()}", hex(amount))


async def work_at_100_gwei(running: RunningRelayer, contest: Contest) -> None:
    for name in ("scoring", "lending", "duties", "withdrawals"):
        await contest.market.rpc.call("anvil_setNextBlockBaseFeePerGas", hex(100 * 10**9))
        await contest.market.rpc.call("evm_mine")
        await running.relayer.steps[name]()


@on_fifth_contracts
@pytest.mark.parametrize("burns_claim", [True, False])
async def test_smart_accounts_claim_and_payee_leave_another_competition_its_gas(prepared, burns_claim):
    attacked, other = [await prepared.publish(PRIZE_TERMS) for _ in range(2)]
    async with run_relayer(prepared) as running:
        [burner] = await register_all(running, attacked, [BEST])
        [honest] = await register_all(running, other, [BEST], ENTRANTS[:1])
        for entrant in (burner, honest):
            await entrant.leave_model()
        await set_balance(prepared, 2 * (BOND + RESERVE))
        await release_with_real_check(attacked)
        await set_code(prepared, burner.address, BURNS if burns_claim else CONFIRMS)
        await work_at_100_gwei(running, prepared)
        state = (await burner.fetch_entry()).state
        await set_code(prepared, burner.address, BURNS)
        await burner.account.set_payee(attacked.project_id, WALLET, 1)
        await work_at_100_gwei(running, prepared)
        left = await fetch_balance(prepared, RELAYER)
        await release_with_real_check(other)
        await work_at_100_gwei(running, prepared)
        await other.end_claims()
        await work_at_100_gwei(running, prepared)
    assert (await other.fetch()).phase is Phase.VERIFICATION
    assert left > BOND + RESERVE * 3 // 2
    assert state is (EntryState.DECLINED if burns_claim else EntryState.CLAIMED)


@on_fifth_contracts
@pytest.mark.parametrize(("balance", "reverts"), [(FUNDS, MAX_REVERTED), (BOND + RESERVE // 2, 1)])
async def test_claims_that_fail_only_in_their_block_are_limited(contest, rpc, balance, reverts):
    async with run_relayer(contest) as running:
        burner, honest = await register_all(running, contest, [BEST, GOOD])
        await burner.leave_model()
        await release_with_real_check(contest)
        await set_code(contest, burner.address, FAILS_IF_SENT)
        await set_balance(contest, balance)
        before = await rpc.w3.eth.get_transaction_count(RELAYER)
        for _ in range(MAX_REVERTED + 1):
            running.relayer.context.database.write("UPDATE models SET retry_at = 0")
            await running.work()
        assert await rpc.w3.eth.get_transaction_count(RELAYER) - before == reverts
        assert "too many such claims failed" in (await burner.fetch_entry()).detail
        await honest.leave_model()
        await running.work()
        assert (await honest.fetch_entry()).state is EntryState.CLAIMED


async def test_expensive_wallet_is_paid_only_from_spare_ether(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await win_prize(running, contest, entrant)
        await register_all(running, await contest.publish(PRIZE_TERMS), [BEST])
        await entrant.account.withdraw(1, WALLET, now=2**33)
        await set_code(contest, WALLET, BURNS)
        for balance in (BOND + RESERVE // 2, FUNDS):
            await set_balance(contest, balance)
            await running.relayer.steps["withdrawals"]()
            assert bool(await fetch_balance(contest, WALLET)) == (balance == FUNDS)
