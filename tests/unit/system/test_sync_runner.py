"""Tests that synchronous calls run in the caller's thread and stop on Ctrl-C, in a script and in a notebook."""

import asyncio
import signal
import threading

import pytest

from zarathustra.system.sync_runner import run_cancellably, run_interruptibly


@pytest.fixture(params=["script", "notebook"])
def call(request):
    """Call a function as a script does, or as a notebook does: in a task of a loop that must still work afterwards."""

    async def run_cell(function):
        task = asyncio.current_task()
        try:
            return function()
        finally:
            await asyncio.sleep(0)
            assert asyncio.current_task() is task

    # A background job ignores SIGINT.
    previous, loop = signal.signal(signal.SIGINT, signal.default_int_handler), asyncio.new_event_loop()
    yield lambda function: function() if request.param == "script" else loop.run_until_complete(run_cell(function))
    loop.close()
    signal.signal(signal.SIGINT, previous)


def press_ctrl_c() -> None:
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)


@pytest.mark.parametrize("run", [run_interruptibly, run_cancellably])
def test_work_runs_in_the_callers_thread_and_gets_the_results_and_errors_of_workers(call, run):
    async def work():
        with pytest.raises(ValueError, match="many"):
            await asyncio.to_thread(int, "many")
        return threading.current_thread(), await asyncio.to_thread(int, "7")

    assert call(lambda: run(work())) == (threading.current_thread(), 7)


@pytest.mark.parametrize("is_in_worker", [False, True], ids=["on the event loop", "in a worker thread"])
def test_ctrl_c_does_not_wait_for_a_computation(call, is_in_worker):
    may_end, events = threading.Event(), []

    def compute() -> None:
        press_ctrl_c()
        may_end.wait(60)
        events.append("computed")

    async def work() -> None:
        try:
            await asyncio.to_thread(compute) if is_in_worker else compute()
        finally:
            await asyncio.sleep(0)
            events.append("closed")

    with pytest.raises(KeyboardInterrupt):
        call(lambda: run_interruptibly(work()))
    assert events == ["closed"]
    may_end.set()


def test_ctrl_c_stops_a_payment_only_at_an_await(call):
    events = []

    async def pay() -> None:
        press_ctrl_c()
        events.append("journal written")
        await asyncio.sleep(60)
        events.append("sent")

    with pytest.raises(KeyboardInterrupt):
        call(lambda: run_cancellably(pay()))
    assert events == ["journal written"]
