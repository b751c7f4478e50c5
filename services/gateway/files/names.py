"""Finds the CIDs of a project whose events the gateway has missed: in single logs, or at `NAMES_PATH` of its peers."""

import asyncio
from collections import Counter
from contextlib import suppress
from random import Random
from typing import Final

import msgspec

from services.gateway.files.sources import PeerList
from zarathustra.chain.market import MarketReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project_history import NamedModel, Names, ProjectState
from zarathustra.core.types import ProjectId
from zarathustra.gateways.directory import Peer

NAMES_PATH: Final = "/v1/names"
ASKED_PEERS: Final = 8
ANSWER_SECONDS: Final = 5.0
MAX_ANSWER_BYTES: Final = 32 << 10


class NameFinder:
    """Collects untrusted offers of a project's CIDs. A source that fails offers nothing."""

    def __init__(self, market: MarketReader, peers: PeerList) -> None:
        self._market = market
        self._peers = peers

    async def find(self, project_id: ProjectId, state: ProjectState) -> list[Names]:
        """Return the peers' distinct offers, those with the most stake first, and then that of our own node.

        Our node comes last, because single logs do not show whether the metadata has changed.
        """
        peers = self._peers.directory.shuffle_by_stake(Random())[:ASKED_PEERS]
        asking = (self._ask_peer(peer, project_id) for peer in peers)
        own, *offers = await asyncio.gather(self._ask_node(project_id, state), *asking)
        stakes = Counter[Names | None]()
        for peer, offer in zip(peers, offers, strict=True):
            stakes[offer] += peer.stake
        return [offer for offer in (*dict(stakes.most_common()), own) if offer is not None]

    async def _ask_peer(self, peer: Peer, project_id: ProjectId) -> Names | None:
        client, path = self._peers.client, f"{NAMES_PATH}/{project_id}"
        with suppress(Retry, Invalid, TimeoutError, ValueError, RecursionError, msgspec.DecodeError):
            async with asyncio.timeout(ANSWER_SECONDS):  # with the handshake
                response = await client.request(peer, "GET", path, max_bytes=MAX_ANSWER_BYTES, seconds=ANSWER_SECONDS)
            return msgspec.json.decode(response.body, type=Names)
        return None

    async def _ask_node(self, project_id: ProjectId, state: ProjectState) -> Names | None:
        models = []
        for index in state.revealed:
            with suppress(Retry, Invalid):
                models.append(NamedModel(index, await self._market.fetch_parameters_cid(project_id, index)))
        params = None
        with suppress(Retry, Invalid):
            params = (await self._market.fetch_project(project_id)).params
        return Names(params, (params.metadata_cid,) if params else (), tuple(models))
