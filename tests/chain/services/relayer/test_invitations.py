"""Tests of free entry in competitions by invitation."""

import asyncio
from dataclasses import replace

import pytest

from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BAD, BEST, ENTRANTS, GOOD, PRIZE_TERMS
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER
from tests.kit.relayer import LABELS, RELAYER, FreeEntrant, add_release_key, release_with_real_check, run_relayer
from tests.kit.signing.join_codes import create_join_code
from zarathustra.core.competition import Choice
from zarathustra.core.errors import Invalid
from zarathustra.core.project import RewardRule
from zarathustra.relaying.responses import EntryState
from zarathustra.signing.join_codes import sign_admission
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INVITED = replace(PRIZE_TERMS, invited_entries=1)
CLASS = replace(INVITED, pool=0, max_reward=0, guaranteed=0, reward_rule=RewardRule.FIXED, reward_rate=0)


async def choose(entrant: FreeEntrant, sequence: int, code: int = 0, host: EcdsaSecretKey = ACCOUNTS[OWNER]) -> None:
    domain, admission = entrant.account.digests.holdout_domain(1), None
    if code:
        admission = sign_admission(
            domain, create_join_code(domain, 1, host, EcdsaSecretKey.from_int(code)), entrant.address
        )
    await entrant.account.choose(1, Choice((entrant.commitment,), sequence), admission)


async def test_only_invited_accounts_enter_and_only_the_chosen_entry_is_claimed(prepared):
    contest = await add_release_key(prepared).publish(INVITED)
    async with run_relayer(contest) as running:
        await running.client.put_labels(1, LABELS)
        best, outsider = [FreeEntrant(await running.sign_in(key), 1, BEST) for key in ENTRANTS[:2]]
        good = replace(best, model=GOOD)
        for sequence, entrant in enumerate((best, good), 1):
            for _repeat in range(2):
                await choose(entrant, sequence, code=sequence == 1)
            await entrant.leave_encrypted()
            await running.work()
            await entrant.predict()
        for request, text in (
            (outsider.register(), "by invitation"),
            (outsider.predict(), "by invitation"),
            (outsider.leave_encrypted(), "has not registered"),
            (choose(outsider, 1), "join code from its host"),
            (choose(outsider, 1, code=1), "another account has used"),
            (choose(outsider, 1, code=2, host=ENTRANTS[1]), "not issued"),
            (choose(best, 1), "later choice"),
            (best.account.choose(1, Choice((best.commitment, good.commitment), 3)), "between 1 and 1"),
        ):
            with pytest.raises(Invalid, match=text):
                await request
        await release_with_real_check(contest)
        await running.work()
        dropped, chosen = await best.fetch_entry(), await good.fetch_entry()
        assert (dropped.state, chosen.state) == (EntryState.LOST, EntryState.CLAIMED)
        assert [row.score for row in (await running.client.fetch_ranking(1)).rows] == [chosen.score]


async def test_join_code_is_taken_as_soon_as_its_first_use_is_queued(prepared):
    async with run_relayer(await prepared.publish(INVITED)) as running:
        first, second = [FreeEntrant(await running.sign_in(key), 1, BEST) for key in ENTRANTS[:2]]
        await choose(first, 1, code=1)
        await choose(first, 2, code=1)
        with pytest.raises(Invalid, match="another account has used"):
            await choose(second, 1, code=1)


async def test_join_code_admits_one_of_several_concurrent_requests(prepared):
    async with run_relayer(await prepared.publish(INVITED)) as running:
        entrants, barrier = (
            [FreeEntrant(await running.sign_in(key), 1, BEST) for key in ENTRANTS[:2]],
            asyncio.Barrier(2),
        )

        async def wait_for_both(*_arguments: object):
            await barrier.wait()
            return False

        running.relayer.context.chain.rejects_signature = wait_for_both  # the last step of a choice's validation
        results = await asyncio.gather(*(choose(one, 1, code=1) for one in entrants), return_exceptions=True)
    assert ["another account has used" in error.message for error in results if error] == [True]


async def test_class_gets_a_checked_ranking_without_a_claim_despite_a_reorg_and_an_outage(prepared):
    contest, rpc = await add_release_key(prepared).publish(CLASS), prepared.market.rpc
    async with run_relayer(contest, max_bonds=(), entries_per_client=1) as running:
        pairs = zip(ENTRANTS, (BAD, GOOD, BEST), strict=False)
        bad, good, boaster = entrants = [FreeEntrant(await running.sign_in(key), 1, model) for key, model in pairs]
        running.subscribe(*entrants)
        for code, entrant in enumerate(entrants, 1):
            await choose(entrant, 1, code)
        for entrant in (bad, good):
            await entrant.leave_encrypted()
        before = await rpc.call("evm_snapshot")
        await running.work()
        await rpc.call("evm_revert", before)
        await mine(rpc, 4)
        await running.work()
        await release_with_real_check(contest)
        await boaster.account.report_score(1, boaster.commitment, 0)
        await contest.end_claims()
        await running.relayer.steps["reminders"]()
        await running.work()
        assert [running.list_messages(one.address)["Result"]["place"] for one in entrants] == [2, 1, None]
        assert (await bad.fetch_entry()).state is EntryState.SCORED


async def test_queued_choice_does_not_spend_the_gas_for_the_claim(prepared):
    contest = await prepared.publish(INVITED)
    async with run_relayer(contest) as running:
        await choose(entrant := FreeEntrant(await running.sign_in(ENTRANTS[0]), 1, BEST), 1, code=1)
        for gas, state in ((ETHER // 10, EntryState.QUEUED), (ETHER, EntryState.REGISTERED)):
            await contest.market.rpc.call("anvil_setBalance", "0x" + RELAYER.hex(), hex(INVITED.bond + gas))
            await running.work()
            assert (await entrant.fetch_entry()).state is state
