"""Tests of quotes, and of the promises that the relayer makes at entry."""

from dataclasses import replace

import pytest

from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_TERMS
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER
from tests.kit.relayer import RELAYER, register_all, release_with_real_check, run_relayer, win_prize
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.relaying.messages import QuoteRequest, build_payment_memo
from zarathustra.relaying.responses import EntryState, Evidence

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

REQUEST = QuoteRequest(ZERO_ADDRESS, ZERO_ADDRESS, PRIZE_TERMS.max_reward, PRIZE_TERMS.bond, entrants=5)


async def test_payment_buys_registrations_beyond_the_budget_for_one_competition(contest):
    async with run_relayer(contest, daily_gas_budget="0 ETH") as running:
        with pytest.raises(Invalid, match="gas for today"):
            await register_all(running, contest, [BEST])
        quote, owner = await running.client.fetch_quote(REQUEST), await running.sign_in(ACCOUNTS[OWNER])
        paid, elsewhere, dust = [
            (await contest.market.owner.send(Transaction(to, build_payment_memo(1), amount))).receipt.transaction_hash
            for to, amount in ((quote.address, quote.price), (owner.account, quote.price), (quote.address, 1))
        ]
        for account, transaction, text in (
            (await running.sign_in(ENTRANTS[0]), paid, "not a transfer from this account"),
            (owner, elsewhere, "to the relayer"),
            (owner, dust, "does not cover"),
        ):
            with pytest.raises(Invalid, match=text):
                await account.report_payment(1, transaction, REQUEST)
        for _ in range(2):
            offer = await owner.report_payment(1, paid, REQUEST)
            assert (offer.registers, offer.lends, offer.paid) == (True, True, quote.price)
        [entrant] = await register_all(running, contest, [BEST])
        await win_prize(running, contest, entrant)
        assert (await entrant.fetch_entry()).state is EntryState.WON
    other = await contest.publish(PRIZE_TERMS)
    async with run_relayer(contest, data_dir=contest.folder / "new disk", max_gas_price="1 wei") as running:
        with pytest.raises(Invalid, match="its data is not 'project 2'"):
            await (await running.sign_in(ACCOUNTS[OWNER])).report_payment(other.project_id, paid, REQUEST)
        with pytest.raises(Invalid, match="too expensive"):
            await running.client.fetch_quote(REQUEST)


async def test_limits_refuse_a_quote_or_an_entry_instead_of_a_claim(prepared):
    async with run_relayer(prepared, max_bonds=(f"ETH={2 * PRIZE_TERMS.bond / ETHER}",)) as running:
        for changes, text in (
            ({"bond": 2 * REQUEST.bond}, "bond is too large"),
            ({"token": RELAYER}, "in this token"),
            ({"model_bytes": 2 << 30}, "has room for"),
            ({"entrants": 0}, "must be positive"),
        ):
            with pytest.raises(Invalid, match=text):
                await running.client.fetch_quote(replace(REQUEST, **changes))
        contests = [await prepared.publish(PRIZE_TERMS) for _ in range(3)]
        *served, refused = [await register_all(running, contest, [GOOD, BEST]) for contest in contests]
        for request in (refused[0].leave_model(), running.client.fetch_quote(REQUEST)):
            with pytest.raises(Invalid, match="limit of bonds"):
                await request
        for contest, entrants in zip(contests, served, strict=False):
            await release_with_real_check(contest)
            for entrant in entrants:
                await entrant.leave_model()
                await running.work()
                assert (await entrant.fetch_entry()).state is EntryState.CLAIMED


async def test_gain_below_the_margin_is_ranked_but_not_claimed(prepared):
    contest = await prepared.publish(replace(PRIZE_TERMS, min_gain=10_000))
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [square_parameters(noise=0.997)])
        await entrant.leave_model()
        await release_with_real_check(contest)
        await running.work()
        entry = await entrant.fetch_entry()
        assert (entry.state, entry.detail) == (EntryState.LOST, "the entry does not beat the baseline by the margin")
        assert (await running.client.fetch_ranking(1)).rows[0].evidence is Evidence.CHECKED
