"""The relayer and a waiting host follow a deadline that is extended after it has passed."""

from dataclasses import replace

import pytest

from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_TERMS
from tests.kit.relayer import FreeEntrant, run_relayer
from zarathustra.core.competition import Phase
from zarathustra.core.project import RewardRule
from zarathustra.relaying.responses import EntryState
from zarathustra.sdk.competitions.host import hosting

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

CLASS = replace(PRIZE_TERMS, pool=0, max_reward=0, guaranteed=0, reward_rule=RewardRule.FIXED, reward_rate=0)
DAY = 86_400


async def test_entry_that_missed_the_first_deadline_can_be_sent_again(prepared):
    contest = await prepared.publish(CLASS)
    await contest.register(0, GOOD)
    deadline = (await contest.fetch()).deadline
    async with run_relayer(contest) as running:
        late = FreeEntrant(await running.sign_in(ENTRANTS[1]), 1, BEST)
        await late.register()
        await contest.warp(deadline)
        await contest.market.rpc.call("evm_setNextBlockTimestamp", deadline + 1)  # however long the next lines take
        await running.work()
        assert (await late.fetch_entry()).state is EntryState.MISSED

        await contest.keep("extendDeadline", deadline + DAY)
        await running.work()
        await late.register()
        await running.work()
        assert (await contest.reader.holdout.fetch_entry(1, late.address, late.commitment)).registered_at > deadline


async def test_host_that_waits_for_the_release_waits_for_the_new_time(prepared, monkeypatch: pytest.MonkeyPatch):
    contest, waits = await prepared.publish(CLASS), []
    await contest.register(0, GOOD)
    first = await contest.fetch()

    async def wait_for_time(_reader, time: int) -> None:
        waits.append(time)
        if len(waits) == 1:
            await contest.keep("extendDeadline", first.deadline + DAY)
            await contest.warp(time)
        else:
            await contest.release()

    monkeypatch.setattr(hosting, "wait_for_time", wait_for_time)
    assert (await hosting.release_test_set(contest.owner, 1, contest.test_set, wait=True)).phase is Phase.CLAIMS
    assert waits == [first.release_from, first.release_from + DAY]
