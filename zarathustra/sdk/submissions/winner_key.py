"""Waits for a sealed winner's key, without which the reward is not paid, and publishes it if no keeper does."""

import asyncio
from typing import Final

from zarathustra.chain.sending.wallet import WalletSender
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.project import KEY_BLOCKS
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex
from zarathustra.sdk.network import polling
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice, retry, skip_repeats
from zarathustra.system.loop_clock import get_time

# Keepers get this long, which saves the contributor's gas. It is also far deeper than a reorg that could take the win
# back, and leave the model public and unpaid.
KEEPER_BLOCKS: Final = 12
IDLE_SECONDS: Final = 15.0  # more than a slot of Ethereum


class KeyPublisher:
    """Looks after the key of one submission. Without the `key`, it can only wait for the keepers."""

    def __init__(
        self,
        client: Client,
        project_id: ProjectId,
        index: SubmissionIndex,
        key: bytes | None,
        notify: Notify = log_notice,
    ) -> None:
        self._client = client
        self._place = project_id, index
        self._key = key
        self._notify = skip_repeats(notify)
        self._head, self._head_seen_at = BlockNumber(0), get_time()

    async def wait(self) -> None:
        """Return once a final submission needs no key: it is published, or there is no win. Outages are retried."""
        poll = OncePerBlock(self._client.reader.rpc, self.publish_if_due)
        while await retry(poll, self._notify):
            await asyncio.sleep(polling.POLL_SECONDS)

    async def publish_if_due(self) -> bool:
        """Publish a winner's key if the keepers' time is over, and return whether the key is still missing."""
        reward = await self._client.reader.market.fetch_withheld(*self._place)
        if reward.status is not RewardStatus.AWAITING_KEY:
            return False
        if self._key is None or not await self._is_keepers_time_over(BlockNumber(reward.until - KEY_BLOCKS)):
            return True
        try:
            receipt = await self._client.market.publish_key(*self._place, self._key)
        except ZarathustraError as error:
            if isinstance(error, Invalid) or isinstance(self._client.sender, WalletSender):  # never prompt twice
                self._key = None
            self._notify(build_warning(f"Your model's key is left to the operators: {error.message}."))
            return True
        if receipt is not None:
            self._notify(Notice("key", "published from your account, because no operator had done so"))
        return receipt is None

    async def _is_keepers_time_over(self, won_at: BlockNumber) -> bool:
        reader = self._client.reader
        head = await reader.tasks.fetch_block_number()
        if head != self._head:
            self._head, self._head_seen_at = head, get_time()
        # A chain with one producer has no reorgs, and may make blocks only for transactions.
        has_one_producer = reader.network.is_private or reader.network.allows_local_gateways
        is_idle = has_one_producer and get_time() - self._head_seen_at >= IDLE_SECONDS
        return head >= won_at + KEEPER_BLOCKS or is_idle
