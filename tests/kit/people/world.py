"""Several competitions on the real contracts, two real relayers, and connections to them that can be cut."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from pathlib import Path
from typing import Any, Final, TypeVar
from unittest.mock import patch

import aiohttp

from services.relayer.settings import Settings
from tests.kit.free_entry.chain import Chain, Network, now
from tests.kit.free_entry.contest import METADATA, Contest
from tests.kit.free_entry.scenario import DAY, Scenario
from tests.kit.free_entry.site import Site
from tests.kit.relayer import BOARD_ARTEFACTS, INPUTS, LABELS
from tests.kit.simnet.accounts import build_client
from tests.kit.simnet.connections import OperatorStore
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.messages import MESSAGE_HEADER
from zarathustra.sdk.network.client import Client
from zarathustra.signing.account_secret import derive_salt
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.memory import MemoryStore
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

T = TypeVar("T")

URLS: Final = ("http://first.invalid", "http://second.invalid")  # the first keeps the leaderboards
BLOCK_SECONDS: Final = 3
ROUNDS: Final = 8  # of a day each, from the release to the payout


@dataclass(frozen=True)
class Terms:
    """A competition's rules. It is open to everyone if it has no `slots`."""

    slots: int
    has_prize: bool
    counts_best: bool
    host_grades: bool = False


class _Relayer(Site):
    """A relayer that registers at once, and records the commitments that it scores on a test set."""

    scored: set[bytes]

    def _build_settings(self) -> Settings:
        return replace(super()._build_settings(), batch_seconds=0, requests_per_minute=10**6)

    async def _evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        self.scored.add(request.input_hash)
        return await super()._evaluate(request)


class World:
    """Everything but the entrants. `down` is the URL of a relayer that is off, and `skew` the error of a clock."""

    def __init__(self, network: Network, chain: Chain, folder: Path, terms: Sequence[Terms]) -> None:
        self.chain, self.folder, self.store = chain, folder, MemoryStore()
        self.contests = [self._prepare(network, ProjectId(number), one) for number, one in enumerate(terms, 1)]
        self.sites = {url: _Relayer(self.contests[0], number, folder) for number, url in enumerate(URLS)}
        self.scored = set[bytes]()
        self.down, self.skew = "", 0
        self._sessions: dict[str, aiohttp.ClientSession] = {}
        self._messages: list[tuple[RelayerClient, str, dict[str, Any]]] = []
        self._messages_left = inf
        self._command: asyncio.Future[Any] | None = None

    def _prepare(self, network: Network, project_id: ProjectId, terms: Terms) -> Contest:
        scenario = Scenario(0, (), slots=terms.slots, prize=int(terms.has_prize))
        contest = Contest(network, self.chain, scenario, project_id)
        metadata = json.loads(BOARD_ARTEFACTS.metadata) | json.loads(METADATA) | {"countsBest": terms.counts_best}
        metadata |= {"hostGrades": True} if terms.host_grades else {}
        contest.store, contest.metadata = self.store, json.dumps(metadata)
        return contest

    @asynccontextmanager
    async def open(self) -> AsyncIterator[None]:
        """Publish the competitions and start the relayers. Clients get the simulated clock, and Unix sockets."""
        async with AsyncExitStack() as stack:
            stack.enter_context(patch("time.time", lambda: now() + self.skew))
            stack.enter_context(patch("time.time_ns", lambda: (now() + self.skew) * 10**9))
            stack.enter_context(patch("os.fsync", id))  # no history cuts the power
            stack.enter_context(patch.object(RelayerClient, "request", lambda *args, **kw: self._request(*args, **kw)))  # noqa: PLW0108
            await self.chain.mine()
            await self.store.add(INPUTS)
            for url, site in self.sites.items():
                site.scored = self.scored
                await self.chain.fund(site.address, 10)
                await site.start()
                stack.push_async_callback(site.kill)
                self.chain.relayers.add(format_data(site.address))
                # An idle connection would wake the loop every 15 simulated seconds.
                session = aiohttp.ClientSession(connector=aiohttp.UnixConnector(site.client.url, force_close=True))
                self._sessions[url] = await stack.enter_async_context(session)
            for contest in self.contests:
                await contest.publish()
                await self.board.put_labels(contest.project_id, LABELS)
            self._messages.clear()
            yield

    @property
    def board(self) -> RelayerClient:
        return RelayerClient(URLS[0], self.contests[0].deployment)

    def open_client(self, key: EcdsaSecretKey) -> Client:
        client = build_client(self.chain, self.contests[0].deployment, key, OperatorStore(self.store), poll_s=1)
        network = replace(client.reader.network, relayers=URLS, upload_url="http://unused.invalid")
        keys = {"sign": partial(sign_digest, key), "derive_salt": partial(derive_salt, key)}
        return replace(client, reader=replace(client.reader, network=network), **keys)

    async def run(self, command: Awaitable[T], cut_after: float) -> T:
        """Run a command while relayers work. Raises Retry if it is killed, once this many messages have arrived."""
        self._messages_left, task = cut_after, asyncio.ensure_future(command)
        self._command = task
        while not (await asyncio.wait([task], timeout=BLOCK_SECONDS))[0]:
            await self.register()
        self._messages_left = inf
        if task.cancelled():
            raise Retry(Reason.TIMEOUT, "cut off")
        return task.result()

    async def register(self) -> None:
        for url, site in self.sites.items():
            if url != self.down:
                await site.relayer.steps["registrations"]()

    async def replay(self, count: int) -> None:
        """Send the earliest accepted messages once more, in reverse order."""
        for client, path, options in self._messages[:count][::-1]:
            with suppress(ZarathustraError):
                await self._request(client, "POST", path, **options)

    async def finish(self) -> None:
        """Release the test sets, and let relayers and operators work until the prizes are paid."""
        await asyncio.sleep(max(one.release_at for one in self.contests) - now())
        for _ in range(ROUNDS):
            await self.chain.mine()
            for contest in self.contests:
                await contest.act(await contest.fetch())
            for site in self.sites.values():
                for name in ("scoring", "lending", "duties", "withdrawals"):
                    await site.relayer.steps[name]()
            states = [await one.fetch() for one in self.contests]
            if all(one.phase.is_over for one in states):
                return
            await asyncio.sleep(3 * DAY if states[0].phase is Phase.CLAIMS else DAY)
        raise AssertionError(f"a competition does not end: {states}")

    async def _request(self, client: RelayerClient, method: str, path: str, **options: Any) -> bytes:
        if client.url == self.down:
            raise Retry(Reason.RELAYER_FAILED, "the relayer is down")
        headers = {MESSAGE_HEADER: options["header"]} if options.get("header") else {}
        request = self._sessions[client.url].request
        async with request(method, f"http://relayer/v1/{path}", data=options.get("body"), headers=headers) as response:
            content = await response.read()
        assert response.status != 500, content
        if method != "GET":
            self._messages += [(client, path, options)] * response.ok
            self._messages_left -= 1
            if not self._messages_left:
                self._command.cancel()
                await asyncio.sleep(0)
        if not response.ok:
            raise client._parse_error(response.status, content)
        return content
