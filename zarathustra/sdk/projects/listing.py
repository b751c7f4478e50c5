"""Reads projects for display, with their title, description and latest submissions."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.gates import GateNamed
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.formatting.competitions import describe_phase
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.project import Project, ProjectStatus, Submission
from zarathustra.core.types import Address, Cid, Micro, ProjectId, SubmissionIndex, Wei
from zarathustra.formats.metadata import MAX_BYTES, Metadata, merge_metadata, parse_metadata, restore_terms
from zarathustra.formats.posts import MAX_ANNOUNCEMENT_BYTES, parse_announcement
from zarathustra.sdk.network.client import Reader

MAX_SHOWN: Final = 20  # the latest submissions; a project may have thousands
METADATA_SECONDS: Final = 5.0  # timeout: unavailable metadata must not hide the project
COUNT_SECONDS: Final = 10.0  # timeout: a provider may need thousands of requests for an old competition's logs
NO_TERMS: Final = Metadata(title="")
NEWER_MARKET: Final = (
    "The network has a newer market than your network file lists, so you cannot see its projects. Save the current "
    "file with `zarathustra network add`."
)


@dataclass(frozen=True)
class Entry:
    """A submission, with its project id and index."""

    project_id: ProjectId
    index: SubmissionIndex
    submission: Submission


@dataclass(frozen=True)
class Listing:
    """A project with the details that the CLI displays. `metadata` is None if it is unavailable or malformed.

    `gate` is the optional contract that supplies the test data. `covered` is the number of further submissions that the
    project's funds can pay for. In the results of `list_projects`, `gate` and `covered` are always None. `competition`
    is None unless the project has a hidden test set. `submissions` leaves out the operators' checks of that test set.
    """

    project_id: ProjectId
    project: Project
    metadata: Metadata | None
    submissions: tuple[Entry, ...] = ()
    gate: GateNamed | None = None
    covered: int | None = None
    competition: Competition | None = None
    token: Token = ETH
    baseline_test_score: Micro | None = None  # once operators have scored a competition's baseline on the test set
    updated_at: int | None = None  # Unix time of the latest edit or announcement; always None in `list_projects`
    announcement: str = ""  # the latest one
    registered: int | None = None  # a competition's entries; only in `list_projects`, and if the node serves its logs

    @property
    def entries(self) -> int:
        """The number of submissions that contributors have made, or a competition's `registered` entries."""
        if self.registered is not None:
            return self.registered
        return self.project.submission_count - 1 - (self.competition.details.checks if self.competition else 0)

    def format_amount(self, amount: Wei) -> str:
        """Format an amount in the currency that the project pays in: ETH or an ERC-20 token."""
        return self.token.format(amount)


def name_phase(project: Project, competition: Competition) -> str:
    """Return a competition's phase as one word. One without a prize is RANKED once its test set is released."""
    is_ranked = competition.is_released and not project.params.max_reward
    return "RANKED" if is_ranked else competition.phase.name


def name_state(project: Project, competition: Competition) -> str:
    """Return a competition's status as one word. Its project stays OPEN on chain long after entries have closed."""
    has_closed_entries = competition.phase not in (Phase.NONE, Phase.REGISTRATION)
    is_open_on_chain = project.status is ProjectStatus.OPEN
    return name_phase(project, competition) if has_closed_entries and is_open_on_chain else project.status.name


def describe_progress(project: Project, competition: Competition) -> str:
    """Describe a competition's phase in one line. A class has no claims and no winner, but a ranking."""
    if not project.params.max_reward and competition.phase is Phase.CHECKING:
        return "the test set is released, and is being checked"
    is_class = competition.is_by_invitation and not project.params.max_reward
    if is_class and competition.phase.is_over and not competition.is_released:
        return "ended without a public ranking" if competition.details.has_entries else "ended without entries"
    if project.params.max_reward or not competition.is_released:
        return describe_phase(competition)
    if competition.phase is Phase.CLAIMS:
        return f"the test set is released; relayers rank the entries until {format_date(competition.claims_until)}"
    return "ended; `project leaderboard` shows the ranking"


async def fetch_listing(reader: Reader, project_id: ProjectId) -> Listing:
    """Return a project with its latest submissions. Raises Invalid(REVERTED) if the project does not exist."""
    project = await reader.market.fetch_project(project_id)
    indices = range(max(0, project.submission_count - MAX_SHOWN), project.submission_count)
    entries = await asyncio.gather(*(fetch_entry(reader, project_id, SubmissionIndex(index)) for index in indices))
    competition = await _find_competition(reader, project_id)
    search, published_cid = EventSearch(reader.rpc, reader.deployment), project.params.metadata_cid
    latest = next(iter(await search.find_metadata_versions(project_id, project.created_at, only_latest=True)), None)
    metadata = await _find_merged_metadata(reader, published_cid, latest.cid if latest else published_cid)
    return Listing(
        project_id,
        project,
        metadata,
        tuple(one for one in entries if not (competition and competition.is_check(one.index))),
        gate=await reader.market.find_gate(project_id),
        covered=await reader.market.fetch_covered_entries(project_id),
        competition=competition,
        token=await reader.tokens.fetch(project.params.token),
        baseline_test_score=await fetch_baseline_test_score(reader, project_id, competition),
        updated_at=latest.time if latest else None,
        announcement=await find_announcement(reader, metadata.announcement_cid) if latest and metadata else "",
    )


async def fetch_project_token(reader: Reader, project_id: ProjectId) -> Token:
    """Return the token that a project pays in. Raises Invalid(REVERTED) if the project does not exist."""
    return await reader.tokens.fetch((await reader.market.fetch_stored_project(project_id)).token)


async def fetch_baseline_test_score(
    reader: Reader, project_id: ProjectId, competition: Competition | None
) -> Micro | None:
    """Return the baseline's score on a competition's test set, or None until operators have measured it."""
    if competition is None or not (competition.has_check and competition.is_released):
        return None
    return (
        await reader.market.fetch_submission(project_id, SubmissionIndex(competition.details.checks))
    ).champion_score


async def _find_competition(reader: Reader, project_id: ProjectId) -> Competition | None:
    competition = await reader.holdout.fetch_competition(project_id)
    return competition if competition.deadline else None


async def fetch_entry(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> Entry:
    """Read one submission from the chain. Raises Invalid(REVERTED) if it does not exist."""
    return Entry(project_id, index, await reader.market.fetch_submission(project_id, index))


async def fetch_metadata_cid(reader: Reader, project_id: ProjectId, project: Project) -> Cid:
    """Return the CID of a project's current metadata, which the owner may have replaced since publishing."""
    changed = await EventSearch(reader.rpc, reader.deployment).find_metadata(project_id, project.created_at)
    return changed or project.params.metadata_cid


async def list_projects(reader: Reader, *, limit: int) -> list[Listing]:
    """Return the latest projects, newest first, without their submissions."""
    latest = (await reader.market.fetch_project_ids())[-limit:]

    async def fetch_summary(project_id: ProjectId) -> Listing:
        project = await reader.market.fetch_project(project_id)
        metadata = await fetch_metadata(reader, project_id, project)
        competition, token = (
            await _find_competition(reader, project_id),
            await reader.tokens.fetch(project.params.token),
        )
        counts = await find_entry_counts(reader, project_id, project, competition) if competition else None
        registered = None if counts is None else sum(counts.values())
        return Listing(project_id, project, metadata, competition=competition, token=token, registered=registered)

    return list(await asyncio.gather(*map(fetch_summary, reversed(latest))))


async def fetch_market_warnings(reader: Reader) -> list[str]:
    """Warn if the network file is from before the network's latest upgrade."""
    return [NEWER_MARKET] if await reader.market.fetch_has_newer_market() else []


async def find_entry_counts(
    reader: Reader, project_id: ProjectId, project: Project, competition: Competition
) -> dict[Address, int] | None:
    """Return the number of each author's entries in a competition, or None if its logs cannot be read quickly."""
    if competition.has_check and not competition.details.has_entries:  # earlier contracts lack that flag
        return {}
    with suppress(ZarathustraError, TimeoutError):
        async with asyncio.timeout(COUNT_SECONDS):
            search = EventSearch(reader.rpc, reader.deployment)
            counts = await search.count_entries(
                project_id, project.created_at, is_by_invitation=competition.is_by_invitation
            )
            are_logs_pruned = competition.details.has_entries and not counts
            return None if are_logs_pruned else counts
    return None


async def fetch_metadata(reader: Reader, project_id: ProjectId, project: Project) -> Metadata | None:
    """Return a project's latest metadata with its published terms, or None if neither file can be read quickly.

    An unreadable replacement does not hide the terms, and an unreadable original does not let a replacement set them.
    """
    cid = await fetch_metadata_cid(reader, project_id, project)
    return await _find_merged_metadata(reader, project.params.metadata_cid, cid)


async def _find_merged_metadata(reader: Reader, published_cid: Cid, latest_cid: Cid) -> Metadata | None:
    published = await find_metadata(reader, published_cid)
    latest = None if latest_cid == published_cid else await find_metadata(reader, latest_cid)
    return published if latest is None else merge_metadata(published or NO_TERMS, latest)


async def fetch_metadata_file(reader: Reader, project_id: ProjectId, project: Project) -> bytes:
    """Download a project's latest metadata file, with its published terms. Raises Retry if no IPFS node serves it."""
    cid = await fetch_metadata_cid(reader, project_id, project)
    latest = await reader.artefacts.fetch(cid, max_bytes=MAX_BYTES)
    if cid == project.params.metadata_cid:
        return latest
    try:
        return restore_terms(await find_metadata(reader, project.params.metadata_cid) or NO_TERMS, latest)
    except Invalid:
        return await reader.artefacts.fetch(project.params.metadata_cid, max_bytes=MAX_BYTES)


async def find_metadata(reader: Reader, cid: Cid) -> Metadata | None:
    """Return the metadata with this CID, or None if it is malformed or cannot be fetched quickly."""
    with suppress(ZarathustraError, TimeoutError):
        async with asyncio.timeout(METADATA_SECONDS):
            return await load_metadata(reader, cid)
    return None


async def find_announcement(reader: Reader, cid: Cid | None) -> str:
    """Return an announcement's text, or "" if there is none, or if it is malformed or cannot be fetched quickly."""
    with suppress(ZarathustraError, TimeoutError):
        async with asyncio.timeout(METADATA_SECONDS):
            return (
                parse_announcement(await reader.artefacts.fetch(cid, max_bytes=MAX_ANNOUNCEMENT_BYTES)) if cid else ""
            )
    return ""


async def fetch_published_metadata(reader: Reader, project: Project) -> Metadata:
    """Return the metadata that a project was created with, which fixes its terms. A malformed file has no terms.

    Raises Retry if no IPFS node serves it.
    """
    try:
        return await load_metadata(reader, project.params.metadata_cid)
    except Invalid:
        return NO_TERMS


async def load_metadata(reader: Reader, cid: Cid) -> Metadata:
    """Download and parse a project's metadata.

    Raises Retry if no IPFS node serves it, and Invalid if it is malformed.
    """
    return parse_metadata(await reader.artefacts.fetch(cid, max_bytes=MAX_BYTES))
