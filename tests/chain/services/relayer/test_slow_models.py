"""Tests how a relayer quotes and scores a fixed architecture that takes long, or has a large base."""

from dataclasses import replace

import pytest
import pytest_asyncio

from tests.kit.chain.competition import ARTEFACTS, BAD, BASELINE, BEST, GOOD, PRIZE_ARTEFACTS, PRIZE_TERMS, Contest
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER
from tests.kit.relayer import add_release_key, evaluate, register_all, release_with_real_check, run_relayer
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.relaying.messages import build_payment_memo
from zarathustra.relaying.responses import EntryState
from zarathustra.relaying.workload import Workload
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.publishing.relayer_quotes import RelayerBudget, build_request, choose_relayers, fetch_quotes
from zarathustra.wire.evaluator import EvaluateResult

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

REQUEST = build_request(ZERO_ADDRESS, PRIZE_TERMS, PRIZE_ARTEFACTS.spec, entrants=100, is_invited=False)


@pytest.fixture(autouse=True)
def _slow_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    """Price one run at 140 seconds, so that the 900 that a competition gets of one hour cover six entries."""
    monkeypatch.setattr("zarathustra.relaying.workload.WORK_PER_SECOND", REQUEST.workload.work / 140)


@pytest_asyncio.fixture
async def contest(prepared: Contest) -> Contest:
    return await add_release_key(replace(prepared, artefacts=PRIZE_ARTEFACTS)).publish(PRIZE_TERMS)


async def test_relayer_sells_exactly_the_entries_that_it_then_admits(contest):
    async with run_relayer(contest, scoring_hours=1) as running:
        [quote] = await fetch_quotes(replace(contest.reader.network, relayers=(running.url,)), REQUEST)
        plan = choose_relayers(REQUEST, [quote], RelayerBudget(), funds=ETHER).describe()
        assert "for about 2 entrants" in plan
        assert "no time to score more" in plan

        owner = await running.sign_in(ACCOUNTS[OWNER])
        paid = await contest.market.owner.send(Transaction(quote.address, build_payment_memo(1), quote.price))
        await owner.report_payment(1, paid.receipt.transaction_hash, replace(REQUEST, entrants=2))
        assert running.relayer.bookings.list_booked()[1] >= 900 + 6 * 140

        *sold, further = await register_all(running, contest, [GOOD] * 7)
        for entrant in sold:
            await entrant.leave_encrypted()
        with pytest.raises(Invalid, match="no time left"):
            await further.leave_encrypted()


@pytest.mark.parametrize("artefacts", [PRIZE_ARTEFACTS, ARTEFACTS], ids=["plain", "proven"])
async def test_baseline_runs_once_and_gains_are_those_of_operators(prepared, artefacts):
    contest, runs = await add_release_key(replace(prepared, artefacts=artefacts)).publish(PRIZE_TERMS), []

    async def record(request):
        runs.extend({request.champion, request.challenger})
        return await evaluate(request)

    async with run_relayer(contest, evaluator=record) as running:
        entrants = await register_all(running, contest, [BEST, GOOD, BAD])
        for entrant in entrants:
            await entrant.leave_encrypted()
        await release_with_real_check(contest)
        await running.work()
        entries = [await entrant.fetch_entry() for entrant in entrants]

    expected = (await score_test_set(contest.artefacts, contest.test_set, [BEST, GOOD, BAD]))[-3:]
    assert [(one.score, one.gain) for one in entries] == [
        (one.challenger_score, one.gain_lower_bound) for one in expected
    ]
    assert sorted(runs) == sorted([BASELINE, BEST, GOOD, BAD])


@pytest.mark.parametrize(
    ("failing", "reason", "state"),
    [
        (GOOD, Reason.NOT_FINITE, EntryState.DECLINED),
        (GOOD, Reason.MEMORY, EntryState.HELD),
        (BASELINE, Reason.NOT_FINITE, EntryState.HELD),
    ],
    ids=["entry", "machine", "baseline"],
)
async def test_entry_is_given_up_only_for_its_own_fault(contest, failing, reason, state):
    async def fail(request):
        if request.champion == failing:
            return EvaluateResult(Code.EVALUATOR_FAILED, reason, (), ())
        return await evaluate(request)

    async with run_relayer(contest, evaluator=fail) as running:
        [entrant] = await register_all(running, contest, [GOOD])
        await entrant.leave_encrypted()
        await release_with_real_check(contest)
        await running.work()
        assert (await entrant.fetch_entry()).state is state


async def test_no_bond_is_lent_if_the_baseline_has_another_score_than_the_certified_one(contest):
    async def miscompute(request):
        return await evaluate(
            replace(request, champion=BAD, challenger=BAD) if request.champion == BASELINE else request
        )

    async with run_relayer(contest, evaluator=miscompute) as running:
        for entrant in await register_all(running, contest, [GOOD, BEST]):
            await entrant.leave_encrypted()
        await release_with_real_check(contest)
        await running.work()
    assert not (await contest.fetch()).claims


async def test_missing_engine_is_not_sold_even_while_the_evaluator_is_down(contest):
    engines, large = {"float32"}, replace(REQUEST, workload=Workload("float32-large", 1))

    async def fetch_engines():
        if not engines:
            raise Retry(Reason.EVALUATOR_UNREACHABLE, "down")
        return frozenset(engines)

    async with run_relayer(contest, fetch_engines=fetch_engines) as running:
        for _ in range(2):
            with pytest.raises(Invalid, match="LARGE=true"):
                await running.client.fetch_quote(large)
            engines.clear()
        engines.add("float32-large")
        assert (await running.client.fetch_quote(large)).entrants == 100
        for work, error in ((-1, "must be from 0"), (10**17, "has time to score 0")):
            with pytest.raises(Invalid, match=error):
                await running.client.fetch_quote(replace(REQUEST, workload=Workload("float32", work)))


async def test_competition_on_a_base_that_the_evaluator_lacks_is_not_sold(contest):
    bases, request = set(), replace(REQUEST, workload=Workload("float32", 1, base_model=f"acme/tiny@{'c' * 40}"))

    async def fetch_bases():
        return frozenset(bases)

    async with run_relayer(contest, fetch_bases=fetch_bases) as running:
        with pytest.raises(Invalid, match="needs BASES"):
            await running.client.fetch_quote(request)
        bases.add(request.workload.base_model)
        assert (await running.client.fetch_quote(request)).entrants == 100
