"""Warnings about the cap of a published project's rewards, for its owner and for contributors."""

import asyncio
from contextlib import suppress
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.offers import build_successor_command
from zarathustra.core.project import ProjectStatus, RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, Cid, Micro, ProjectId
from zarathustra.formats.cap_texts import check_allowance, check_baseline, check_test_noise, check_uncapped, is_uncapped
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.report import find_standard_error
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.lineage import find_newest_successor
from zarathustra.sdk.projects.listing import METADATA_SECONDS
from zarathustra.sdk.projects.scoring import fetch_measure

UNKNOWN_NOISE: Final = Finding(
    Rule.NOISY_TEST,
    "The test's noise is unknown, because the operators' report on the baseline is unavailable. In a noisy test, the "
    "cap can reduce the reward for a real gain.",
)


async def fetch_owner_warnings(reader: Reader, project_id: ProjectId) -> list[Finding]:
    """Warn of an open project that lacks the cap, or whose baseline got an unexpected score."""
    project = await reader.market.fetch_stored_project(project_id)
    if project.status is not ProjectStatus.OPEN or project.reward_rule is RewardRule.FIXED:
        return []
    measure = await fetch_measure(reader, project_id)
    if project.reward_rule is RewardRule.CAPPED:
        estimate = await _fetch_baseline_estimate(reader, project_id)
        return check_baseline(measure, project, estimate=estimate, measured=project.baseline_score)
    command = None
    if is_uncapped(measure, project) and reader.deployment.get_newest_release().caps_rewards:
        command = build_successor_command(await find_newest_successor(reader, project_id))
    return check_uncapped(measure, project, successor_command=command)


async def fetch_contributor_warnings(reader: Reader, project_id: ProjectId) -> list[Finding]:
    """Warn if an open project's cap is likely to reduce an honest reward. This runs none of the owner's code."""
    project = await reader.market.fetch_stored_project(project_id)
    if project.status is not ProjectStatus.OPEN or project.reward_rule is not RewardRule.CAPPED:
        return []
    measure = await fetch_measure(reader, project_id)
    try:
        noise = check_test_noise(project, await _fetch_baseline_error(reader, project_id, project.created_at))
    except (ZarathustraError, TimeoutError):
        noise = [UNKNOWN_NOISE]
    return [
        *check_allowance(measure, project, project.ledger, project.champion_score),
        *noise,
    ]


async def _fetch_baseline_estimate(reader: Reader, project_id: ProjectId) -> Micro | None:
    with suppress(ZarathustraError, TimeoutError):
        async with asyncio.timeout(METADATA_SECONDS):
            return (await fetch_spec(reader, project_id, "metadata")).metadata.baseline_score
    return None


async def _fetch_baseline_error(reader: Reader, project_id: ProjectId, created_at: BlockNumber) -> Micro | None:
    """Return the standard error in the operators' report on the baseline, or None if the report has none."""
    search = EventSearch(reader.rpc, reader.deployment)
    for event in await search.find_of_submission(project_id, BASELINE_INDEX, created_at):
        if isinstance(event.fact, TaskSubmitted):
            download = reader.artefacts.fetch(Cid(event.fact.proof_of_task), max_bytes=MAX_REPORT_BYTES)
            return find_standard_error(await asyncio.wait_for(download, METADATA_SECONDS))
    raise Retry(Reason.RPC_ERROR, "the node lacks the project's logs")
