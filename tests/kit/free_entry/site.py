"""A real relayer with its default settings, which the simulation can kill, wipe, stall and step."""

import asyncio
import shutil
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import aiohttp
from aiohttp import web

from services.relayer.handlers import Api, build_middleware
from services.relayer.relayer import Relayer, Step
from services.relayer.settings import Settings
from services.relayer.wiring import Clients, open_relayer
from tests.kit.free_entry.chain import now
from tests.kit.free_entry.contest import BASELINE_SCORE, Contest, read_gain
from tests.kit.free_entry.scenario import MINUTE
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.settings import Secret
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

STEP_SECONDS: Final = 2 * MINUTE  # a slower step goes on in the background, as in production
SCORING_SECONDS: Final = 50  # so claims are made and moved while other models still wait


@dataclass(frozen=True)
class _SocketClient(RelayerClient):
    """A client on a Unix socket. Unlike TCP, that delivers at once, so simulated time never overtakes a request."""

    async def request(self, method: str, path: str, *, body: bytes = b"", header: str = "", **_limits: int) -> bytes:
        headers = self._build_headers(header)
        try:
            async with (
                aiohttp.ClientSession(connector=aiohttp.UnixConnector(self.url)) as session,
                session.request(method, f"http://relayer/v1/{path}", data=body, headers=headers) as response,
            ):
                content = await response.read()
        except aiohttp.ClientConnectorError as error:
            raise Retry(Reason.RELAYER_FAILED, "the relayer is down") from error
        assert response.status != web.HTTPInternalServerError.status_code, content
        if not response.ok:
            raise self._parse_error(response.status, content)
        return content


class Site:
    """One honest relayer. `promised` has the commitments of the models that it accepted and should still hold."""

    def __init__(self, contest: Contest, number: int, folder: Path) -> None:
        self._contest = contest
        self._key = EcdsaSecretKey.from_int(0x7E10 + number)
        self._data_dir = folder / f"relayer-{number}"
        self._stack = AsyncExitStack()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self.address = compute_address(self._key)
        self.client = _SocketClient(str(folder / f"{number}.sock"), contest.deployment)
        self.relayer: Relayer | None = None
        self.promised = set[bytes]()
        self.has_lost_disk = False
        self.down_until = self.stalled_until = 0

    @property
    def is_busy(self) -> bool:
        return now() >= self.stalled_until and not all(task.done() for task in self._tasks.values())

    async def start(self) -> None:
        contest, runtime = self._contest, Runtime("relayer", now_ms=lambda: 1_000 * now())
        clients = Clients(contest.store, self._evaluate, self._upload)
        opening = open_relayer(self._build_settings(), runtime, contest.chain, contest.deployment, self._key, clients)
        self.relayer = await self._stack.enter_async_context(opening)
        self.relayer.context.database.write("PRAGMA synchronous = OFF")  # no history cuts the power
        app = web.Application(middlewares=[build_middleware(self.relayer)])
        app.add_routes(Api(self.relayer).build_routes())
        runner = web.AppRunner(app, access_log=None)
        await runner.setup()
        self._stack.push_async_callback(runner.cleanup)
        await web.UnixSite(runner, self.client.url).start()

    def start_jobs(self) -> None:
        """Let the relayer schedule its own steps, instead of `work`."""
        self._tasks = {name: asyncio.create_task(job()) for name, job in self.relayer.build_jobs().items()}

    async def kill(self) -> None:
        self.relayer = None
        while self._tasks:
            _, task = self._tasks.popitem()
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task
        await self._stack.aclose()

    async def lose_disk(self) -> None:
        await self.kill()
        shutil.rmtree(self._data_dir, ignore_errors=True)
        self.promised.clear()
        self.has_lost_disk = True

    async def work(self) -> None:
        """Run each of the relayer's steps once. Raises any error that would stop the service."""
        for name, step in self.relayer.steps.items() if self.relayer else ():
            if name in self._tasks and self._tasks[name].done():
                self._tasks.pop(name).result()
            if name not in self._tasks:
                self._tasks[name] = asyncio.create_task(_run(step))
            await asyncio.wait([self._tasks[name]], timeout=STEP_SECONDS)

    def _build_settings(self) -> Settings:
        """Return the defaults. Only ETH is served by default, so a token gets the same limit."""
        settings = Settings(
            eth_rpc_urls=Secret(""),
            deployment_file=Path(),
            relayer_key_file=Path(),
            relayer_key_password=Secret(""),
            data_dir=self._data_dir,
            evaluator_address="",
        )
        limit = f"0x{self._contest.token.hex()}=1000"
        return replace(settings, max_bonds=(limit,)) if self._contest.scenario.has_token else settings

    async def _evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        await asyncio.sleep(max(SCORING_SECONDS, self.stalled_until - now()))
        gain = read_gain(request.challenger or request.champion)
        champion, challenger = ((BASELINE_SCORE + one,) * request.rounds for one in (0, gain))
        return EvaluateResult(Code.VALID, None, champion, challenger, Gain(gain, gain, is_approximate=False))

    async def _upload(self, _project_id: ProjectId, model: bytes, _salt: bytes, _is_repeat: bool) -> None:
        await self._contest.store.add(model)


async def _run(step: Step) -> None:
    with suppress(Retry):
        await step()
