"""Tests for a service's life cycle: stopping and draining jobs, error propagation, health and exit codes."""

import asyncio
import io
import json
import time
from dataclasses import dataclass

import pytest

from tests.kit.metrics import count
from tests.kit.simulated_time import simulate
from tests.kit.waiting import within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.health import Health
from zarathustra.runtime.lifecycle import (
    DRAIN_SECONDS,
    EXIT_BAD_SETTING,
    EXIT_FAILED,
    START_AGAIN_SECONDS,
    TURN_SECONDS,
    Job,
    Runtime,
    now_ms,
    run_service,
    run_until_stopped,
)
from zarathustra.telemetry.log import configure_logging


def fail_with(error: Exception) -> Job:
    async def job() -> None:
        raise error

    return job


async def end_at_once() -> None:
    """A job that has nothing to do."""


def note_stop(runtime: Runtime, ended: list[str], name: str) -> Job:
    async def job() -> None:
        await runtime.stop.wait()
        ended.append(name)

    return job


async def test_failing_job_stops_the_others_and_its_error_is_raised() -> None:
    runtime, ended = Runtime("test"), list[str]()
    error = Retry(Reason.RPC_UNREACHABLE, "ask node")
    with pytest.raises(Retry) as caught:
        await within(runtime.run_jobs({"good": note_stop(runtime, ended, "good"), "bad": fail_with(error)}))
    assert caught.value is error
    assert ended == ["good"]


async def test_job_that_ends_early_stops_the_service() -> None:
    runtime, ended = Runtime("test"), list[str]()
    await within(runtime.run_jobs({"waits": note_stop(runtime, ended, "waits"), "ends": end_at_once}))
    assert ended == ["waits"]
    assert runtime.stop.is_set()


@pytest.mark.parametrize("others", [1, 7])
async def test_first_error_is_raised_when_more_jobs_fail_while_draining(others: int) -> None:
    """The earliest error is raised regardless of job order, because later errors may be its consequences."""
    runtime = Runtime("test")

    def fail_when_stopped(number: int) -> Job:
        async def job() -> None:
            await runtime.stop.wait()
            raise ZeroDivisionError(f"consequence {number}")

        return job

    jobs = {f"other {number}": fail_when_stopped(number) for number in range(others)}
    with pytest.raises(ZeroDivisionError, match="cause"):
        await within(runtime.run_jobs({**jobs, "first": fail_with(ZeroDivisionError("cause"))}))


async def test_draining_service_is_not_ready_but_stays_live_without_heartbeats() -> None:
    now = [0.0]
    runtime = Runtime("test", health=Health(lambda: now[0]))
    seen: list[tuple[bool, dict[str, str]]] = []

    async def job() -> None:
        runtime.note_turn("clock")
        assert runtime.health.is_ready
        runtime.stop.set()
        while runtime.health.is_ready:
            await asyncio.sleep(0)
        now[0] = TURN_SECONDS + 1
        seen.append((runtime.health.is_live, runtime.health.get_unmet_conditions()))

    await within(runtime.run_jobs({"job": job}))
    assert seen == [(True, {"lifecycle": "draining"})]


@pytest.mark.parametrize(
    ("needed_s", "took_s", "end"),
    [(DRAIN_SECONDS / 2, DRAIN_SECONDS / 2, "finished"), (10**6, DRAIN_SECONDS, "cancelled")],
)
def test_slow_drain_finishes_or_is_cancelled_at_the_deadline(needed_s: float, took_s: float, end: str) -> None:
    ended: list[str] = []

    async def drain() -> None:
        try:
            await asyncio.sleep(needed_s)  # simulated time
            ended.append("finished")
        except asyncio.CancelledError:
            ended.append("cancelled")
            raise

    async def play() -> float:
        runtime, began = Runtime("test"), asyncio.get_running_loop().time()
        runtime.stop.set()
        await runtime.run_jobs({"drains": drain})
        return asyncio.get_running_loop().time() - began

    assert simulate(play()) == pytest.approx(took_s, abs=0.5)
    assert ended == [end]


async def test_cancelling_run_jobs_cancels_the_jobs() -> None:
    runtime, ended = Runtime("test"), list[str]()
    started = asyncio.Event()

    async def job() -> None:
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.append("cancelled")

    running = asyncio.create_task(runtime.run_jobs({"job": job}))
    await within(started.wait())
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert ended == ["cancelled"]


# ---- health


def test_health_reports_an_unmet_condition_until_it_is_met() -> None:
    health = Health()
    health.wait_for("chain", "rpc_unreachable")
    health.wait_for("bus", "bus_unreachable")
    health.fulfil("chain")
    assert not health.is_ready
    assert health.get_unmet_conditions() == {"bus": "bus_unreachable"}
    for _ in range(2):
        health.fulfil("bus")
    assert health.is_ready


def test_service_with_a_stalled_loop_is_neither_live_nor_ready() -> None:
    now = [100.0]
    health = Health(lambda: now[0])
    health.note_turn("clock", within_s=10)
    now[0] = 110
    assert health.is_live
    now[0] = 110.5
    assert not health.is_live
    assert not health.is_ready
    assert health.get_stalled_loops() == {"clock": 10.5}
    health.note_turn("clock", within_s=10)
    assert health.is_ready


def test_mutating_the_returned_status_does_not_affect_health() -> None:
    health = Health()
    health.get_unmet_conditions()["x"] = "y"
    assert health.is_ready


def test_ending_a_stalled_loop_restores_liveness_and_removes_its_metric() -> None:
    now = [0.0]
    runtime = Runtime("test", health=Health(lambda: now[0]), now_ms=lambda: 5_000)
    runtime.note_turn("clock")
    assert count(runtime.metrics, "last_turn_timestamp_seconds", loop="clock") == 5
    now[0] = TURN_SECONDS + 1
    assert not runtime.health.is_live
    for _ in range(2):
        runtime.end_turns("clock")
    assert runtime.health.is_live
    assert count(runtime.metrics, "last_turn_timestamp_seconds", loop="clock") == 0


# ---- the process


@dataclass(frozen=True)
class NoSettings:
    """Settings class for a service that has no settings."""


@pytest.mark.parametrize(
    ("error", "status"),
    [
        (Invalid(Reason.BAD_SETTING, "wrong password"), EXIT_BAD_SETTING),
        (Invalid(Reason.UNPARSABLE, "read file"), EXIT_FAILED),
        (ZeroDivisionError(), EXIT_FAILED),
        # A dependency fails after startup, so the jobs' in-memory state may be stale.
        (Retry(Reason.BUS_UNREACHABLE, "fetch"), EXIT_FAILED),
    ],
)
def test_exit_status_of_a_failed_service_says_whether_to_restart_it(error: Exception, status: int) -> None:
    async def start(_settings: NoSettings, runtime: Runtime) -> None:
        await runtime.run_jobs({"job": fail_with(error)})

    with pytest.raises(SystemExit) as caught:
        run_service("test", NoSettings, start, environ={})
    assert caught.value.code == status


def test_now_ms_returns_the_system_time() -> None:
    assert now_ms() == pytest.approx(time.time() * 1_000, abs=60_000)


@pytest.mark.parametrize("reasons", [[Reason.BUS_UNREACHABLE] * 3, [Reason.BUS_UNREACHABLE, Reason.RPC_UNREACHABLE]])
def test_unavailable_dependencies_are_retried_with_one_warning_each(reasons: list[Reason]) -> None:
    log, left, tries = io.StringIO(), list(reasons), list[float]()
    configure_logging("test", stream=log)

    async def start(_settings: NoSettings, runtime: Runtime) -> None:
        assert runtime.health.is_ready
        tries.append(asyncio.get_running_loop().time())
        if left:
            raise Retry(left.pop(0), "connect")

    simulate(run_until_stopped("test", NoSettings(), start))
    warned = [line["reason"] for line in map(json.loads, log.getvalue().splitlines()) if line["level"] == "warning"]
    assert warned == [reason.code for reason in dict.fromkeys(reasons)]
    assert [later - tries[0] for later in tries] == [START_AGAIN_SECONDS * number for number in range(len(reasons) + 1)]


def test_service_can_stop_while_a_dependency_is_unavailable() -> None:
    async def start(_settings: NoSettings, runtime: Runtime) -> None:
        assert not runtime.stop.is_set()
        runtime.stop.set()
        raise Retry(Reason.BUS_UNREACHABLE, "connect")

    simulate(run_until_stopped("test", NoSettings(), start))
