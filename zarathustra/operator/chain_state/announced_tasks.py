"""Reads a task that a Kafka record refers to, allowing for our RPC node being behind the sender's."""

from zarathustra.chain.port import TaskReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.task import Task
from zarathustra.core.types import TaskId


async def fetch_announced_task(reader: TaskReader, task_id: TaskId) -> Task:
    """Read a task at our RPC node's head.

    Raises Retry if the node does not know the task yet. The consumer loop then retries, and finally dead-letters.
    """
    try:
        return await reader.fetch_task(task_id)
    except Invalid as error:
        raise Retry(error.reason, error.message, **error.details) from error
