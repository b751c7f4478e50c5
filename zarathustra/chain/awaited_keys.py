"""Reads the sealed models that have won, and whose keys are not on chain yet.

Only views are used: a simulation of `publishKey` would show the key to the node.
"""

import asyncio
from typing import Final

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_views
from zarathustra.chain.events.logs import LogFilter
from zarathustra.chain.events.window import REORG_DEPTH, LogWindow
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import RewardStatus, StoredOffer, WithheldReward
from zarathustra.core.project import KEY_BLOCKS, Offer
from zarathustra.core.reorgs import Header
from zarathustra.core.sealing import KeylessWin, PreviousKey
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex

LOOKBACK_BLOCKS: Final = KEY_BLOCKS + 10_000  # so that keepers still undo a win after an outage

Place = tuple[ProjectId, SubmissionIndex]


class KeylessWins:
    """Finds the wins that await their keys, in all markets. Methods raise Retry if no node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        events = {market.address: market.abi.find_event("KeyAwaited") for market in deployment.markets.values()}
        topics = {address: event.hash for address, event in events.items() if event is not None}
        log_filter = LogFilter(tuple(topics), tuple(set(topics.values())))
        self._logs = LogWindow(rpc, log_filter, skips_pruned=True) if topics else None
        self._done_since: dict[Place, int] = {}  # a win is read until no reorg can remove its key

    async def fetch_all(self) -> list[KeylessWin]:
        """Return the recent wins without a key, and the older ones that they wait for."""
        if self._logs is None:
            return []
        head = await fetch_head(self._rpc)
        logs = await self._logs.fetch(max(self._deployment.deployed_at, head.number - LOOKBACK_BLOCKS), head)
        logged = [
            (ProjectId(int.from_bytes(log.topics[1])), SubmissionIndex(int.from_bytes(log.topics[2]))) for log in logs
        ]
        done_since = {place: self._done_since.get(place, head.number) for place in logged}
        places = [place for place, since in done_since.items() if head.number < since + REORG_DEPTH]
        wins = dict[Place, KeylessWin]()
        while places:
            found = list(filter(None, await asyncio.gather(*(self._fetch_at(*place, head) for place in places))))
            wins |= {(win.project_id, win.index): win for win in found}
            awaited = ((win.project_id, win.previous_index) for win in found if win.previous_key is PreviousKey.AWAITED)
            places = [place for place in awaited if place not in wins]
        self._done_since = {place: since for place, since in done_since.items() if place not in wins}
        return list(wins.values())

    async def fetch(self, project_id: ProjectId, index: SubmissionIndex) -> KeylessWin | None:
        """Return a submission's win at the latest block, or None unless it has won and awaits its key."""
        return await self._fetch_at(project_id, index, await fetch_head(self._rpc))

    async def _fetch_at(self, project_id: ProjectId, index: SubmissionIndex, head: Header) -> KeylessWin | None:
        return await _fetch_win(self._rpc, self._deployment.get_market(project_id), (project_id, index), head)


async def fetch_is_key_due(rpc: Rpc, market: Contract, project_id: ProjectId, index: SubmissionIndex) -> bool:
    """Return whether a submission has won and awaits its key, which the market would accept now and for a while."""
    win = await _fetch_win(rpc, market, (project_id, index), await fetch_head(rpc))
    return win is not None and win.is_publishable(confirmations=0)


async def _fetch_win(rpc: Rpc, market: Contract, place: Place, head: Header) -> KeylessWin | None:
    reward, offer = await _fetch_reward_and_offer(rpc, market, place, head)
    if offer is None or reward.status is not RewardStatus.AWAITING_KEY:
        return None
    previous = reward.previous_champion
    previous_reward, previous_offer = await _fetch_reward_and_offer(rpc, market, (place[0], previous), head)
    if previous_offer is None or previous_offer.key is not None:
        previous_key = PreviousKey.PUBLIC
    elif previous_reward.status is RewardStatus.AWAITING_KEY:
        previous_key = PreviousKey.AWAITED
    else:
        previous_key = PreviousKey.NEVER
    won_at = BlockNumber(reward.until - KEY_BLOCKS)
    return KeylessWin(*place, offer.key_hash, won_at, previous, previous_key, read_at=head.number)


async def _fetch_reward_and_offer(
    rpc: Rpc, market: Contract, place: Place, head: Header
) -> tuple[WithheldReward, Offer | None]:
    reward, offer = (ViewCall(market, name, place) for name in ("withheldReward", "getOffer"))
    answers = await fetch_views(rpc, head.block_hash, [reward, offer])
    return reward.parse_struct(answers[0], WithheldReward), offer.parse_struct(answers[1], StoredOffer).to_offer()
