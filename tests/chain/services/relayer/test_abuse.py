"""Tests that hostile owners and entrants cannot make the relayer lose a bond, or exceed its limits."""

import asyncio
from dataclasses import replace

import pytest

from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BAD, BASELINE, BEST, ENTRANTS, GOOD, PRIZE_TERMS, Contest
from tests.kit.chain.market import SALT, Verdict
from tests.kit.chain.releases import on_fifth_contracts
from tests.kit.metrics import count
from tests.kit.relayer import (
    FUNDS,
    RELAYER,
    FreeEntrant,
    evaluate,
    fetch_balance,
    register_all,
    release_with_real_check,
    run_relayer,
    win_prize,
)
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.relaying.responses import EntryState, WithdrawalState
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

GAS_BURNER = "0x5b600056"  # an endless loop


async def list_states(entrants: list[FreeEntrant]) -> list[EntryState]:
    return [(await one.fetch_entry()).state for one in entrants]


async def set_code(contest: Contest, address: Address, code: str) -> None:
    await contest.market.rpc.call("anvil_setCode", "0x" + address.hex(), code)


@on_fifth_contracts
async def test_bond_goes_to_the_next_model_after_bad_claims(contest):
    slow, revoked = (square_parameters(noise=noise) for noise in (0.01, 0.02))

    async def evaluate_slowly(request):
        if request.challenger == slow:
            raise Retry(Reason.TIMEOUT, "too slow")
        return await evaluate(request)

    async with run_relayer(contest, evaluator=evaluate_slowly) as running:
        keys = [*ENTRANTS, EcdsaSecretKey.from_int(1)]
        entrants = await register_all(running, contest, (BEST, slow, revoked, BAD, GOOD), keys)
        await release_with_real_check(contest)
        for entrant, min_gain in zip(entrants, (5_000_000, 1, 1, 1, 1), strict=True):
            await entrant.leave_model(min_gain)
        await set_code(contest, entrants[2].address, GAS_BURNER)  # as an EIP-7702 delegation could
        await running.work()

        states = await list_states(entrants)
        assert states[1] in (EntryState.HELD, EntryState.DECLINED)  # depending on how often it has been tried
        assert states[:1] + states[2:] == [
            EntryState.DECLINED,
            EntryState.DECLINED,
            EntryState.LOST,
            EntryState.CLAIMED,
        ]
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == PRIZE_TERMS.bond
        assert "less than the 5000000 claimed" in (await entrants[0].fetch_entry()).detail
        assert [claim.author for claim in await contest.reader.holdout.fetch_claims(1)] == [entrants[4].address]


async def test_evaluator_that_disagrees_with_the_operators_lends_nothing(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await contest.release()  # certifies a made-up score for the baseline
        await entrant.leave_model()
        await running.work()
        assert "disagrees with the operators" in (await entrant.fetch_entry()).detail
        assert (await contest.fetch()).claims == 0


async def test_ascending_claims_cannot_use_up_the_bonds_before_the_best_model_arrives(contest):
    ladder = [square_parameters(noise=noise) for noise in (0.9, 0.8, 0.7, 0.6)]
    async with run_relayer(contest, max_bonds=(f"ETH={4 * PRIZE_TERMS.bond / 10**18}",)) as running:  # two bonds
        *attackers, honest = await register_all(running, contest, [*ladder, BEST])
        await release_with_real_check(contest)
        until, period = (await contest.fetch()).claims_until, (await contest.reader.holdout.fetch_periods(1)).claim_time
        for attacker in attackers:
            await attacker.leave_model()
            await running.work()
        await honest.leave_model()
        await contest.warp(until - period // 4)
        await running.work()
        assert (await honest.fetch_entry()).state is EntryState.CLAIMED
        assert (await contest.fetch()).claims == 2

        await contest.end_claims()
        await running.work()
        await contest.market.certify(Verdict(Code.UNAVAILABLE, 0, 0, 0))  # the operators fail us
        await contest.keep("settle")
        await running.work()
        assert (await contest.fetch()).phase is Phase.VERIFICATION  # the next claim is revealed
        assert count(running.relayer.context.runtime.metrics, "bonds_lost_total") == 1
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == 2 * PRIZE_TERMS.bond


async def test_lost_bonds_count_against_the_limit_in_other_competitions(prepared):
    states = []
    async with run_relayer(prepared, max_bonds=(f"ETH={2 * PRIZE_TERMS.bond / 10**18}",)) as running:
        for _ in range(3):
            contest = await prepared.publish(PRIZE_TERMS)
            [entrant] = await register_all(running, contest, [BEST])
            await release_with_real_check(contest)
            await entrant.leave_model()
            await contest.warp((await contest.fetch()).claims_until - 70)
            await running.work()
            states.append((await entrant.fetch_entry()).state)
            await contest.end_claims()
            if (await contest.fetch()).phase is Phase.TURN:
                await contest.skip()  # the relayer was down for the whole turn
    assert states == [EntryState.CLAIMED, EntryState.CLAIMED, EntryState.DECLINED]


async def test_token_bond_returns_although_the_author_reveals_without_uploading(prepared):
    market = prepared.market
    token = await market.offer_token(market.owner)
    contest = await prepared.publish(replace(PRIZE_TERMS, token=token.address))
    held = TokenContract(market.rpc, market.owner, token.address)
    async with run_relayer(contest) as running:
        with pytest.raises(Invalid, match="does not serve competitions in this token"):
            await register_all(running, contest, [BEST])

    async with run_relayer(contest, max_bonds=(f"0x{token.address.hex()}=10",)) as running:
        [author] = await register_all(running, contest, [BEST], ENTRANTS[:1])
        await release_with_real_check(contest)
        await author.leave_model()
        await running.work()
        entry = await author.fetch_entry()
        assert (entry.state, entry.detail) == (EntryState.DECLINED, "the relayer's balance does not cover the bond")
        await held.transfer(RELAYER, PRIZE_TERMS.bond)
        await running.work()
        assert (await author.fetch_entry()).state is EntryState.CLAIMED
        await contest.end_claims()
        await contest.entrant(0).holdout.enter_and_reveal(1, compute_cid(BEST), SALT)  # and uploads nothing
        await running.work()
        await contest.verify()
        await contest.keep("settle")
        await author.account.withdraw(1, payee := Address(b"\x77" * 20), now=2**33, token=token.address)
        await running.work()
        assert await held.fetch_balance(RELAYER) == PRIZE_TERMS.bond
        assert await held.fetch_balance(payee) > 0
        assert (await running.client.fetch_status(1, author.address)).withdrawal is WithdrawalState.SENT


async def test_flood_of_entries_stays_within_the_budget_and_leaves_gas_for_the_winner(contest):
    async with run_relayer(contest) as running:
        budget = 4_000_000 * (await running.relayer.context.wallet.fetch_funds()).price
    async with run_relayer(contest, daily_gas_budget=str(budget), entries_per_account=1_000) as running:
        [entrant] = await register_all(running, contest, [BEST])
        accepted = 0
        for wave in range(30):
            flood = (entrant.account.register(1, bytes([wave, number]) * 16) for number in range(30))
            answers = await asyncio.gather(*flood, return_exceptions=True)
            if not (taken := sum(not isinstance(one, Exception) for one in answers)):
                break
            accepted += taken
            await running.work()
        assert {one.reason for one in answers} == {Reason.RELAYER_DECLINED}
        assert "gas for today" in (await running.client.fetch_offer(1)).detail
        entries = (await running.client.fetch_status(1, entrant.address)).entries
        assert [entry.state for entry in entries] == [EntryState.REGISTERED] * (accepted + 1)
        assert FUNDS - await fetch_balance(contest, RELAYER) <= budget // 4
        await contest.register(0, BASELINE)  # paying entrants do not depend on the relayer

        await win_prize(running, contest, entrant)
        await set_code(contest, burner := Address(b"\x77" * 20), GAS_BURNER)
        await entrant.account.withdraw(1, burner, now=2**33)
        await running.work()
        assert (await running.client.fetch_status(1, entrant.address)).withdrawal is WithdrawalState.FAILED
        assert (await entrant.fetch_entry()).state is EntryState.WON
        assert FUNDS - await fetch_balance(contest, RELAYER) <= budget


async def test_registration_that_a_reorg_removed_is_sent_again(contest):
    rpc = contest.market.rpc
    async with run_relayer(contest) as running:
        before = await rpc.call("evm_snapshot")
        [entrant] = await register_all(running, contest, [BEST])
        await rpc.call("evm_revert", before)
    await mine(rpc, 2)
    async with run_relayer(contest) as running:
        await running.work()
    assert (await contest.reader.holdout.fetch_entry(1, entrant.address, entrant.commitment)).registered_at
