"""The other replicas of this evaluator: discovery, forwarding, and borrowing their workers (see `lending`).

Each evaluation has one owner, chosen by rendezvous hashing of the request. Other replicas forward to it, so equal
requests meet wherever a load balancer sends them. The owner gives slices of a long evaluation to idle peers, and
requeues those that do not come back.
"""

import asyncio
import hashlib
import json
import math
import socket
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

from services.evaluator.evaluation_queue import Received
from services.evaluator.handlers import run_while
from services.evaluator.lending import SECONDS_HEADER, Replica
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import LASTING_REASONS, Reason
from zarathustra.operator.evaluator_client import post
from zarathustra.runtime.http import parse_listen
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.scoring.jobs import max_slice_bytes
from zarathustra.scoring.pool import ScoreRemotely, Scoring
from zarathustra.scoring.scorer import ScoredSlice
from zarathustra.system.http_client import HttpClient, HttpError
from zarathustra.wire.evaluator import PRIORITY_HEADER, EvaluateRequest, Priority, encode_request_pieces

POLL_SECONDS = 1.0
MAX_POLL_BYTES = 1 << 16
SILENCE_SECONDS = 10.0  # a replica that takes longer to respond to a poll counts as lost
MIN_SPREAD_SECONDS = 1.0  # minimum remaining work that makes sending the files worthwhile
CHECK_SECONDS = 0.25


class Peers:
    """Discovers and uses the other evaluator replicas at `addresses` (`host:port`) that have the same build.

    A host name stands for all its IP addresses.
    """

    def __init__(self, me: Replica, addresses: Sequence[str], http: HttpClient, runtime: Runtime) -> None:
        self._me = me
        self._addresses = [parse_listen(address) for address in addresses]
        self._http = http
        self._runtime = runtime
        self._peers: dict[str, tuple[str, Replica]] = {}  # by id: the URL and the last poll response
        self._borrowed = runtime.metrics.counter("borrowed_rounds", "Rounds that other replicas scored for this one.")
        runtime.metrics.gauge("peers", "Other replicas that work with this one.").set_function(self.count)

    def count(self) -> int:
        return len(self._peers)

    async def discover(self) -> None:
        """Keep the list of other evaluator replicas up to date, until the service stops.

        Replicas that are already known are polled by address, so that a DNS outage does not remove them from the list.
        """
        while not self._runtime.stop.is_set():
            urls = {url for url, _ in self._peers.values()}
            urls = urls.union(*await asyncio.gather(*(_resolve(*address) for address in self._addresses)))
            replicas = await asyncio.gather(*map(self._poll, urls))
            peers = {
                replica.id: (url, replica)
                for url, replica in zip(urls, replicas, strict=True)
                if replica is not None and replica.id != self._me.id and replica.build == self._me.build
            }
            if peers.keys() != self._peers.keys():
                self._runtime.log.info("Peers changed", peers=sorted(url for url, _ in peers.values()))
            self._peers = peers
            await pause(self._runtime.stop, POLL_SECONDS)

    async def _poll(self, url: str) -> Replica | None:
        with suppress(HttpError, ValueError, TypeError):
            response = await self._http.request(
                "GET", f"{url}/replica", max_bytes=MAX_POLL_BYTES, seconds=SILENCE_SECONDS
            )
            if response.is_success:
                return Replica(**json.loads(response.body))
        return None

    async def forward(self, received: Received, priority: Priority) -> bytes | None:
        """Forward a request to the replica that owns it and return the result, or None if this replica is the owner.

        If the owner fails, the next replica in the ranking takes over.
        """
        ranked = sorted(
            [self._me.id, *self._peers], key=lambda one: hashlib.sha256(received.key + one.encode()).digest()
        )
        for peer in ranked[: ranked.index(self._me.id)]:
            body, headers = encode_request_pieces(received.request), {PRIORITY_HEADER: str(priority.value)}
            try:
                sending = post(self._http, self._get_url(peer, "evaluate"), body, headers=headers)
                return (await run_while(partial(self._is_up, peer), sending)).require_body()
            except (Retry, Invalid) as error:
                if error.reason in LASTING_REASONS:  # another replica would fail too
                    raise
                self._runtime.log.info("Peer did not evaluate", peer=peer, reason=error.reason.code)
        return None

    @asynccontextmanager
    async def spread(self, request: EvaluateRequest, scoring: Scoring) -> AsyncIterator[None]:
        """Context manager that spreads an evaluation over other replicas' idle workers, including late joiners."""
        task = asyncio.create_task(self._borrow_from_all_peers(request, scoring))
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait([task])

    async def _borrow_from_all_peers(self, request: EvaluateRequest, scoring: Scoring) -> None:
        recruited = set[str]()
        async with asyncio.TaskGroup() as group:
            while True:
                for peer in self._peers.keys() - recruited:
                    recruited.add(peer)
                    group.create_task(self._keep_borrowing(peer, request, scoring))
                await asyncio.sleep(POLL_SECONDS)

    async def _keep_borrowing(self, peer: str, request: EvaluateRequest, scoring: Scoring) -> None:
        """Use another replica's idle workers for an evaluation whenever enough of it remains to be worthwhile.

        Retries use exponential backoff, because each attempt uploads the evaluation's files again.
        """
        delays = Backoff(POLL_SECONDS).delays()
        while True:
            _, replica = self._peers.get(peer, ("", None))
            if replica is not None and replica.idle and _is_worth_spreading(scoring):
                try:
                    await run_while(partial(self._is_up, peer), self._borrow(replica, request, scoring))
                except* (Retry, Invalid) as errors:
                    self._runtime.log.info("Peer stopped helping", peer=peer, error=str(errors.exceptions[0]))
                await asyncio.sleep(next(delays))
            await asyncio.sleep(CHECK_SECONDS)

    async def _borrow(self, peer: Replica, request: EvaluateRequest, scoring: Scoring) -> None:
        url = self._get_url(peer.id, "requests")
        key = (await post(self._http, url, encode_request_pieces(request))).require_body().decode()

        async def score(job: int, rounds: range) -> ScoredSlice:
            limit = max_slice_bytes(len(rounds), request.rounds)
            reply = await post(self._http, f"{url}/{key}/{job}/{rounds.start}/{rounds.stop}", max_bytes=limit)
            body = reply.require_body()
            self._borrowed.inc(len(rounds))
            return ScoredSlice(body, float(reply.headers[SECONDS_HEADER]))

        async with asyncio.TaskGroup() as group:
            for _ in range(peer.workers):
                group.create_task(_use_worker(scoring, score))

    def _is_up(self, peer: str) -> bool:
        return peer in self._peers

    def _get_url(self, peer: str, path: str) -> str:
        if not self._is_up(peer):
            raise Retry(Reason.EVALUATOR_UNREACHABLE, "the replica is gone")
        return f"{self._peers[peer][0]}/replica/{peer}/{path}"


def _is_worth_spreading(scoring: Scoring) -> bool:
    evaluation = scoring.evaluation
    has_slices = evaluation.choose_model((), slices_only=True) is not None
    return has_slices and MIN_SPREAD_SECONDS + evaluation.load_seconds < evaluation.seconds_left < math.inf


async def _use_worker(scoring: Scoring, score: ScoreRemotely) -> None:
    """Run parts of an evaluation on one worker of another replica.

    That replica serves its own evaluations first, so this waits and retries while it has no idle worker.
    """
    while True:
        try:
            return await scoring.use_remote_worker(score)
        except Retry as error:
            if error.reason is not Reason.EVALUATOR_BUSY:
                raise
        await asyncio.sleep(CHECK_SECONDS)


async def _resolve(host: str, port: int) -> set[str]:
    """Return the URLs of all addresses of a host; none if the name is unknown."""
    try:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except OSError:
        return set()
    hosts = (str(address[0]) for *_, address in found)
    return {f"http://[{one}]:{port}" if ":" in one else f"http://{one}:{port}" for one in hosts}
