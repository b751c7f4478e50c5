"""JSON-RPC client over HTTP, with failover between endpoints. web3.py sends its requests through it.

A call only succeeds if its result parses: a malformed result, or an unexpected null, is a failure like any other. Each
call goes to the endpoint that last worked. If that endpoint fails or rejects it (rate limit, range too large, missing
block), the others are tried in order. A revert is a valid response and causes no failover. The `endpoints` module
tracks backoff.

      call ─▶ endpoint: check the chain id ─▶ request ─▶ parse ─▶ result
                   ╰─ failure: next endpoint     ╰─ batch rejected: split in halves, down to single calls
"""

import asyncio
import contextlib
import json
import ssl
import time
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Protocol, Self

from yarl import URL

from zarathustra.chain.nodes.answers import (
    PRUNED_CODE,
    Call,
    CallReverted,
    Parse,
    RateLimited,
    Refused,
    build_body,
    keep,
    parse_response,
    read_results,
)
from zarathustra.chain.nodes.endpoints import (
    FIRST_REST_S,
    MAX_BATCH,
    SHORTEST_REST_S,
    Endpoint,
    Endpoints,
    validate_url,
)
from zarathustra.chain.nodes.quantities import parse_quantity
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.system.http_client import JSON_HEADERS, HttpClient, HttpError, Response, Timeouts
from zarathustra.system.loop_clock import get_time

if TYPE_CHECKING:
    from web3 import AsyncWeb3

__all__ = ["MAX_BATCH", "Call", "CallReverted", "HttpRpc", "Rpc", "keep", "validate_chain_id"]

DEFAULT_TIMEOUT_S: Final = 10.0
MAX_ANSWER_BYTES: Final = 64 * 1024 * 1024  # so that a malicious or broken endpoint cannot exhaust memory
MAX_CONNECTIONS: Final = 100
MAX_HOPS: Final = 4  # requests for one call, counting redirects
REDIRECTING_STATUSES: Final = frozenset({301, 302, 307, 308})
LAGS_S: Final = (0.2, 0.4, 0.8, 1.6)  # retry delays for a block that only some nodes have yet
FOLLOWING_S: Final = 5.0  # time for a new block to reach all of a provider's nodes
HEADS_EVERY_S: Final = 15.0  # interval between comparisons of the endpoints' latest blocks
UNUSED_INTERVALS: Final = 20  # comparisons that are skipped while no calls are made
FIRST_HEADS_S: Final = 2.0  # how long the first call waits for the first comparison
MAX_QUEUED_TIMEOUTS: Final = 6  # how many request timeouts a rate-limited call waits while other calls succeed
WRONG_CHAIN: Final = "the RPC endpoint serves another chain"
ALL_LOGS_HEADER: Final = "Zarathustra-Keeps-All-Logs"  # a private chain's responses have it, with the value "true"

ObserveRequest = Callable[[str, str, float, bool], None]
"""Called after every request with (method, host, seconds, is_success); the method of a batch is `batch`."""


class Rpc(Protocol):
    """Interface of a JSON-RPC client. Implementations inherit from it, and only need to define `call_many`."""

    # Whether the node is a private chain's, which neither prunes nor truncates logs, and accepts any range of blocks.
    keeps_all_logs: bool = False

    @cached_property
    def w3(self) -> "AsyncWeb3[Any]":
        """The web3.py client for contract calls and transactions. Its requests raise the same errors as `call`.

        web3 takes about a second to import, so it is loaded here and offline commands never pay for it.
        """
        from zarathustra.chain.nodes.web3_provider import build_web3

        return build_web3(self)

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        """Make one JSON-RPC call and return its parsed result.

        Raises CallReverted if the call reverts. Otherwise failures raise Retry: RPC_UNREACHABLE if no endpoint can be
        reached, RPC_TIMEOUT if none responds in time, RATE_LIMITED if all rate-limit us, or else an endpoint's own
        error.
        """
        (result,) = await self.call_many([Call(method, params, parse)])
        return result

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        """Make several calls in as few round trips as possible, and return the results in order.

        Raises CallReverted if a call reverts, and Retry if no endpoint can serve the calls.

        All results come from one endpoint. If the batch has to be split, a new block may arrive between its parts.
        """
        ...

    def require_block(self, number: BlockNumber) -> None:
        """Require that reads of the latest state come from a node that has this block. By default, do nothing."""
        return

    def get_slot_wait(self) -> float | None:
        """Return the seconds until the next block is due, or None if that is unknown, as it is by default."""
        return None

    def may_have_pruned(self, number: BlockNumber) -> bool:
        """Return whether a block may be old enough for the node to have deleted its logs."""
        return True


def ignore_request(_method: str, _host: str, _seconds: float, _is_success: bool) -> None:
    """Default request observer, which does nothing."""


class HttpRpc(Rpc):
    """JSON-RPC client with failover between HTTP endpoints. An async context manager, safe for concurrent use.

    If `chain_id` is given, endpoints that serve another chain are not used. If there are several endpoints, their
    latest blocks are compared every `heads_every_s` seconds, and less often while no calls are made.
    """

    def __init__(
        self,
        urls: Sequence[str],
        *,
        chain_id: int | None = None,
        timeout_s: float = DEFAULT_TIMEOUT_S,
        heads_every_s: float = HEADS_EVERY_S,
        on_request: ObserveRequest = ignore_request,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        if not urls:
            raise Invalid(Reason.BAD_SETTING, "no RPC endpoint is configured")
        for url in urls:
            validate_url(url)
        self._endpoints = Endpoints(urls)
        self._chain_id = chain_id
        self._timeout_s = timeout_s
        self._heads_every_s = heads_every_s
        self._on_request = on_request
        self._http = HttpClient(
            Timeouts(total=timeout_s), guard=None, connections=MAX_CONNECTIONS, tls=tls, decompresses=True
        )
        self._watch: asyncio.Task[None] | None = None
        self._id_checks: dict[str, asyncio.Task[list[Any]]] = {}  # the latest for each URL
        self._may_prune = {endpoint.url for endpoint in self._endpoints.all}
        self._has_heads = asyncio.Event()
        self._was_called = asyncio.Event()
        self._required, self._required_until = BlockNumber(0), 0.0
        self._served_at = 0.0  # the time of the last successful call

    async def __aenter__(self) -> Self:
        _ = self.w3  # the import blocks the event loop, so do it before a request can time out
        await self._http.__aenter__()
        if len(self._endpoints.all) > 1:
            self._watch = asyncio.create_task(self._watch_heads())
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        running = [task for task in (self._watch, *self._id_checks.values()) if task is not None and task.cancel()]
        await asyncio.gather(*running, return_exceptions=True)
        await self._http.__aexit__()

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        """Make several calls with failover. Calls for a block that no node has yet are retried for a few seconds."""
        if get_time() < self._required_until and any("latest" in call.params for call in calls):
            if (results := await self._call_with_block_check(calls)) is not None:
                return results
            await asyncio.sleep(self._required_until - get_time())
        return await self._call_retrying_on_lag(calls) if calls else []

    async def _call_with_block_check(self, calls: Sequence[Call]) -> list[Any] | None:
        """Batch calls with a check for the required block. Return None if a split batch may reach different nodes."""

        def is_split() -> bool:
            limit = min(endpoint.get_batch_limit(get_time()) for endpoint in self._endpoints.all)
            return limit < min(len(calls) + 1, MAX_BATCH)

        if is_split():
            return None
        check = Call("eth_blockNumber", (), self._check_required_block)
        try:
            _, *results = await self._call_retrying_on_lag([check, *calls])
        except CallReverted:
            if is_split():
                return None
            raise
        return None if is_split() else results

    async def _call_retrying_on_lag(self, calls: Sequence[Call]) -> list[Any]:
        for pause_s in LAGS_S:
            try:
                return await self._call_with_failover(calls)
            except Retry as error:
                is_new = isinstance(error, Refused) and all(map(_refers_to_block_hash, calls))
                if error.reason is not Reason.STALE_HEAD and not is_new:
                    raise
            await asyncio.sleep(pause_s)
        return await self._call_with_failover(calls)

    def require_block(self, number: BlockNumber) -> None:
        """For the next few seconds, reject reads of the latest state from nodes that do not have this block.

        A provider balances one URL over many nodes. After one of them returned a receipt, another may still serve the
        state from before that transaction.
        """
        self._required, self._required_until = number, get_time() + FOLLOWING_S

    def _check_required_block(self, answer: Any) -> None:
        if _parse_number(answer) < self._required:
            raise Retry(Reason.STALE_HEAD, "node lacks a block that another one has", number=self._required)

    def require_chain(self, chain_id: int) -> None:
        """From now on, use only endpoints that report this chain id."""
        self._chain_id = chain_id
        for endpoint in self._endpoints.all:
            endpoint.is_identified = False

    # ---- choosing an endpoint

    async def _call_with_failover(self, calls: Sequence[Call]) -> list[Any]:
        """Try each endpoint in order. If one is rate-limited, wait for it until `_compute_wait_limit`."""
        self._was_called.set()
        await self._wait_for_heads()
        started = get_time()
        has_waited = False
        while True:
            failures: list[Retry] = []
            for endpoint in self._endpoints.list_usable(get_time()):
                try:
                    return await self._call_endpoint(endpoint, calls)
                except Retry as error:
                    length = min(len(calls), endpoint.get_batch_limit(get_time()))
                    if has_waited and length > 1 and isinstance(error, RateLimited):
                        endpoint.limit_batch_size(length // 2, get_time())  # the limit counts each call in a batch
                    endpoint.note_failure(error, get_time())
                    failures.append(error)
            pause_s = self._endpoints.find_rate_limit_wait(get_time())
            if pause_s is None or get_time() + pause_s > self._compute_wait_limit(started):
                raise _pick_failure(failures or [item.failure for item in self._endpoints.all if item.failure])
            await asyncio.sleep(pause_s)
            has_waited = True

    def _compute_wait_limit(self, started: float) -> float:
        """Return the time until which a call waits for a rate limit: one request timeout after the last success.

        A burst of concurrent calls thus drains at the provider's rate, but an exhausted quota is reported soon.
        """
        after_last_success = max(started, self._served_at) + self._timeout_s
        return min(after_last_success, started + MAX_QUEUED_TIMEOUTS * self._timeout_s)

    async def _call_endpoint(self, endpoint: Endpoint, calls: Sequence[Call]) -> list[Any]:
        try:
            await self._check_chain_id(endpoint)
            results = await self._send_in_batches(endpoint, calls)
        except CallReverted:  # a revert is a valid response
            self._note_success(endpoint)
            raise
        self._note_success(endpoint)
        return results

    def _note_success(self, endpoint: Endpoint) -> None:
        self._served_at = get_time()
        endpoint.note_success()
        self._endpoints.prefer(endpoint)

    async def _check_chain_id(self, endpoint: Endpoint) -> None:
        """Check an endpoint's chain id on first use and after a failure. Raises Retry(BAD_SETTING) on a mismatch."""
        if self._chain_id is None or endpoint.is_identified:
            return
        check = self._id_checks.get(endpoint.url)  # shared, or every waiting call would add to a slow node's load
        if check is None or check.done():
            sending = self._send_request(endpoint, [build_chain_id_check(self._chain_id)])
            check = self._id_checks[endpoint.url] = asyncio.create_task(sending)
            check.add_done_callback(lambda done: done.cancelled() or done.exception())  # all callers may have left
        await asyncio.wait({check})
        check.result()
        endpoint.is_identified = True

    async def _watch_heads(self) -> None:
        """Periodically compare the endpoints' latest blocks, until cancelled."""
        while True:
            await asyncio.gather(*map(self._probe_head, self._endpoints.all))
            self._endpoints.demote_lagging(get_time())
            self._has_heads.set()
            await asyncio.sleep(self._heads_every_s)
            self._was_called.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(UNUSED_INTERVALS * self._heads_every_s):
                    await self._was_called.wait()

    async def _probe_head(self, endpoint: Endpoint) -> None:
        endpoint.head = None
        if endpoint not in self._endpoints.list_usable(get_time()):
            return
        endpoint.is_identified = False  # the URL may now lead to a different node
        try:
            await self._check_chain_id(endpoint)
            (endpoint.head,) = await self._send_request(endpoint, [Call("eth_blockNumber", (), _parse_number)])
        except Retry as error:
            endpoint.note_failure(error, get_time())
        except CallReverted:
            return  # a nonsensical response, so its head stays unknown

    async def _wait_for_heads(self) -> None:
        if self._watch is not None and not self._has_heads.is_set():
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(FIRST_HEADS_S, self._timeout_s)):
                    await self._has_heads.wait()

    # ---- requests to one endpoint

    async def _send_in_batches(self, endpoint: Endpoint, calls: Sequence[Call]) -> list[Any]:
        """Send calls in batches of the size that the endpoint accepts. If it rate-limits us midway, wait and go on.

        Starting again would spend the rate limit on the same first calls, so a long list would never be finished.
        """
        results: list[Any] = []
        limited_since: float | None = None
        while len(results) < len(calls):
            batch = calls[len(results) : len(results) + endpoint.get_batch_limit(get_time())]
            try:
                results += await self._send_or_split_batch(endpoint, batch)
                limited_since = None
            except RateLimited as error:
                if not results or (limited_since is not None and self._endpoints.has_fallback(endpoint)):
                    raise
                if limited_since is None:
                    limited_since = get_time()
                elif len(batch) > 1:
                    endpoint.limit_batch_size(len(batch) // 2, get_time())  # the limit counts each call in a batch
                pause_s = FIRST_REST_S if error.retry_after_s is None else max(error.retry_after_s, SHORTEST_REST_S)
                if get_time() + pause_s > limited_since + self._timeout_s:
                    raise
                await asyncio.sleep(pause_s)
        return results

    async def _send_or_split_batch(self, endpoint: Endpoint, calls: Sequence[Call]) -> list[Any]:
        """Send calls as one batch. If the endpoint rejects the batch, split it in half and send each half."""
        try:
            return await self._send_request(endpoint, calls)
        except Retry as error:
            half = len(calls) // 2
            if len(calls) > 2 and error.reason is Reason.RPC_TIMEOUT:  # splitting a pair would not make it faster
                endpoint.limit_batch_size(half, get_time())  # shrink the next attempt; retrying now would take too long
            if not half or error.reason is not Reason.RPC_ERROR:
                raise
            # A node that lags, or geth while it indexes transactions, rejects a call that works a moment later.
            is_temporary = "indexing" in error.message or any(map(_refers_to_block_hash, calls))
        results = await self._send_or_split_batch(endpoint, calls[:half]) + await self._send_or_split_batch(
            endpoint, calls[half:]
        )
        if not is_temporary:
            endpoint.limit_batch_size(len(calls) - half, get_time())  # both halves worked, so the size was at fault
        return results

    async def _send_request(self, endpoint: Endpoint, calls: Sequence[Call]) -> list[Any]:
        method = calls[0].method if len(calls) == 1 else "batch"
        started = time.perf_counter()
        is_success = False
        try:
            results = read_results(calls, await self._post(endpoint, build_body(calls)))
            is_success = True
            return results
        except CallReverted:
            is_success = True  # a revert is a valid response
            raise
        except Retry as error:
            error.details.setdefault("host", endpoint.host)
            raise
        finally:
            self._on_request(method, endpoint.host, time.perf_counter() - started, is_success)

    async def _post(self, endpoint: Endpoint, body: Any) -> Any:
        try:
            response = await _exchange(self._http, endpoint.url, json.dumps(body).encode())
        except HttpError as error:
            if error.is_cut_off:
                raise Retry(Reason.RPC_ERROR, "the response was cut off", error=str(error)) from error
            if error.is_too_large:
                raise Retry(Reason.RPC_ERROR, "the response is too long", limit=MAX_ANSWER_BYTES) from error
            if error.is_timeout:
                raise Retry(Reason.RPC_TIMEOUT, "the RPC request timed out", seconds=self._timeout_s) from error
            raise Retry(Reason.RPC_UNREACHABLE, "cannot reach the RPC endpoint", error=str(error)) from error
        except ValueError as error:  # a redirect to an invalid URL
            raise Retry(Reason.RPC_UNREACHABLE, "cannot reach the RPC endpoint", error=type(error).__name__) from error
        if response.headers.get(ALL_LOGS_HEADER) == "true":
            self._may_prune.discard(endpoint.url)
            self.keeps_all_logs |= not self._may_prune
        return parse_response(response.status, response.headers, response.body)


async def validate_chain_id(rpc: Rpc, chain_id: int) -> None:
    """Raise Invalid(BAD_SETTING) unless an endpoint has this chain id. Call it before reading or signing anything.

    Afterwards, endpoints that serve another chain are not used.
    """
    if isinstance(rpc, HttpRpc):
        rpc.require_chain(chain_id)
    with fail_permanently_on(Reason.BAD_SETTING):
        await rpc.call_many([build_chain_id_check(chain_id)])


@contextlib.contextmanager
def fail_permanently_on(reason: Reason) -> Iterator[None]:
    """Context manager that turns Retry with this reason into Invalid.

    A check of the chain raises Retry in its parser, so that one faulty node is not believed before the others have been
    asked. If that error is still raised after the failover, the chain itself fails the check.
    """
    try:
        yield
    except Retry as error:
        if error.reason is not reason:
            raise
        raise Invalid(reason, error.message, **error.details) from error


def build_chain_id_check(chain_id: int) -> Call:
    """Build an `eth_chainId` call that raises Retry(BAD_SETTING) on a mismatch, so that another endpoint is tried."""

    def parse(answer: Any) -> int:
        found = parse_quantity(answer)
        if found != chain_id:
            raise Retry(Reason.BAD_SETTING, WRONG_CHAIN, found=found, expected=chain_id)
        return found

    return Call("eth_chainId", (), parse)


def _refers_to_block_hash(call: Call) -> bool:
    """Return whether a call refers to a block by hash, which means that some node already has that block."""
    return any(isinstance(param, dict) and "blockHash" in param for param in call.params)


def _parse_number(answer: Any) -> BlockNumber:
    return BlockNumber(parse_quantity(answer))


async def _exchange(http: HttpClient, address: str, body: bytes) -> Response:
    """POST a JSON-RPC request and return the HTTP response.

    The request is repeated once if the server closes the connection: a keep-alive connection may just have expired,
    and a reverse proxy occasionally aborts a healthy response. Redirects are followed with the same POST.
    """
    url = URL(address)
    for hop in range(MAX_HOPS):
        try:
            response = await http.request("POST", url, body=body, headers=JSON_HEADERS, max_bytes=MAX_ANSWER_BYTES)
        except HttpError as error:
            if hop or not (error.is_dropped or error.is_cut_off):
                raise
            continue
        if response.status not in REDIRECTING_STATUSES or "Location" not in response.headers:
            return response
        url = url.join(URL(response.headers["Location"]))
    raise Retry(Reason.RPC_ERROR, "the RPC endpoint redirects too many times")


def _pick_failure(failures: Sequence[Retry]) -> Retry:
    """Choose the most informative of the endpoints' errors. An error response says more than a failed connection."""
    # If one node reports pruning and another rejects a range, a shorter range can still succeed.
    failures = sorted(failures, key=lambda failure: failure.details.get("code") == PRUNED_CODE)
    for reason in (Reason.LOW_BALANCE, Reason.RPC_ERROR, Reason.RATE_LIMITED):
        for failure in failures:
            if failure.reason is reason:
                return failure
    on_our_chain = [failure for failure in failures if failure.reason is not Reason.BAD_SETTING] or [failures[-1]]
    # These two stop a service, so they count only if no endpoint has been silent that might contradict them.
    verdicts = (Reason.WRONG_DEPLOYMENT, Reason.UNFIT_CHAIN)
    return next((failure for failure in on_our_chain if failure.reason not in verdicts), on_our_chain[0])
