"""Tests that run a service as a real process: exit codes, signals, logs and HTTP endpoints on loopback."""

import asyncio
import json
import os
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from devnet.parts.ports import find_free_port
from tests.kit.runtime.tiny_service import HANGS, TASK, Settings, start
from tests.kit.waiting import DEADLINE_S, POLL_S, until, within
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.health import Health
from zarathustra.runtime.http import MAX_BODY_BYTES, build_app, parse_listen, serve_http
from zarathustra.runtime.lifecycle import Runtime, run_until_stopped
from zarathustra.runtime.settings import Secret
from zarathustra.telemetry.metrics import Metrics

PASSWORD = "correct horse battery staple"
START_SECONDS = 30.0  # Python starts slowly on a busy machine


@dataclass
class Service:
    """A running process and the log lines it has written."""

    process: asyncio.subprocess.Process
    lines: list[str] = field(default_factory=list)

    async def read_until(self, message: str) -> dict[str, Any]:
        """Return the next log line that contains `message`."""
        async with asyncio.timeout(START_SECONDS):
            while line := await self._read_line():
                if message in line:
                    found: dict[str, Any] = json.loads(line)
                    return found
        raise AssertionError(f"{message!r} was not logged: {self.lines}")

    async def wait(self) -> int:
        """Read all output, then return the exit code."""
        async with asyncio.timeout(START_SECONDS):
            while await self._read_line():
                pass
            return await self.process.wait()

    async def _read_line(self) -> str:
        if self.process.stderr is None:
            raise RuntimeError("started without a pipe")
        line = (await self.process.stderr.readline()).decode()
        self.lines.append(line)
        return line


@asynccontextmanager
async def running_service(**settings: str) -> AsyncIterator[Service]:
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "tests.kit.runtime.tiny_service",
        stderr=asyncio.subprocess.PIPE,
        env={"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(sys.path), **settings},
    )
    try:
        yield Service(process)
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()


async def ask(url: str) -> tuple[int, Any]:
    """GET a URL and return the status and body. Retries, because a service is briefly unreachable after startup."""
    async with asyncio.timeout(START_SECONDS), aiohttp.ClientSession() as session:
        while True:
            with suppress(aiohttp.ClientConnectionError):
                async with session.get(url) as response:
                    return response.status, await response.json()
            await asyncio.sleep(POLL_S)


async def test_service_drains_and_exits_0_on_sigterm() -> None:
    async with running_service(PASSWORD=PASSWORD) as service:
        started = await service.read_until("Service started")
        url = f"http://127.0.0.1:{started['http_port']}/readyz"
        async with aiohttp.ClientSession() as session, session.get(url) as response:
            assert response.status == 200
        service.process.send_signal(signal.SIGTERM)
        assert await service.wait() == 0
        messages = [json.loads(line)["event"] for line in service.lines if line]
        assert messages[-2:] == ["Job drained", "Service stopped"]


async def test_service_is_live_but_not_ready_until_the_bus_is_reachable(tmp_path: Path) -> None:
    bus, listen = tmp_path / "bus", f"127.0.0.1:{find_free_port()}"
    settings = Settings(Secret(PASSWORD), bus_file=bus, http_listen=listen)
    reasons: list[str] = []

    async def ask_and_start(settings: Settings, runtime: Runtime) -> None:
        assert await ask(f"http://{listen}/livez") == (200, {"alive": True, "standing_for_s": {}})
        status, readiness = await ask(f"http://{listen}/readyz")
        assert status == 503
        reasons.append(readiness["waiting_for"]["start"])
        async with aiohttp.request("POST", f"http://{listen}/v1/any") as early:
            assert early.status == 503
        if len(reasons) > 1:
            bus.touch()
        await start(settings, runtime)

    running = asyncio.create_task(run_until_stopped("tiny", settings, ask_and_start))

    async def is_ready() -> bool:
        return (await ask(f"http://{listen}/readyz"))[0] == 200

    await until(is_ready)
    assert reasons == ["starting", "bus_unreachable"]
    os.kill(os.getpid(), signal.SIGTERM)
    await within(running)


async def test_logs_are_structured_json_without_secrets() -> None:
    async with running_service(PASSWORD=PASSWORD, MANNER="end") as service:
        assert await service.wait() == 0
        lines = [json.loads(line) for line in service.lines if line]
        assert {line["service"] for line in lines} == {"tiny"}
        looked = next(line for line in lines if line["event"] == "Task looked at")
        assert looked["task_id"] == "0x" + TASK.hex()
        assert (looked["reason"], looked["level"]) == (Reason.NO_SEED.code, "warning")
        assert PASSWORD not in "".join(service.lines)


async def test_failed_job_exits_1_and_logs_the_reason() -> None:
    async with running_service(PASSWORD=PASSWORD, MANNER="fail") as service:
        assert await service.wait() == 1
        failed = next(json.loads(line) for line in service.lines if "Service failed" in line)
        assert (failed["reason"], failed["level"]) == ("bus_unreachable", "error")
        assert PASSWORD not in "".join(service.lines)


async def test_unexpected_exception_exits_1_and_logs_the_traceback_as_json() -> None:
    async with running_service(PASSWORD=PASSWORD, MANNER="crash") as service:
        assert await service.wait() == 1
        crashed = next(json.loads(line) for line in service.lines if "Service crashed" in line)
        assert "RuntimeError: a bug" in crashed["exception"]


@pytest.mark.parametrize(
    ("settings", "named"),
    [
        ({}, "PASSWORD is missing"),
        ({"PASSWORD": PASSWORD, "LOG_LEVEL": "LOUD"}, "LOUD"),
        ({"PASSWORD": PASSWORD, "HTTP_LISTEN": "everywhere"}, "everywhere"),
        ({"PASSWORD": PASSWORD, "HTTP_LISTEN": "127.0.0.1:70000"}, "70000"),
        ({"PASSWORD": PASSWORD, "MANNER": "refuse"}, "MANNER needs something else"),
    ],
)
async def test_invalid_setting_exits_2_and_is_named(settings: dict[str, str], named: str) -> None:
    async with running_service(**settings) as service:
        assert await service.wait() == 2
        told = "".join(service.lines)
        assert named in told
        assert Reason.BAD_SETTING.code in told
        assert "Traceback" not in told
        assert PASSWORD not in told


# ---- HTTP


@asynccontextmanager
async def serving(health: Health, metrics: Metrics, *routes: web.RouteDef) -> AsyncIterator[tuple[str, Any]]:
    timeout = aiohttp.ClientTimeout(total=DEADLINE_S)
    async with (
        serve_http(build_app(health, metrics, routes), "127.0.0.1:0") as port,
        aiohttp.ClientSession(timeout=timeout) as session,
    ):
        yield f"http://127.0.0.1:{port}", session


async def test_livez_names_a_stalled_loop_and_requests_a_restart() -> None:
    now = [0.0]
    health = Health(lambda: now[0])
    health.note_turn("clock", within_s=1)
    now[0] = 2
    async with serving(health, Metrics("test")) as (url, session), session.get(f"{url}/livez") as response:
        assert response.status == 503
        assert await response.json() == {"alive": False, "standing_for_s": {"clock": 2.0}}


async def test_readyz_names_pending_conditions_until_they_are_met() -> None:
    health = Health()
    async with serving(health, Metrics("test")) as (url, session):
        health.wait_for("chain", "rpc_unreachable")
        async with session.get(f"{url}/readyz") as response:
            assert response.status == 503
            assert await response.json() == {
                "ready": False,
                "waiting_for": {"chain": "rpc_unreachable"},
                "roles": {},
            }
        health.fulfil("chain")
        health.take_role("indexer", "standby")
        async with session.get(f"{url}/readyz") as response:
            assert response.status == 200
            assert (await response.json())["roles"] == {"indexer": "standby"}


async def test_metrics_endpoint_shows_full_name_help_and_value() -> None:
    metrics = Metrics("test")
    metrics.counter("records_handled", "Records handled", ["topic"]).labels(topic="x").inc(3)
    async with serving(Health(), metrics) as (url, session), session.get(f"{url}/metrics") as response:
        text = await response.text()
    assert 'zarathustra_test_records_handled_total{topic="x"} 3.0' in text
    assert "# HELP zarathustra_test_records_handled_total Records handled" in text
    assert "zarathustra_test_ready 1.0" in text


async def test_service_route_is_served_and_rejects_large_bodies() -> None:
    async def on_echo(request: web.Request) -> web.Response:
        return web.Response(body=await request.read())

    async with serving(Health(), Metrics("test"), web.post("/echo", on_echo)) as (url, session):
        async with session.post(f"{url}/echo", data=b"x" * 100) as response:
            assert await response.read() == b"x" * 100
        async with session.post(f"{url}/echo", data=b"x" * (MAX_BODY_BYTES + 1)) as response:
            assert response.status == 413


@pytest.mark.parametrize(
    ("text", "expected"),
    [("127.0.0.1:9100", ("127.0.0.1", 9100)), ("[::1]:0", ("::1", 0)), ("localhost:65535", ("localhost", 65535))],
)
def test_valid_listen_address_is_parsed_into_host_and_port(text: str, expected: tuple[str, int]) -> None:
    assert parse_listen(text) == expected


@pytest.mark.parametrize("text", ["", "9100", ":9100", "host:", "host:http", "host:-1", "host:65536", "host:²"])
def test_invalid_listen_address_is_rejected(text: str) -> None:
    with pytest.raises(Invalid) as caught:
        parse_listen(text)
    assert caught.value.reason is Reason.BAD_SETTING


@pytest.mark.parametrize("manner", HANGS)
async def test_service_that_hangs_at_exit_is_terminated_with_a_stack_trace(manner: str) -> None:
    async with running_service(PASSWORD=PASSWORD, MANNER=manner) as service:
        await service.read_until("Task looked at")
        if manner == "blocked loop":  # in the other cases the job ends and the service exits unprompted
            service.process.send_signal(signal.SIGTERM)
        assert await service.wait() == 1
    assert "most recent call first" in "".join(service.lines)
