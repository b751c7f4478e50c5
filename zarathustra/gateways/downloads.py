"""Verified downloads from operators' gateways, with hedged requests.

Each block is requested from the gateway that delivered last. If that one fails or hesitates, others are asked in
parallel, so a dead or stalling gateway delays a download by about a second, once. Every block's hash is checked.
"""

import asyncio
from collections import Counter, deque
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.pool import GatewayPool
from zarathustra.gateways.tasks import cancel_all
from zarathustra.store.cid import BlockId, parse_cid, validate_block
from zarathustra.store.fetch import RAW_BLOCK, Failure, read_bounded
from zarathustra.store.unixfs import MAX_BLOCK_BYTES, FileReader
from zarathustra.system.loop_clock import get_time

HEDGE_SECONDS: Final = 1.0  # the wait for a response's headers, before another gateway is asked as well
TRANSFER_SECONDS: Final = 5.0  # the same for its body: our own link may be slow, and a second request would share it
BLOCK_SECONDS: Final = 30.0
MAX_REQUESTS: Final = 16  # for one block; bounds the memory that gateways can fill with endless responses
PARALLEL_BLOCKS: Final = 8


@dataclass
class _Request:
    peer: Peer
    patient_until: float  # no other gateway is asked before this time, unless one fails


class GatewayFetcher:
    """Downloads files and blocks from the gateways in a pool. Implements `ArtefactReader` and `BlockReader`."""

    def __init__(self, pool: GatewayPool) -> None:
        self._pool = pool
        self._last_source = ""

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Download a file. Raises Invalid if it is invalid or too large, and Retry(UNAVAILABLE) if nobody serves it."""
        reader, parallel = FileReader(parse_cid(cid), max_bytes=max_bytes), 1
        while batch := reader.wanted()[:parallel]:
            started = get_time()
            tasks = [asyncio.create_task(self.fetch_block(block_id)) for block_id in batch]
            try:
                for block_id, task in zip(batch, tasks, strict=True):
                    reader.supply(block_id, await task)
            finally:
                await cancel_all(tasks)
            is_slow = get_time() - started > TRANSFER_SECONDS / 2
            parallel = max(1, parallel // 2) if is_slow else min(2 * parallel, PARALLEL_BLOCKS)
        return reader.content()

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Download and verify one block. Raises Retry(UNAVAILABLE) if no gateway serves it."""
        peers = (await self._pool.fetch_directory()).shuffle_by_stake(self._pool.random)
        waiting = deque(sorted(peers, key=lambda peer: peer.url != self._last_source))
        running: dict[asyncio.Task[bytes | Failure], _Request] = {}
        failures, to_start = Counter[Failure](), 1
        try:
            while waiting or running:
                for _ in range(min(to_start, len(waiting), MAX_REQUESTS - len(running))):
                    request = _Request(waiting.popleft(), get_time() + HEDGE_SECONDS)
                    running[asyncio.create_task(self._request_block(request, block_id))] = request
                done, _pending = await asyncio.wait(running, timeout=HEDGE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    peer, result = running.pop(task).peer, task.result()
                    if isinstance(result, bytes):
                        self._last_source = peer.url
                        return result
                    failures[result] += 1
                # Two for each failure, so that asking all 128 about a missing file takes few round trips.
                to_start = 2 * len(done) or int(all(get_time() >= one.patient_until for one in running.values()))
        finally:
            await cancel_all(running)
        raise _explain(block_id, failures)

    async def _request_block(self, request: _Request, block_id: BlockId) -> bytes | Failure:
        path, query, headers = f"/ipfs/{block_id.cid}", {"format": "raw"}, {"Accept": RAW_BLOCK}
        try:
            async with self._pool.client.stream(
                request.peer, "GET", path, query=query, headers=headers, seconds=BLOCK_SECONDS
            ) as response:
                if response.status != HTTPStatus.OK:
                    return Failure.NOT_FOUND if response.status == HTTPStatus.NOT_FOUND else Failure.REFUSED
                request.patient_until = get_time() + TRANSFER_SECONDS
                block = await read_bounded(response, MAX_BLOCK_BYTES)
            if len(block) > MAX_BLOCK_BYTES:
                return Failure.TOO_LARGE
            validate_block(block_id, block)
        except Retry:
            return Failure.UNREACHABLE
        except Invalid:
            return Failure.WRONG_BYTES
        return block


def _explain(block_id: BlockId, failures: Counter[Failure]) -> Retry:
    if not failures:
        return Retry(Reason.UNAVAILABLE, "no operator has published a gateway", cid=block_id.cid, is_absent=False)
    answers = ", ".join(f"{count} {failure.value}" for failure, count in failures.most_common())
    is_absent = failures.keys() == {Failure.NOT_FOUND}
    return Retry(
        Reason.UNAVAILABLE, "no gateway serves the file", cid=block_id.cid, answers=answers, is_absent=is_absent
    )
