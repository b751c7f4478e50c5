"""Checks whose turn it is to send a transaction, so that only one aggregator pays for it."""

import asyncio

from zarathustra.chain.port import TaskReader
from zarathustra.core.task import Task, turn_of
from zarathustra.core.types import BlockNumber, OperatorId


async def is_turn_of(operator: OperatorId, reader: TaskReader, task: Task, head: BlockNumber) -> bool:
    """Return whether it is an operator's turn to send a task's transactions in the next block."""
    operators, turn_blocks = await asyncio.gather(
        reader.fetch_operator_set(task.set_version), reader.fetch_turn_blocks()
    )
    return turn_of(operators.operators, BlockNumber(head + 1), turn_blocks).operator_id == operator
