"""Tests that the evaluator's queue is bounded and evaluates identical requests once, whatever the outcome."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from services.evaluator.cached_files import MAX_CACHED_BYTES
from services.evaluator.evaluation_queue import MAX_ARRIVING, MAX_CACHED_RESULTS, EvaluationQueue
from tests.kit.scoring.artefacts import square_request
from tests.kit.simulated_time import simulate
from tests.kit.waiting import let_others_run, until, within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, Micro
from zarathustra.scoring.pool import GetPriority
from zarathustra.wire.evaluator import (
    MAX_REQUEST_BYTES,
    EvaluateRequest,
    EvaluateResult,
    Priority,
    decode_result,
    encode_request_pieces,
    encode_result,
)

VALID = EvaluateResult(Code.VALID, None, (Micro(1),), (Micro(2),), Gain(Micro(1), Micro(1), is_approximate=False))


def send(**changes: object) -> AsyncIterator[bytes]:
    return arrive(*encode_request_pieces(square_request(**changes)))


async def arrive(*pieces: bytes) -> AsyncIterator[bytes]:
    for piece in pieces:
        yield piece


async def never_arrive() -> AsyncIterator[bytes]:
    await asyncio.Event().wait()
    yield b""


class FakeEvaluate:
    """Fake evaluation that counts its calls, waits for `gate`, and then returns or raises `end`."""

    def __init__(self, end: EvaluateResult | Retry = VALID) -> None:
        self.end = end
        self.gate = asyncio.Event()
        self.gate.set()
        self.calls = 0
        self.is_cancelled = False

    async def __call__(self, _request: EvaluateRequest, get_priority: GetPriority) -> EvaluateResult:
        self.calls += 1
        self.get_priority = get_priority
        try:
            await self.gate.wait()
        except asyncio.CancelledError:
            self.is_cancelled = True
            raise
        if isinstance(self.end, Retry):
            raise self.end
        return self.end


async def test_duplicate_request_is_evaluated_once() -> None:
    fake = FakeEvaluate()
    queue = EvaluationQueue(fake, max_waiting=2)
    first, second = await asyncio.gather(queue.answer(send()), queue.answer(send()))
    assert first == second
    assert fake.calls == 1


async def test_shared_run_has_its_clients_top_priority_and_is_cancelled_when_all_leave() -> None:
    fake = FakeEvaluate()
    fake.gate.clear()
    queue = EvaluationQueue(fake, max_waiting=0)
    early, vote = (asyncio.create_task(queue.answer(send(), one)) for one in (Priority.EARLY, Priority.VOTE))
    await let_others_run()
    assert (fake.calls, fake.get_priority()) == (1, Priority.VOTE)
    await cancel_all([vote])
    assert (fake.is_cancelled, fake.get_priority()) == (False, Priority.EARLY)
    await cancel_all([early])
    await until(lambda: fake.is_cancelled)
    fake.gate.set()
    assert (decode_result(await queue.answer(send())), fake.calls) == (VALID, 2)


def test_client_that_retries_after_a_timeout_joins_the_running_evaluation() -> None:
    async def ask_twice() -> int:
        fake = FakeEvaluate()
        fake.gate.clear()
        queue = EvaluationQueue(fake, max_waiting=0)
        asyncio.get_running_loop().call_later(3000, fake.gate.set)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(queue.answer(send()), 1800)
        await asyncio.sleep(60)
        await queue.answer(send())
        return fake.calls

    assert simulate(ask_twice()) == 1


async def test_request_with_the_same_input_hash_but_other_bytes_is_evaluated_again() -> None:
    fake = FakeEvaluate()
    queue = EvaluationQueue(fake, max_waiting=2)
    await queue.answer(send())
    await queue.answer(send(challenger=b"other"))
    assert fake.calls == 2


@pytest.mark.parametrize(
    ("reason", "calls"), [(Reason.TIMEOUT, 1), (Reason.MEMORY, 1), (Reason.CRASH, 1), (Reason.SANDBOX_UNAVAILABLE, 2)]
)
async def test_failures_are_cached_unless_the_sandbox_is_unavailable(reason: Reason, calls: int) -> None:
    fake = FakeEvaluate(Retry(reason, "test"))
    queue = EvaluationQueue(fake, max_waiting=2)
    for _ in range(2):
        with pytest.raises(Retry, match=f"^{reason.code}:"):
            await queue.answer(send())
    assert fake.calls == calls


async def test_full_queue_reports_busy_without_reading_the_body() -> None:
    fake = FakeEvaluate()
    fake.gate.clear()
    queue = EvaluationQueue(fake, max_waiting=1)
    pending = [asyncio.create_task(queue.answer(send(rounds=rounds))) for rounds in (2, 3)]
    await let_others_run()

    async def never() -> AsyncIterator[bytes]:
        raise AssertionError("the body was read without a place for it")
        yield b""

    with pytest.raises(Retry, match=r"^evaluator_busy:"):
        await queue.answer(never())

    fake.gate.set()
    await asyncio.gather(*pending)
    assert queue.pending == 0


async def test_second_of_two_requests_for_the_last_slot_gets_busy() -> None:
    fake = FakeEvaluate()
    fake.gate.clear()
    queue = EvaluationQueue(fake, max_waiting=0)
    is_sent = asyncio.Event()

    async def arrive_late(rounds: int) -> AsyncIterator[bytes]:
        await is_sent.wait()
        async for piece in send(rounds=rounds):
            yield piece

    both = [asyncio.create_task(queue.answer(arrive_late(rounds))) for rounds in (2, 3)]
    await let_others_run()
    is_sent.set()
    await let_others_run()
    assert (fake.calls, queue.pending, [task.done() for task in both]) == (1, 1, [False, True])
    fake.gate.set()
    results = await asyncio.gather(*both, return_exceptions=True)
    assert results[0] == encode_result(VALID)
    assert isinstance(results[1], Retry)


async def test_invalid_request_body_releases_its_slot() -> None:
    queue = EvaluationQueue(FakeEvaluate(), max_waiting=0)

    for _ in range(3):
        with pytest.raises(Invalid):
            await queue.answer(arrive(b"\xff\xff"))
    assert queue.pending == 0


async def test_idle_clients_do_not_block_other_requests() -> None:
    queue = EvaluationQueue(FakeEvaluate(), max_waiting=0)
    idle = [asyncio.create_task(queue.answer(never_arrive())) for _ in range(MAX_ARRIVING - 1)]
    await let_others_run()
    assert decode_result(await queue.answer(send())) == VALID
    await cancel_all(idle)


async def test_request_waits_for_a_slot_when_idle_clients_reach_the_limit() -> None:
    """Idle clients reconnect as soon as they time out, so a client that was rejected would never get a slot."""
    queue = EvaluationQueue(FakeEvaluate(), max_waiting=0)
    idle = [asyncio.create_task(queue.answer(never_arrive())) for _ in range(MAX_ARRIVING)]
    await let_others_run()
    honest = asyncio.create_task(queue.answer(send()))
    await let_others_run()
    idle += [asyncio.create_task(queue.answer(never_arrive())) for _ in range(MAX_ARRIVING)]
    await let_others_run()
    await cancel_all(idle[:1])
    assert decode_result(await within(honest)) == VALID
    await cancel_all(idle)


async def test_queue_reports_busy_while_waiting_requests_fill_the_memory_limit() -> None:
    queue = EvaluationQueue(FakeEvaluate(), max_waiting=0)

    async def stop_after(size: int) -> AsyncIterator[bytes]:
        yield bytes(size)
        await asyncio.Event().wait()

    large = asyncio.create_task(queue.answer(stop_after(MAX_REQUEST_BYTES)))
    await let_others_run()
    with pytest.raises(Retry, match=r"^evaluator_busy:"):
        await queue.answer(arrive(b"x"))
    await cancel_all([large])
    assert decode_result(await queue.answer(send())) == VALID


async def test_request_one_byte_over_the_limit_is_rejected_as_oversize() -> None:
    queue = EvaluationQueue(FakeEvaluate(), max_waiting=1)
    with pytest.raises(Invalid, match=r"^oversize:"):
        await queue.answer(arrive(bytes(MAX_REQUEST_BYTES), b"x"))


async def cancel_all(tasks: list[asyncio.Task[bytes]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_full_result_cache_evicts_the_least_recently_used_entry() -> None:
    fake = FakeEvaluate()
    queue = EvaluationQueue(fake, max_waiting=0)

    async def ask(number: int) -> int:
        await queue.answer(send(challenger=str(number).encode()))
        return fake.calls

    for number in range(MAX_CACHED_RESULTS):
        await ask(number)
    assert await ask(0) == MAX_CACHED_RESULTS
    assert [await ask(number) for number in (MAX_CACHED_RESULTS, 0, 1)] == [
        MAX_CACHED_RESULTS + calls for calls in (1, 1, 2)
    ]


async def test_replica_admits_requests_for_its_peers_too() -> None:
    fake = FakeEvaluate()
    fake.gate.clear()
    queue = EvaluationQueue(fake, max_waiting=1, count_peers=lambda: 2)
    waiting = [asyncio.create_task(queue.answer(send())) for _ in range(7)]
    await let_others_run()
    assert (queue.pending, waiting.pop().exception().reason) == (6, Reason.EVALUATOR_BUSY)
    await cancel_all(waiting)


async def test_cached_files_are_bounded_and_give_way_to_requests() -> None:
    queue, half = EvaluationQueue(FakeEvaluate(), max_waiting=0), bytes(MAX_CACHED_BYTES // 2)
    for name in "abac":
        queue.files.add(Cid(name), half)
    assert [name for name in "abc" if name in queue.files] == ["a", "c"]
    async with queue.receive(arrive(b"x"), other_bytes=MAX_REQUEST_BYTES - MAX_CACHED_BYTES):
        assert [name for name in "abc" if name in queue.files] == ["c"]
