"""Decides from a market's views whether a sealed winner's key can be sent without giving the model away for nothing."""

from typing import Final

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_views
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.stored import RewardStatus, StoredOffer, WithheldReward
from zarathustra.core.types import ProjectId, SubmissionIndex

# An owner who sees a later key in the mempool could undo the win first, and keep both the model and the reward.
UNDO_MARGIN_BLOCKS: Final = 100


async def fetch_is_key_due(rpc: Rpc, market: Contract, project_id: ProjectId, index: SubmissionIndex) -> bool:
    """Return whether a submission has won and awaits its key, which the market would accept now and for a while.

    Keys are accepted in the order of the wins. A simulation of `publishKey` would show the key to the node.
    """
    head = await fetch_head(rpc)
    view = ViewCall(market, "withheldReward", (project_id, index))
    reward = view.parse_struct((await fetch_views(rpc, head.block_hash, [view]))[0], WithheldReward)
    if reward.status is not RewardStatus.AWAITING_KEY or head.number + UNDO_MARGIN_BLOCKS >= reward.until:
        return False
    view = ViewCall(market, "getOffer", (project_id, reward.previous_champion))
    previous = view.parse_struct((await fetch_views(rpc, head.block_hash, [view]))[0], StoredOffer).to_offer()
    return previous is None or previous.key is not None
