"""The relayer polls less only while nothing is urgent."""

from services.relayer.idle import AWAKE_SECONDS, DEADLINE_SECONDS, IDLE_POLLS
from services.relayer.relayer import Relayer
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, Contest
from tests.kit.relayer import RunningRelayer, finish, register_all, release_with_real_check, run_relayer
from tests.kit.waiting import within

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def becomes_idle(running: RunningRelayer) -> bool:
    """Return whether the relayer skips polls after it has run undisturbed for AWAKE_SECONDS."""
    runtime, idle = running.relayer.context.runtime, running.relayer.idle
    await running.work()
    idle.may_skip(1)
    later = runtime.now_ms() + 1_000 * AWAKE_SECONDS
    runtime.now_ms = lambda: later
    await running.work()
    return idle.may_skip(1)


async def count_polls_between_steps(relayer: Relayer) -> int:
    """Run a job until its second step, which stops the relayer."""
    polls, may_skip = [], relayer.idle.may_skip

    async def step() -> None:
        if polls:
            relayer.context.runtime.stop.set()

    relayer.steps = {"step": step}
    relayer.idle.may_skip = lambda waited: polls.append(waited) or may_skip(waited)
    await within(relayer.build_jobs()["step"]())
    return len(polls)


async def test_relayer_is_awake_after_a_request_and_from_before_the_deadline_to_the_end(contest: Contest) -> None:
    async with run_relayer(contest, poll_seconds=0.01) as running:
        [entrant] = await register_all(running, contest, [BEST])
        assert await becomes_idle(running)
        await register_all(running, contest, [GOOD], ENTRANTS[:1])
        assert not running.relayer.idle.may_skip(1)

        await contest.warp((await contest.fetch()).deadline - DEADLINE_SECONDS)
        assert not await becomes_idle(running)
        await release_with_real_check(contest)
        await entrant.leave_model()
        assert not await becomes_idle(running)
        await finish(running, contest)
        assert await becomes_idle(running)
        assert await count_polls_between_steps(running.relayer) == IDLE_POLLS
