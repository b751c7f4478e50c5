"""Tests that junk models cannot keep an honest one from being stored and scored."""

import asyncio
from collections.abc import Callable

import pytest

from services.relayer import handlers, scoring
from tests.kit.chain.competition import BEST, GOOD, PRIZE_TERMS
from tests.kit.relayer import evaluate, register_all, release_with_real_check, run_relayer
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.relaying.responses import EntryState

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

JUNK = [square_parameters(noise=2.0 + number) for number in range(3)]
HUGE_GAIN = 2**32 - 1


def control_clock(monkeypatch: pytest.MonkeyPatch) -> Callable[[float], None]:
    """Return a function that moves the event loop's clock forward."""
    loop, jumps = asyncio.get_running_loop(), []
    monkeypatch.setattr(loop, "time", lambda clock=loop.time: clock() + sum(jumps))
    return jumps.append


@pytest.mark.parametrize("is_early", [True, False])
async def test_slow_models_use_up_only_their_own_competitions_time(prepared, monkeypatch, is_early):
    order, skip = [], control_clock(monkeypatch)

    async def record(request):
        order.append(request.challenger)
        skip(200 * (request.challenger in JUNK))
        return await evaluate(request)

    async with run_relayer(prepared, evaluator=record) as running:
        slow, fast = [await prepared.publish(PRIZE_TERMS) for _ in range(2)]
        entrants = await register_all(running, slow, JUNK) + await register_all(running, fast, [GOOD, GOOD, BEST])
        for entrant in entrants if is_early else ():
            await entrant.leave_model()
        for contest in (slow, fast):
            await release_with_real_check(contest)
        for entrant in entrants:
            await entrant.leave_model()
        await running.work()
    assert order == [JUNK[0], GOOD, GOOD, BEST, *JUNK[1:]]


@pytest.mark.parametrize("is_poison", [False, True])
async def test_sender_of_junk_gets_one_turn_at_the_evaluator_like_everybody(contest, monkeypatch, is_poison):
    order = []

    async def record(request):
        order.append(request.challenger)
        if is_poison and request.challenger != BEST:
            raise Retry(Reason.EVALUATOR_UNREACHABLE, "the model has brought the evaluator down")
        return await evaluate(request)

    async with run_relayer(contest, evaluator=record) as running:
        honest, *attackers = await register_all(running, contest, [BEST, *JUNK])
        await honest.leave_model()
        await release_with_real_check(contest)
        monkeypatch.setattr(handlers, "name_client", lambda *_: "another address")
        for attacker in attackers:
            await attacker.leave_model(HUGE_GAIN)
        await running.work()
        await running.work()
    assert order[:2] == [JUNK[0], BEST]


async def test_competition_is_scored_again_after_a_failure_while_another_has_a_long_queue(prepared, monkeypatch):
    monkeypatch.setattr(scoring, "MIN_BACKOFF_SECONDS", 0)
    monkeypatch.setattr(scoring, "BACKOFF_FACTOR", 0)
    order, skip = [], control_clock(monkeypatch)

    async def fail_once(request):
        skip(200 * (request.challenger in JUNK))
        order.append(request.challenger)
        if request.challenger == BEST and order.count(BEST) == 1:
            raise Retry(Reason.EVALUATOR_BUSY, "the queue is full")
        return await evaluate(request)

    async with run_relayer(prepared, evaluator=fail_once) as running:
        contests = [await prepared.publish(PRIZE_TERMS) for _ in range(2)]
        for contest, models in zip(contests, ([BEST], JUNK), strict=True):
            for entrant in await register_all(running, contest, models):
                await entrant.leave_model()
        for contest in contests:
            await release_with_real_check(contest)
        await running.work()
    assert (order.count(BEST), order[-1]) == (2, JUNK[-1])


@pytest.mark.parametrize(
    "limits",
    [{"max_stored_bytes": 8 * len(BEST)}, {"entries_per_competition": 2}],
)
async def test_models_that_are_left_early_leave_room_for_claims_after_the_release(contest, limits):
    async with run_relayer(contest) as running:
        await register_all(running, contest, [BEST, *JUNK])
    async with run_relayer(contest, **limits) as running:
        honest, *attackers = await register_all(running, contest, [BEST, *JUNK])
        with pytest.raises(Invalid, match=r"no room|no more entries"):  # noqa: PT012
            for attacker in attackers:
                await attacker.leave_model()
        await release_with_real_check(contest)
        assert (await honest.leave_model()).state is EntryState.HELD
