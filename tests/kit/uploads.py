"""A slow uplink that can be cut, and a competition that takes models of any size."""

import asyncio
import json
import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial

import numpy as np
from yarl import URL

from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS, Contest
from tests.kit.relayer import add_release_key
from tests.kit.scoring.artefacts import node
from tests.kit.scoring.open_models import build_stump, open_architecture
from zarathustra.formats.model_file import encode_model
from zarathustra.sdk.submissions.tickets import Ticket

PIECE_BYTES = 1 << 14


@dataclass
class Uplink:
    """A TCP relay on loopback. At each byte count in `cuts`, it resets its connections and stays down for a while."""

    bits_per_second: float = math.inf
    cuts: list[int] = field(default_factory=list)
    outage_seconds: float = 0.0
    sent: int = 0
    resumed: asyncio.Event | None = None  # if given, nothing is sent after the last cut until it is set
    _free_at: float = 0.0
    _down_until: float = 0.0
    _writers: set[asyncio.StreamWriter] = field(default_factory=set)

    @asynccontextmanager
    async def lead_to(self, url: str) -> AsyncIterator[str]:
        """Yield a URL that reaches a local server through this link."""
        async with await asyncio.start_server(partial(self._relay, URL(url).port), "127.0.0.1", 0) as server:
            try:
                yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            finally:
                self._cut()

    async def _relay(self, port: int | None, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.CancelledError):
            if asyncio.get_running_loop().time() >= self._down_until:
                responses, server = await asyncio.open_connection("127.0.0.1", port)
                self._writers |= {client, server}
                await asyncio.gather(self._copy(requests, server, is_slow=True), self._copy(responses, client))
        client.close()

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_slow: bool = False) -> None:
        with suppress(OSError):
            while (piece := await reader.read(PIECE_BYTES)) and not writer.is_closing():
                if is_slow:
                    await self._transmit(len(piece))
                writer.write(piece)
                await writer.drain()
        writer.close()
        self._writers.discard(writer)

    async def _transmit(self, size: int) -> None:
        if self.resumed and not self.cuts:
            await self.resumed.wait()
        now = asyncio.get_running_loop().time()
        self._free_at = max(self._free_at, now - 0.1) + 8 * size / self.bits_per_second
        await asyncio.sleep(self._free_at - now)
        self.sent += size
        if self.cuts and self.sent >= self.cuts[0]:
            del self.cuts[0]
            self._down_until = now + self.outage_seconds
            self._cut()

    def _cut(self) -> None:
        for writer in self._writers:
            writer.transport.abort()


def build_large_model(size: int, seed: int = 0, bias: float = 0) -> bytes:
    """Return a valid model of slightly more than `size` bytes, in which no two blocks are equal."""
    width, random = math.isqrt(size // 4), np.random.default_rng(seed)
    layers = {"a": ("x", 1, width), "b": ("a", width, width), "y": ("b", width, 1)}
    nodes, tensors = [], {}
    for name, (source, inputs, outputs) in layers.items():
        nodes.append(node(name, "Linear", source, in_features=inputs, out_features=outputs))
        tensors[f"{name}.weight"] = random.random((outputs, inputs), np.float32) / inputs
        tensors[f"{name}.bias"] = np.full(outputs, bias, np.float32)
    return encode_model(nodes, ["y"], tensors)


def prepare_for(contest: Contest, model: bytes, baseline: bytes) -> Contest:
    """Return an unpublished competition whose limits allow this model."""
    limits = {"ops": ["Linear", "Trees"], "max_bytes": len(model), "max_work": len(model)}
    architecture = json.dumps(json.loads(open_architecture(scale=1)) | limits).encode()
    artefacts = replace(PRIZE_ARTEFACTS, architecture=architecture, parameters=baseline)
    return add_release_key(replace(contest, artefacts=artefacts))


async def publish_for(contest: Contest, model: bytes) -> Contest:
    """Publish a competition whose limits allow this model, and whose baseline is worse."""
    return await prepare_for(contest, model, build_stump(50)).publish(PRIZE_TERMS)


async def claim_turn(contest: Contest, model: bytes) -> Ticket:
    """Register a model for the first entrant, and go on until it is that model's turn."""
    ticket = await contest.register(0, model)
    await contest.release()
    await contest.claim(0, ticket, 50_000)
    await contest.end_claims()
    return ticket
