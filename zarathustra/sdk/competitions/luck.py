"""Tells whether a competition's winner is significantly better than the baseline, or may have been lucky."""

import asyncio

from zarathustra.chain.posted import fetch_posted
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.measures import Measure
from zarathustra.formats.report import find_confidence_bound
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import METADATA_SECONDS
from zarathustra.sdk.submissions.progress import fetch_events


async def fetch_confidence_bound(reader: Reader, project_id: ProjectId) -> Micro | None:
    """Return the 99.9 % lower confidence bound of the winner's gain, from the operators' report.

    Returns None if there is no winner yet. Raises Retry if the report cannot be downloaded.
    """
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is not Phase.WON:
        return None
    events = await fetch_events(reader, project_id, competition.index)
    verdicts = [(seen, seen.fact.task_id) for seen in events if isinstance(seen.fact, TaskSubmitted)]
    if not verdicts:
        raise Retry(Reason.RPC_ERROR, "the node lacks the events of the winning submission")
    seen, task_id = verdicts[-1]
    posted = await fetch_posted(reader.rpc, seen.transaction_hash, task_id, seen.block_number)
    bound = find_confidence_bound(await reader.artefacts.fetch(posted.report_cid, max_bytes=MAX_REPORT_BYTES))
    return posted.evaluation.gain_lower_bound if bound is None else bound


async def describe_luck(reader: Reader, project_id: ProjectId, measure: Measure) -> str:
    """Say whether the win may be luck. Returns "" if nobody has won, or if only a proven gain could win."""
    if not measure.is_plain_gain:
        return ""
    try:
        async with asyncio.timeout(METADATA_SECONDS):
            bound = await fetch_confidence_bound(reader, project_id)
    except (ZarathustraError, TimeoutError):
        return "Whether the win may be luck is not known, because the operators' report is unavailable."
    if bound is None:
        return ""
    if bound > 0:
        return f"The gain is at least {measure.format_gain(bound)} in {measure.name}, with 99.9% confidence."
    return (
        "The win may be luck: the gain is too small to prove on this test set. Compare the winner with the baseline on "
        "new rows before you rely on it."
    )
