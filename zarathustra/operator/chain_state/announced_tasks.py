"""Reads a task that a Kafka record refers to, allowing for our RPC node being behind the sender's."""

from zarathustra.chain.port import TaskReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.task import Task
from zarathustra.core.types import TaskId


async def fetch_announced_task(reader: TaskReader, task_id: TaskId) -> Task:
    """Read a task that another service has announced, at our RPC node's latest block.

    Raises Retry if the node does not know the task, because the node may just be behind. The Kafka consumer loop then
    retries the record, and eventually moves it to the dead-letter topic.
    """
    try:
        return await reader.fetch_task(task_id)
    except Invalid as error:
        raise Retry(error.reason, error.message, **error.details) from error
