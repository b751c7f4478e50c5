"""Health tracking for RPC endpoints: which endpoint to try next, and which ones to back off from.

An endpoint that fails is tried last until its backoff ends. An endpoint that rate-limits us, or that serves another
chain, is not used at all during its backoff.

Endpoints whose latest block is far behind the others are also tried last. An endpoint can lie about its latest block,
so a block number far above all others is distrusted if two other endpoints advance and agree, or if it stalls while
another endpoint advances.
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final
from urllib.parse import urlsplit

from zarathustra.chain.nodes.answers import RateLimited, Refused
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

MAX_BATCH: Final = 50  # providers reject larger batches
SHORTEST_REST_S: Final = 0.1  # minimum backoff, even if Retry-After asks for less
FIRST_REST_S: Final = 1.0
MAX_REST_S: Final = 60.0  # the backoff doubles with each consecutive failure, up to this
REMEMBER_S: Final = 600.0  # how long a reduced batch size is kept

FAR_BEHIND_BLOCKS: Final = 16  # more than healthy nodes differ by, even with 250 ms blocks
FAR_BEHIND_S: Final = 30.0  # an endpoint lags if it lacks a block that another one had this long ago
ABSURD_BLOCKS: Final = 1_000  # more than two advancing nodes of one provider ever lag together
STILL_LOOKS: Final = 3  # checks without a new block until a node counts as stalled; a missed slot can cause one

# Failures in which the node has not answered the call, so they say nothing about the call itself.
NO_RESPONSE: Final = frozenset({Reason.RPC_UNREACHABLE, Reason.RPC_TIMEOUT, Reason.RATE_LIMITED})
# Failures that count against the endpoint. Rejecting one call, or not having a block yet, does not.
_OWN_FAILURES: Final = NO_RESPONSE | {Reason.RPC_ERROR, Reason.BAD_SETTING}
_BARRING: Final = frozenset({Reason.RATE_LIMITED, Reason.BAD_SETTING})


def validate_url(url: str) -> None:
    """Raise Invalid(BAD_SETTING) unless the URL is a valid HTTP(S) URL. The error omits it: it may hold an API key."""
    try:
        parts = urlsplit(url)
        host = (parts.hostname or "").encode("idna")  # like the resolver, rejects empty and overlong labels
        is_good = parts.scheme in ("http", "https") and bool(host) and parts.port != 0
    except ValueError:
        is_good = False
    if not is_good:
        raise Invalid(Reason.BAD_SETTING, "an RPC URL must begin with http://host or https://host")


@dataclass
class Endpoint:
    """An RPC endpoint's URL and its health: backoff, latest block and batch size limit."""

    url: str
    is_identified: bool = False  # its chain id has been checked since its last failure
    rests_until: float = 0.0
    lags_until: float = 0.0  # like `rests_until`, but a successful call does not clear it
    is_barred: bool = False  # not used before `rests_until`, even if all others fail
    head: BlockNumber | None = None
    still_looks: int = 0  # consecutive comparisons in which its head did not change
    failure: Retry | None = None  # the most recent failure; None after a success
    _last_head: BlockNumber | None = None
    _failures: int = 0  # consecutive
    _batch: int = MAX_BATCH
    _batch_until: float = 0.0

    @property
    def host(self) -> str:
        """The endpoint's host name, which is safe to log. The rest of a provider's URL may contain an API key."""
        return str(urlsplit(self.url).hostname)

    def note_success(self) -> None:
        """Record a successful call, which ends the endpoint's backoff."""
        self._failures = 0
        self.failure = None
        self.rests_until = 0.0

    def note_failure(self, error: Retry, now: float) -> None:
        """Record a failed call, and start a backoff if the endpoint itself is at fault."""
        if isinstance(error, Refused) or error.reason not in _OWN_FAILURES:
            return
        self.failure = error
        if not (self.is_barred and now < self.rests_until):  # otherwise it was sent before the backoff began
            self._failures += 1
        self.is_identified = False
        self.is_barred = error.reason in _BARRING
        self.rests_until = now + self._compute_backoff(error)

    def mark_lagging(self, now: float) -> None:
        """Try this endpoint last for a while, because its latest block is far behind or implausible."""
        self.lags_until = now + FAR_BEHIND_S

    def record_head_check(self) -> None:
        """Update the count of consecutive checks in which the endpoint's latest block has not changed."""
        self.still_looks = self.still_looks + 1 if self.head == self._last_head else 0
        self._last_head = self.head

    def get_backoff_seconds(self, now: float) -> float:
        """Return the seconds that remain of the endpoint's backoff."""
        return max(0.0, self.rests_until - now, self.lags_until - now)

    def get_batch_limit(self, now: float) -> int:
        """Return the maximum number of calls in one batch for this endpoint."""
        return self._batch if now < self._batch_until else MAX_BATCH

    def limit_batch_size(self, length: int, now: float) -> None:
        """Limit this endpoint's batches to `length` calls for the next REMEMBER_S seconds."""
        self._batch = min(length, self.get_batch_limit(now))
        self._batch_until = now + REMEMBER_S

    def _compute_backoff(self, error: Retry) -> float:
        growth = 2.0 ** min(self._failures - 1, 10)
        if isinstance(error, RateLimited) and error.retry_after_s is not None:
            return max(error.retry_after_s, SHORTEST_REST_S * growth)
        return float(min(FIRST_REST_S * growth, MAX_REST_S))


class Endpoints:
    """The RPC endpoints of one chain, in failover order."""

    def __init__(self, urls: Sequence[str]) -> None:
        self.all = [Endpoint(url) for url in urls]
        self._current = self.all[0]
        self._best_heads: deque[tuple[float, BlockNumber]] = deque()  # (time, highest head), oldest first

    def list_usable(self, now: float) -> list[Endpoint]:
        """Return the endpoints in the order to try: the last one that worked, the others, then those in backoff."""
        usable = [item for item in self.all if not (item.is_barred and now < item.rests_until)]
        return sorted(usable, key=lambda item: (item.get_backoff_seconds(now), item is not self._current))

    def prefer(self, endpoint: Endpoint) -> None:
        """Try this endpoint first from now on."""
        self._current = endpoint

    def has_fallback(self, endpoint: Endpoint) -> bool:
        """Return whether there is another endpoint, whose last call has not failed."""
        return any(item is not endpoint and item.failure is None for item in self.all)

    def find_rate_limit_wait(self, now: float) -> float | None:
        """Return the seconds until the first rate-limited endpoint can be retried, or None if none is rate-limited."""
        limited = [max(0.0, item.rests_until - now) for item in self.all if _is_rate_limited(item)]
        return min(limited, default=None)

    def demote_lagging(self, now: float) -> None:
        """Compare the endpoints' latest blocks, and deprioritize endpoints that lag or have stalled.

        The highest block is the reference. If it is implausible, its endpoint is deprioritized instead of the others.
        """
        known = sorted((item for item in self.all if item.head is not None), key=_get_head)
        for item in known:
            item.record_head_check()
        while _is_highest_implausible(known):
            known.pop().mark_lagging(now)
            self._forget_heads_above(known)
        if not known:
            return
        expected = self._find_lag_threshold(_get_head(known[-1]), now)
        for item in known:
            if _get_head(item) < expected:
                item.mark_lagging(now)

    def _forget_heads_above(self, believed: Sequence[Endpoint]) -> None:
        """Discard an implausibly high block number, and stop treating the other endpoints as lagging."""
        highest = _get_head(believed[-1])
        self._best_heads = deque(seen for seen in self._best_heads if seen[1] <= highest)
        for item in believed:
            item.lags_until = 0.0

    def _find_lag_threshold(self, best: BlockNumber, now: float) -> int:
        """Return the lowest block number that does not count as lagging, given the highest one, `best`."""
        self._best_heads.append((now, best))
        while len(self._best_heads) > 1 and self._best_heads[1][0] <= now - FAR_BEHIND_S:
            self._best_heads.popleft()
        since, earlier = self._best_heads[0]
        return max(best - FAR_BEHIND_BLOCKS, earlier if since <= now - FAR_BEHIND_S else 0)


def _is_highest_implausible(known: Sequence[Endpoint]) -> bool:
    """Return whether the highest reported block is implausible. `known` is sorted by block number, ascending."""
    if len(known) < 2:
        return False
    *others, highest = known
    ahead = _get_head(highest) - _get_head(others[-1])
    if ahead <= FAR_BEHIND_BLOCKS:
        return False
    if highest.still_looks >= STILL_LOOKS and any(item.still_looks < highest.still_looks for item in others):
        return True
    # Head 0: still syncing.
    moving = [_get_head(item) for item in others if item.head and item.still_looks < STILL_LOOKS]
    return ahead > ABSURD_BLOCKS and any(later - earlier <= FAR_BEHIND_BLOCKS for earlier, later in pairwise(moving))


def _get_head(endpoint: Endpoint) -> BlockNumber:
    return endpoint.head or BlockNumber(0)


def _is_rate_limited(endpoint: Endpoint) -> bool:
    return endpoint.failure is not None and endpoint.failure.reason is Reason.RATE_LIMITED
