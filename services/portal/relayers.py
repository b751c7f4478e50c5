"""Background job that copies leaderboards, lists of entries, notes and names from the network's relayers.

No request waits for a relayer: pages read the copies, which outlast its outages. A relayer is untrusted, so its
responses are bounded, names must carry their account's signature, and implausible scores are dropped.
"""

import asyncio
import hashlib
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import lru_cache, partial
from typing import Final

import msgspec
from sqlalchemy import delete, insert, select

from services.portal.projection.database import Database
from services.portal.projection.reads.queries import read_evaluator_format, read_project, select_projects
from services.portal.projection.reads.search import has_words, split_words
from services.portal.projection.reads.standings import BOARD_PATH, HISTORY_PATH, RANKING_PATH, REVOKED_PATH
from services.portal.projection.tables import projects, relayed
from services.portal.schemas import Project
from services.portal.settings import Settings
from services.portal.win_notes import parse_win_notes
from services.portal.write_ups import parse_write_up
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.port import Deployment
from zarathustra.core.competition import Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.classes import name_student
from zarathustra.core.types import MAX_SCORE_MICRO, Address, Micro, ProjectId
from zarathustra.formats.entry_traits import PREDICTIONS
from zarathustra.relaying.client import RelayerClient, is_genuine_name, is_genuine_team, verify_code
from zarathustra.relaying.codec import decode
from zarathustra.relaying.history import clean_row
from zarathustra.relaying.messages import (
    MAX_MEMBERS_BYTES,
    MAX_REVOCATIONS,
    MEMBER_SEPARATOR,
    Digests,
    require_signer,
    revocation_digest,
)
from zarathustra.relaying.precision import is_plausible
from zarathustra.relaying.ranking import rank_board
from zarathustra.relaying.responses import (
    Board,
    History,
    Names,
    Offer,
    Ranking,
    RankingRow,
    RelayerInfo,
    Revocations,
    Teams,
)
from zarathustra.relaying.win_notes import WIN_NOTES_PATH
from zarathustra.relaying.write_ups import WRITE_UP_PATH
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import finishes_before, pause, watch

POLL_SECONDS: Final = 10.0
TIMEOUT_SECONDS: Final = 10.0
# Competitions in each round. With up to five requests for each, this stays within a relayer's default rate limit.
RUNNING_PER_ROUND, FINISHED_PER_ROUND = 8, 3
NOTED_PER_ROUND: Final = 8  # continuous projects, with one request each
MAX_COMPETITIONS: Final = 500  # the newest; anyone can publish any number
MAX_RESPONSE_BYTES: Final = 8 << 20
MAX_ROWS: Final = 10_000  # of a leaderboard
MAX_HISTORY_ROWS: Final = 30_000
MAX_NAMES: Final = 30_000  # of each relayer
MAX_FOUND: Final = 20  # accounts in a search's results, the shortest names first
MAX_COUNT: Final = 2**40  # of uploads, rows and seconds
MAX_LINKS: Final = 100  # to code, from the top of a ranking; only the winner's is shown
NAMES_PATH: Final = "names"
TEAMS_PATH: Final = "teams"
CODE_PATH: Final = "projects/{}/code"

Copies = Mapping[str, object]
"""The documents to store for one response, by path."""

_is_genuine_name: Final = lru_cache(MAX_NAMES)(is_genuine_name)  # every new name changes the whole list
_is_genuine_team: Final = lru_cache(MAX_NAMES)(is_genuine_team)
_clean_row: Final = lru_cache(MAX_HISTORY_ROWS)(clean_row)


@dataclass
class _Relayer:
    """One relayer, and what the portal remembers of it."""

    position: int  # in the settings
    public_url: str
    client: RelayerClient
    is_up: bool | None = None  # None before the first round
    account: Address | None = None
    deadline_margin: int = RelayerInfo.deadline_margin_seconds
    texts: dict[str, Mapping[str, str]] = field(default_factory=dict)  # names and links to code, by path and account
    offers: dict[int, Offer] = field(default_factory=dict)
    projects: frozenset[int] = frozenset()  # that it has entrants or labels for
    failing: set[int] = field(default_factory=set)  # competitions whose last poll failed
    polled: dict[int, int] = field(default_factory=dict)  # the last round of each project
    hashes: dict[str, bytes] = field(default_factory=dict)  # of the last response, by path

    def copy_shown_state(self) -> object:
        """Return the fields that cached pages depend on, for a later comparison."""
        return self.is_up, dict(self.offers), self.projects, set(self.failing), self.deadline_margin


class Relayers:
    """Polls each relayer separately, so that a slow one delays no other. `announce` is called after each change."""

    def __init__(
        self,
        settings: Settings,
        deployment: Deployment,
        database: Database,
        runtime: Runtime,
        announce: Callable[[], None],
    ) -> None:
        urls = zip(settings.public_relayer_urls, settings.relayer_urls or settings.public_relayer_urls, strict=True)
        self._relayers = [
            _Relayer(
                position,
                public.rstrip("/"),
                RelayerClient(
                    url,
                    deployment,
                    True,
                    TIMEOUT_SECONDS,
                    is_internal=url != public,
                    may_wait=False,
                    accepts_stale=True,
                ),
            )
            for position, (public, url) in enumerate(urls)
        ]
        self._has_public_node = bool(settings.public_rpc_urls)
        self._database = database
        self._runtime = runtime
        self._announce = announce

    @property
    def url(self) -> str:
        """The public URL of the first relayer that responds; empty if none does."""
        return next((one.public_url for one in self._relayers if one.is_up), "")

    def get_accounts(self) -> dict[str, Address | None]:
        """Return each relayer's account by its public URL; None for a relayer that is down or not ready."""
        return {one.public_url: None if one.is_up is False else one.account for one in self._relayers}

    def get_name(self, account: str, *, in_class: bool = False) -> str:
        """Return an account's display name; empty if it has none. A class shows a pseudonym instead."""
        return name_student(parse_address(account)) if in_class else self._get_text(NAMES_PATH, account)

    def get_members(self, account: str, *, in_class: bool) -> tuple[str, ...]:
        """Return the names of the people who share an account; empty if it has listed none, and in a class."""
        if in_class:
            return ()
        return tuple(filter(None, self._get_text(TEAMS_PATH, account).split(MEMBER_SEPARATOR)))

    def is_stale(self, project_id: int) -> bool:
        """Return whether a relayer does not respond, so that a competition's copied scores may be out of date."""
        return any(one.is_up is False or project_id in one.failing for one in self._relayers)

    def find_free_entry(self, project: Project) -> str:
        """Return the public URL of a relayer that pays a competition's gas and bond now; empty if none does."""
        has_closed = bool(project.obstacle)
        for one in self._relayers:
            offer = one.offers.get(project.project_id)
            if one.is_up and offer and offer.lends and (offer.registers or has_closed):
                return one.public_url
        return ""

    def get_deadline_margin(self, project: Project) -> int:
        """Return how many seconds before the contract's deadline the first relayer stops taking a project's entries."""

        def serves(relayer: _Relayer) -> bool:
            offer = relayer.offers.get(project.project_id)
            return project.is_class or project.project_id in relayer.projects or bool(offer and offer.lends)

        return max((one.deadline_margin for one in self._relayers if serves(one)), default=0)

    def apply_deadline_margin(self, project: Project) -> Project:
        """Return a project with the deadline that pages show: the last moment at which relayers accept an entry."""
        competition = project.competition
        if competition is None or competition.deadline is None:
            return project
        margin = timedelta(seconds=self.get_deadline_margin(project))
        original = competition.original_deadline and competition.original_deadline - margin
        shown = replace(competition, deadline=competition.deadline - margin, original_deadline=original)
        return replace(project, competition=shown)

    def takes_encrypted(self, project: Project) -> bool:
        """Return whether a relayer takes a competition's entries encrypted, so that entrants need not come back."""
        offers = filter(None, (one.offers.get(project.project_id) for one in self._relayers if one.is_up))
        has_key = project.about is not None and project.about.release_key is not None
        return has_key and any(offer.lends for offer in offers)

    def takes_uploads(self, project: Project) -> bool:
        """Return whether a visitor without a wallet can enter a file of predictions now."""
        is_open = project.entry is PREDICTIONS and not project.obstacle and self._has_public_node
        return is_open and bool(self.find_free_entry(project)) and self.takes_encrypted(project)

    def needs_only_a_browser(self, project: Project) -> bool:
        """Return whether entrants upload a file and relayers do the rest, so that pages can omit how that works.

        This stays true after the deadline, when relayers no longer offer anything.
        """
        has_key = project.about is not None and project.about.release_key is not None
        is_known = any(project.project_id in one.projects for one in self._relayers)
        has_served = project.entry is PREDICTIONS and has_key and is_known and self._has_public_node
        return self.takes_uploads(project) or (bool(project.obstacle) and has_served)

    def takes_resent(self, project: Project) -> bool:
        """Return whether a visitor without a wallet can send a file again now, in case it could not be decrypted."""
        has_claims = project.competition is not None and project.competition.phase == "CLAIMS"
        return has_claims and project.entry is PREDICTIONS and self._has_public_node and self.takes_encrypted(project)

    def has_board(self, project_id: int) -> bool:
        """Return whether a relayer keeps a public leaderboard for a running competition."""
        return any(project_id in one.offers and one.offers[project_id].has_leaderboard for one in self._relayers)

    def has_test_set(self, project_id: int) -> bool:
        """Return whether a relayer keeps a running competition's test set, in order to release it."""
        return any(project_id in one.offers and one.offers[project_id].has_test_set for one in self._relayers)

    def get_code_url(self, project_id: int, account: str) -> str:
        """Return the link to an entrant's code, which it has signed; empty if it has delivered none."""
        return self._get_text(CODE_PATH.format(project_id), account)

    def find_sender(self, project_id: int) -> str:
        """Return the public URL of a relayer that knows a competition, and can send its prize; empty if none does."""
        return next((one.public_url for one in self._relayers if one.is_up and project_id in one.projects), "")

    def list_served(self) -> set[int]:
        """Return the competitions that a relayer knows which responds."""
        return {number for one in self._relayers if one.is_up for number in one.projects}

    def search_names(self, text: str) -> list[str]:
        """Return the first accounts whose display name has all words of a text."""
        names = {
            account: name for one in reversed(self._relayers) for account, name in one.texts.get(NAMES_PATH, {}).items()
        }
        words = split_words(text)
        found = [account for account, name in names.items() if words and has_words(name, words)]
        return sorted(found, key=lambda account: len(names[account]))[:MAX_FOUND]

    def _get_text(self, path: str, account: str) -> str:
        return next(filter(None, (one.texts.get(path, {}).get(account) for one in self._relayers)), "")

    async def run(self) -> None:
        """Poll all relayers until the service stops."""
        async with watch(self._runtime.stop) as stopping:
            await finishes_before(stopping, self._follow_all())
            await stopping

    async def _follow_all(self) -> None:
        with suppress(Retry):
            await self._restore()
        async with asyncio.TaskGroup() as group:
            for relayer in self._relayers:
                group.create_task(self._follow(relayer))

    async def _restore(self) -> None:
        """Load the stored names and links, and delete the reports of relayers that are no longer in the settings."""
        by_url = {one.public_url: one for one in self._relayers}
        async with self._database.write() as connection:
            await connection.execute(delete(relayed).where(relayed.c.relayer.not_in(by_url)))
            is_name = relayed.c.path.in_((NAMES_PATH, TEAMS_PATH))
            is_text = is_name | relayed.c.path.like(CODE_PATH.format("%"))
            for row in await connection.execute(select(relayed).where(is_text)):
                by_url[row.relayer].texts[row.path] = msgspec.msgpack.decode(row.document, type=dict[str, str])
        self._announce()

    async def _follow(self, relayer: _Relayer) -> None:
        number = 0
        while not self._runtime.stop.is_set():
            number += 1
            before = relayer.copy_shown_state()
            try:
                await self._poll(relayer, number)
                relayer.is_up = True
            except (Retry, Invalid) as error:
                if relayer.is_up is not False:
                    self._runtime.log.warning("Relayer not read", relayer=relayer.public_url, error=str(error))
                relayer.is_up = False
            if before != relayer.copy_shown_state():
                self._announce()
            await pause(self._runtime.stop, POLL_SECONDS)

    async def _poll(self, relayer: _Relayer, number: int) -> None:
        """Copy the names, and the competitions whose turn it is. Raises Retry or Invalid if the relayer fails."""
        info = await relayer.client.fetch_info()
        relayer.account = info.address if info.is_ready else None
        relayer.deadline_margin = info.deadline_margin
        relayer.projects, digests = frozenset(info.projects), Digests(relayer.client.deployment, info.address)
        query = select_projects().where(projects.c.host.is_not(None)).order_by(projects.c.project_id.desc())
        async with self._database.read() as connection:
            found = [read_project(row) for row in (await connection.execute(query.limit(MAX_COMPETITIONS))).mappings()]
        for project in choose_due(found, relayer.projects, relayer.polled):
            relayer.polled[project.project_id] = number
            try:
                await self._poll_competition(relayer, info, digests, project)
                relayer.failing.discard(project.project_id)
            except Retry:
                relayer.failing.add(project.project_id)
        await self._poll_notes(relayer, digests, frozenset(info.noted_projects), number)
        await self._copy(relayer, TEAMS_PATH, partial(parse_teams, digests))
        await self._copy(relayer, NAMES_PATH, partial(parse_names, digests))

    async def _poll_notes(self, relayer: _Relayer, digests: Digests, noted: frozenset[int], number: int) -> None:
        """Copy the notes of the continuous projects that were polled longest ago."""
        if not noted:
            return
        query = select(projects.c.project_id).where(projects.c.host.is_(None), projects.c.has_winner)
        async with self._database.read() as connection:
            known = noted.intersection(await connection.scalars(query))
        waiting = sorted(map(ProjectId, known), key=lambda project_id: relayer.polled.get(project_id, 0))
        for project_id in waiting[:NOTED_PER_ROUND]:
            relayer.polled[project_id] = number
            with suppress(Retry):  # the last copy stays
                await self._copy(
                    relayer, WIN_NOTES_PATH.format(project_id), partial(parse_win_notes, digests, project_id)
                )

    async def _poll_competition(self, relayer: _Relayer, info: RelayerInfo, digests: Digests, project: Project) -> None:
        number = ProjectId(project.project_id)
        if _is_running(project):
            try:
                relayer.offers[number] = await self._fetch_offer(relayer, info, number)
            except Invalid:
                relayer.offers.pop(number, None)
        else:
            relayer.offers.pop(number, None)
        if number in relayer.projects:
            if project.is_class:
                await self._copy(relayer, REVOKED_PATH.format(number), partial(parse_revocations, digests, project))
            await self._copy(relayer, BOARD_PATH.format(number), partial(parse_board, number))
            await self._copy(relayer, HISTORY_PATH.format(number), partial(parse_history, digests, number))
            if project.competition and project.competition.claims_until:
                await self._copy(relayer, RANKING_PATH.format(number), partial(parse_ranking, digests, number))
            if project.competition and project.competition.winner:
                parse = partial(parse_write_up, digests, number, project.competition.winner.contributor)
                await self._copy(relayer, WRITE_UP_PATH.format(number), parse)

    async def _fetch_offer(self, relayer: _Relayer, info: RelayerInfo, project_id: ProjectId) -> Offer:
        """Return what a relayer can really do. One that is too old for the evaluator still offers to lend the bond."""
        async with self._database.read() as connection:
            needed = await read_evaluator_format(connection, project_id)
        offer = replace(await relayer.client.fetch_offer(project_id), detail="")
        return replace(offer, lends=False) if needed and info.find_format_objection([needed]) else offer

    async def _copy(self, relayer: _Relayer, path: str, parse: Callable[[bytes], Copies]) -> None:
        """Store a response if it has changed. If the relayer has none, or a malformed one, the last copy stays."""
        with suppress(Invalid):
            content = await relayer.client.request("GET", path, max_bytes=MAX_RESPONSE_BYTES)
            digest = hashlib.sha256(content).digest()
            if relayer.hashes.get(path) != digest:
                await self._store(relayer, await asyncio.to_thread(parse, content))
                relayer.hashes[path] = digest

    async def _store(self, relayer: _Relayer, copies: Copies) -> None:
        async with self._database.write() as connection:
            for path, copy in copies.items():
                key, document = {"path": path, "relayer": relayer.public_url}, msgspec.msgpack.encode(copy)
                await connection.execute(delete(relayed).filter_by(**key))
                await connection.execute(insert(relayed).values(**key, position=relayer.position, document=document))
        relayer.texts |= {path: copy for path, copy in copies.items() if isinstance(copy, dict)}
        self._announce()


def choose_due(competitions: Sequence[Project], known: frozenset[int], polled: Mapping[int, int]) -> list[Project]:
    """Return the competitions of the next round: those polled longest ago, with most slots for running ones."""
    served = [one for one in competitions if one.competition and get_ruleset(one.competition).allows_relayers]
    waiting = sorted(served, key=lambda one: polled.get(one.project_id, 0))
    finished = [one for one in waiting if not _is_running(one) and one.project_id in known]
    return [*[one for one in waiting if _is_running(one)][:RUNNING_PER_ROUND], *finished[:FINISHED_PER_ROUND]]


def parse_names(digests: Digests, content: bytes) -> Copies:
    """Parse the display names, and keep those that their accounts have signed. Raises Invalid."""
    names = decode(Names, content).names[:MAX_NAMES]
    return {NAMES_PATH: {format_address(one.account): one.name for one in names if _is_genuine_name(digests, one)}}


def parse_teams(digests: Digests, content: bytes) -> Copies:
    """Parse the teams' members, and keep the lists that their accounts have signed. Raises Invalid."""
    teams = (one for one in decode(Teams, content).teams[:MAX_NAMES] if len(one.members) <= MAX_MEMBERS_BYTES)
    return {TEAMS_PATH: {format_address(one.account): one.members for one in teams if _is_genuine_team(digests, one)}}


def parse_history(digests: Digests, project_id: ProjectId, content: bytes) -> Copies:
    """Parse a competition's entries, and keep the notes that their accounts have signed. Raises Invalid."""
    rows = decode(History, content).rows[:MAX_HISTORY_ROWS]
    small = (row for row in rows if row.note is None or row.note.is_within_limits)  # others would bloat the cache
    return {HISTORY_PATH.format(project_id): History(tuple(_clean_row(digests, project_id, row) for row in small))}


def parse_revocations(digests: Digests, project: Project, content: bytes) -> Copies:
    """Parse a class's revoked join codes. Raises Invalid unless its host has signed them all."""
    number, listed = ProjectId(project.project_id), decode(Revocations, content).revocations[:MAX_REVOCATIONS]
    for one in listed:
        digest = revocation_digest(digests.deployment, number, one.code)
        require_signer(parse_address(project.owner), digest, one.signature)
    return {REVOKED_PATH.format(number): [one.code for one in listed]}


def parse_board(project_id: ProjectId, content: bytes) -> Copies:
    """Parse a public leaderboard, and rank it again with one row for each account. Raises Invalid."""
    board = decode(Board, content)
    rows = {
        row.account: replace(row, name="", uploads=_limit(row.uploads), uploaded_at=_limit(row.uploaded_at))
        for row in reversed(board.rows[:MAX_ROWS])
        if max(abs(row.score), abs(row.rescaling_gain)) <= MAX_SCORE_MICRO
    }
    baseline = board.baseline if board.baseline and is_plausible(board.baseline) else None
    ranked = replace(board, baseline=baseline, split_rows=_limit(board.split_rows), rows=rank_board(rows.values()))
    return {BOARD_PATH.format(project_id): ranked}


def parse_ranking(digests: Digests, project_id: ProjectId, content: bytes) -> Copies:
    """Parse a final ranking, and keep its scores and its signed links to code. Raises Invalid.

    Places, names and the winner have better sources.
    """
    rows = decode(Ranking, content).rows[:MAX_ROWS]
    scores = tuple(
        RankingRow(0, row.account, "", row.score, row.evidence, False, None, None, gain=_bound_gain(row.gain))
        for row in rows
        if row.score is not None and abs(row.score) <= MAX_SCORE_MICRO
    )
    links = {
        format_address(row.account): code.url
        for row in rows[:MAX_LINKS]
        if (code := verify_code(digests, project_id, row))
    }
    return {RANKING_PATH.format(project_id): Ranking(Micro(0), False, scores), CODE_PATH.format(project_id): links}


def _is_running(project: Project) -> bool:
    return project.competition is not None and not Phase[project.competition.phase].is_over


def _bound_gain(gain: Micro | None) -> Micro | None:
    return gain if gain is not None and abs(gain) <= 2 * MAX_SCORE_MICRO else None


def _limit(count: int) -> int:
    return min(max(count, 0), MAX_COUNT)
