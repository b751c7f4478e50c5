"""Reads a task that a Kafka record refers to, allowing for our RPC node being behind the sender's."""

from typing import Final

from zarathustra.chain.nodes.endpoints import NO_RESPONSE
from zarathustra.chain.port import TaskReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.task import Task
from zarathustra.core.types import TaskId

OUTAGES: Final = NO_RESPONSE  # failures of our own node, for which no sender is to blame


async def fetch_announced_task(reader: TaskReader, task_id: TaskId) -> Task:
    """Read a task that another service has announced, at our RPC node's latest block.

    Raises Retry if the node does not know the task, because the node may just be behind, and if the deployment file
    lacks its market, because the service may restart with a new file. Both can last forever, so the caller must bound
    its retries, and let other records pass.
    """
    try:
        return await reader.fetch_task(task_id)
    except Invalid as error:
        raise Retry(error.reason, error.message, **error.details) from error
