"""Tests that the relayer refuses a model at entry if it has no time to score it."""

from dataclasses import replace

import pytest
import pytest_asyncio
from safetensors.numpy import save

from tests.kit.chain.competition import PRIZE_TERMS, Contest
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER
from tests.kit.relayer import RELAYER, add_release_key, register_all, release_with_real_check, run_relayer
from tests.kit.scoring.open_models import build_parabola, build_prices, build_stump, open_architecture
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.formats.model_file import measure_work
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.relaying.messages import QuoteRequest, build_payment_memo
from zarathustra.relaying.responses import EntryState

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

ARCHITECTURE = open_architecture(max_work=1_400_000_000)  # 287 seconds for the test set
MODEL = build_parabola()
WORK = measure_work(parse_any_architecture(ARCHITECTURE), MODEL)
REQUEST = QuoteRequest(ZERO_ADDRESS, ZERO_ADDRESS, PRIZE_TERMS.max_reward, PRIZE_TERMS.bond, entrants=30)


@pytest_asyncio.fixture
async def contest(prepared: Contest, monkeypatch: pytest.MonkeyPatch) -> Contest:
    monkeypatch.setattr("services.relayer.bookings.BASELINE_WAIT_SECONDS", None)  # the machine may be busy
    artefacts = replace(prepared.artefacts, architecture=ARCHITECTURE, parameters=build_stump())
    unpublished = replace(prepared, artefacts=artefacts, test_set=save(build_prices()))
    return await add_release_key(unpublished).publish(PRIZE_TERMS)


async def test_models_are_admitted_by_their_declared_work_and_held_to_it(contest):
    async with run_relayer(contest, scoring_hours=1) as running:
        honest, liar, refused, late, *undeclared = await register_all(running, contest, [MODEL] * 7)
        for entrant in [*undeclared, undeclared[0]]:
            await entrant.leave_encrypted()
        with pytest.raises(Invalid, match="no time left"):
            await refused.leave_encrypted()
        with pytest.raises(Invalid, match="more than 18 digits"):
            await liar.leave_encrypted(work=1 << 63)
        await honest.leave_encrypted(work=WORK)
        await liar.leave_encrypted(work=WORK - 1)
        await release_with_real_check(contest)
        await late.leave_encrypted()
        with pytest.raises(Invalid, match="no time left"):
            await refused.leave_encrypted()
        await refused.leave_model()
        await running.work()
        assert None not in [(await one.fetch_entry()).score for one in (honest, refused, late, *undeclared)]
        entry = await liar.fetch_entry()
    assert (entry.state, entry.detail) == (EntryState.DECLINED, "the entry needs more work than its author declared")


async def test_payment_reserves_time_that_other_competitions_cannot_book(contest):
    async with run_relayer(contest) as running:
        await running.client.fetch_quote(replace(REQUEST, entrants=2_000, model_bytes=1))
    async with run_relayer(contest, scoring_hours=1) as running:
        with pytest.raises(Invalid, match="has time to score 30 entrants"):
            await running.client.fetch_quote(replace(REQUEST, entrants=31))
        quote, owner = await running.client.fetch_quote(REQUEST), await running.sign_in(ACCOUNTS[OWNER])
        paid = await contest.market.owner.send(Transaction(quote.address, build_payment_memo(1), quote.price))
        await owner.report_payment(1, paid.receipt.transaction_hash, REQUEST)
        [second], [third] = [await register_all(running, await contest.publish(PRIZE_TERMS), [MODEL]) for _ in range(2)]
        await second.leave_model()
        with pytest.raises(Invalid, match="no time left"):
            await third.leave_model()
        for entrant in await register_all(running, contest, [MODEL] * 3):
            assert (await entrant.leave_encrypted()).state is EntryState.HELD


async def test_payment_of_the_fee_alone_does_not_reserve_time_for_a_crowd(contest):
    async with run_relayer(contest) as running:
        paid = await contest.market.owner.send(Transaction(RELAYER, build_payment_memo(1), 11 * ETHER // 1_000))
        owner, crowd = await running.sign_in(ACCOUNTS[OWNER]), replace(REQUEST, entrants=2_000, model_bytes=1)
        await owner.report_payment(1, paid.receipt.transaction_hash, crowd)
        assert running.relayer.bookings.list_booked()[1] < 3_600


async def test_second_relayer_cannot_cancel_a_booking_by_sending_the_decrypted_model(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [MODEL])
        await entrant.leave_encrypted()
        booked = running.relayer.bookings.list_booked()
        await release_with_real_check(contest)
        await entrant.leave_model()  # its only signature is the claim's, which every relayer has
        assert running.relayer.bookings.list_booked() == booked != {}
