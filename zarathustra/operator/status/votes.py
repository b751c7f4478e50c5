"""Finds out which settled tasks have an operator's vote in their certificate. Only those pay it."""

from collections.abc import Sequence
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.types import BlockNumber, OperatorId

SCORED_TASKS: Final = 100  # also in the score's help text
LOOKBACK_BLOCKS: Final = 7_200  # one day of 12 s blocks


async def fetch_counted_votes(
    reader: ChainTaskReader, search: EventSearch, operator_id: OperatorId, first: int, last: BlockNumber
) -> list[bool]:
    """Return whether the vote counted, for each of the latest tasks whose set includes the operator, oldest first."""
    settled = (await search.find_settled(BlockNumber(max(0, first)), last))[-SCORED_TASKS:]
    versions = await reader.fetch_set_versions([one.task_id for one in settled]) if settled else []
    seats = {version: (await reader.fetch_operator_set(version)).find(operator_id) for version in sorted({*versions})}
    return [
        bool(one.bitmap >> seat.slot & 1)
        for one, version in zip(settled, versions, strict=True)
        if (seat := seats[version]) is not None
    ]


def count_missed(votes: Sequence[bool]) -> int:
    """Return the number of tasks since the last vote that counted."""
    return next((count for count, has_counted in enumerate(reversed(votes)) if has_counted), len(votes))


def is_losing_votes(votes: Sequence[bool]) -> bool:
    """Return whether too many votes were missed to be chance. The alert VotesNotCounted has the same rule."""
    return count_missed(votes) >= (2 if 2 * sum(votes) < len(votes) else 3)
