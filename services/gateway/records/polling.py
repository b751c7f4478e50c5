"""Decides which peers to poll: every peer for its own records, and a few changing relays for all records.

The relays deliver the records of a peer that we cannot reach, or that withholds them from us alone.
"""

import asyncio
from collections.abc import Collection
from typing import Final

from services.gateway.records.feed import Feed
from services.gateway.records.importer import Importer
from services.gateway.records.pages import Scope
from services.gateway.records.peers import Peers
from services.gateway.records.site import Site
from zarathustra.gateways.directory import Directory

RELAYS: Final = 3
ROTATION_SECONDS: Final = 20.0  # the oldest relay is replaced this often
TICK_SECONDS: Final = 0.5


class Poller:
    """Runs the feeds of all peers, and reports their health."""

    def __init__(self, site: Site, peers: Peers, importer: Importer) -> None:
        self._site = site
        self._peers = peers
        self._importer = importer
        self._feeds: dict[tuple[str, Scope], Feed] = {}
        self._running: dict[Feed, asyncio.Task[None]] = {}
        self._group = asyncio.TaskGroup()
        self._relays: list[str] = []  # URLs, oldest first
        self._rotated_at = 0.0
        metrics = site.runtime.metrics
        self._states = metrics.gauge("peers", "Other gateways in the directory", ["state"])
        self._up = metrics.gauge("peer_up", "1 if the last poll of a peer succeeded", ["url"])
        self._connected = metrics.gauge("connected_stake_ratio", "Share of the stake that is not at a failing gateway")
        self._unlisted = metrics.gauge("unlisted_stake_ratio", "Share of the stake that has published no gateway")

    async def run(self) -> None:
        """Poll until cancelled."""
        async with self._group:
            while True:
                self._follow_directory()
                self._choose_relays()
                self._run_only({feed for feed in self._feeds.values() if self._is_wanted(feed)})
                self._report()
                await asyncio.sleep(TICK_SECONDS)

    def on_block(self) -> None:
        """Replay the feeds that delivered a record before our RPC node knew its task."""
        for feed in self._feeds.values():
            if feed.needs_replay():
                running = self._running.pop(feed, None)
                if running is not None:
                    running.cancel()
                feed.rewind()

    def _follow_directory(self) -> None:
        old, self._feeds = self._feeds, {}
        for peer in self._peers.directory.peers:
            for scope in Scope:
                feed = old.get((peer.url, scope)) or Feed(self._site, self._peers.client, self._importer, peer, scope)
                feed.peer = peer
                self._feeds[peer.url, scope] = feed
        for url in {url for url, _scope in old.keys() - self._feeds.keys()}:
            self._up.remove(url)

    def _choose_relays(self) -> None:
        """Replace relays that fail, and the oldest one if it is due. Stake weighs the choice, as peers are cheap."""
        connected = {feed.peer.url: feed.confirmed for feed in self._list_direct_feeds() if feed.confirmed}
        now = asyncio.get_running_loop().time()
        kept = [url for url in self._relays if url in connected and self._feeds[url, Scope.ALL].failure is None]
        if now - self._rotated_at >= ROTATION_SECONDS:
            kept, self._rotated_at = kept[1:], now
        if len(kept) < min(RELAYS, len(connected)):
            drawn = Directory(tuple(connected.values())).shuffle_by_stake(self._site.runtime.random)
            others = sorted((peer.url for peer in drawn if peer.url not in kept), key=self._relays.__contains__)
            kept += others[: RELAYS - len(kept)]
        self._relays = kept

    def _is_wanted(self, feed: Feed) -> bool:
        return feed.scope is Scope.LOCAL or feed.peer.url in self._relays

    def _run_only(self, feeds: Collection[Feed]) -> None:
        for feed in [feed for feed in self._running if feed not in feeds]:
            self._running.pop(feed).cancel()
            feed.failure = None  # it gets a new chance when it is chosen again
        for feed in self._feeds.values():
            if feed in feeds and feed not in self._running:
                self._running[feed] = self._group.create_task(feed.run())

    def _list_direct_feeds(self) -> list[Feed]:
        return [feed for feed in self._feeds.values() if feed.scope is Scope.LOCAL]

    def _report(self) -> None:
        feeds, listed = self._list_direct_feeds(), self._peers.listed
        for feed in feeds:
            self._up.labels(url=feed.peer.url).set(feed.confirmed is not None)
        connected = [feed.confirmed for feed in feeds if feed.confirmed]
        self._states.labels(state="connected").set(len(connected))
        self._states.labels(state="failing").set(len(feeds) - len(connected))
        failing = sum(feed.peer.stake for feed in feeds) - sum(peer.stake for peer in connected)
        total = max(1, listed.total_stake)
        self._connected.set(1 - failing / total)
        self._unlisted.set((listed.total_stake - sum(peer.stake for peer in listed.peers)) / total)
