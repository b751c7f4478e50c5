"""Derives the seed of a task from the operator's own node, once its block is there.

Until that block is deep, a reorganisation may change the seed. So it is never cached, but derived again for each use.
"""

from zarathustra.chain.port import Deployment, SeedHeader, TaskReader
from zarathustra.core.task import Task
from zarathustra.core.types import Seed
from zarathustra.operator.chain_state.head import BlockClock


class SeedDeriver:
    """Derives seeds once their block is `confirmations` blocks, at least one, below the head."""

    def __init__(self, *, reader: TaskReader, clock: BlockClock, deployment: Deployment, confirmations: int) -> None:
        self._reader = reader
        self._clock = clock
        self._deployment = deployment
        self._confirmations = confirmations

    def is_due(self, task: Task) -> bool:
        """Return whether `derive` would not have to wait for a block."""
        return self._clock.head >= self.get_due_block(task)

    async def fetch_header(self, task: Task) -> SeedHeader:
        """Wait for the seed block and its confirmations, then return its header; tasks opened together share it.

        Raises Retry if the node does not answer or lacks the block.

        The task may change during the wait: a caller that acts on the task must read it again afterwards.
        """
        await self._clock.wait_for(self.get_due_block(task))
        return await self._reader.fetch_seed_header(task.seed_block)

    def compute(self, task: Task, header: SeedHeader) -> Seed:
        """Return the seed that the header of the task's seed block gives."""
        return self._deployment.derive_seed(task, header)

    def get_due_block(self, task: Task) -> int:
        """Return the first head at which the task's seed is derived."""
        # The seed block must be below the head: the contract compares its header with `blockhash`.
        return task.seed_block + max(1, self._confirmations)
