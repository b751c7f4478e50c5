"""Derives a task's seed from its seed block on the operator's RPC node.

A reorg can change the seed while the block is recent, so seeds are never cached.
"""

from zarathustra.chain.port import Deployment, SeedHeader, TaskReader
from zarathustra.core.task import Task
from zarathustra.core.types import Seed
from zarathustra.operator.chain_state.head import BlockClock


class SeedDeriver:
    """Derives a task's random seed from a block header, once that block has `confirmations` (at least one)."""

    def __init__(self, *, reader: TaskReader, clock: BlockClock, deployment: Deployment, confirmations: int) -> None:
        self._reader = reader
        self._clock = clock
        self._deployment = deployment
        self._confirmations = confirmations

    def is_due(self, task: Task) -> bool:
        """Return whether the task's seed block has enough confirmations."""
        return self._clock.head >= self.get_due_block(task)

    async def fetch_header(self, task: Task) -> SeedHeader:
        """Wait until the block that seeds a task's test data is confirmed, and return its header.

        Tasks that were opened together use the same block.

        Raises Retry if the node does not respond or lacks the block. The task can change during the wait, so read it
        again before acting on it.
        """
        await self._clock.wait_for(self.get_due_block(task))
        return await self._reader.fetch_seed_header(task.seed_block)

    def compute(self, task: Task, header: SeedHeader) -> Seed:
        """Compute a task's seed from the header of its seed block."""
        return self._deployment.derive_seed(task, header)

    def get_due_block(self, task: Task) -> int:
        """Return the first block at which the task's seed block has enough confirmations."""
        # The seed block must be below the head: the contract compares its header with `blockhash`.
        return task.seed_block + max(1, self._confirmations)
