"""Chain lookups for the upload service: a competition's test set, and the models whose upload is due."""

import asyncio
from collections.abc import Mapping

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.digests import commitment
from zarathustra.core.errors import Invalid, Missing
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.keccak import keccak
from zarathustra.core.project import Project, ProjectStatus
from zarathustra.core.project_history import KEPT_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, Address, Cid, ProjectId, SubmissionIndex
from zarathustra.formats.evaluators.holdout import find_test_set_cid, find_test_set_limit
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.store.cid import canonical_cid, parse_cid
from zarathustra.store.pin_names import PinEnd, format_pin_name
from zarathustra.store.port import ArtefactReader


class Competitions:
    """Reads competitions at the chain head for the upload service. All methods raise Retry if no node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment, artefacts: ArtefactReader) -> None:
        self._rpc = rpc
        self._holdout = HoldoutReader(rpc, deployment)
        self._market = MarketReader(rpc, deployment)
        self._deployment = deployment
        self._artefacts = artefacts

    async def fetch_is_competition(self, project_id: ProjectId) -> bool:
        return await self._holdout.fetch_phase(project_id) is not Phase.NONE

    async def fetch_releasable(self, project_id: ProjectId, project: Project) -> Competition:
        """Return a competition whose test set is released, or could be released now.

        The file is accepted before the release, so that its owner can be sure that operators will find it. Raises
        Invalid(NOT_FOUND) if the project has no competition, and Invalid(WRONG_PHASE) if the set must stay hidden.
        """
        competition = await self._holdout.fetch_competition(project_id)
        if competition.phase is Phase.NONE:
            raise Invalid(Reason.NOT_FOUND, "the project has no hidden test set", project_id=project_id)
        if competition.has_data:
            return competition
        if competition.phase is not Phase.AWAITING_TEST_SET or competition.seal == ZERO32:
            raise Invalid(Reason.WRONG_PHASE, f"the test set is not released: the phase is {competition.phase.name}")
        if (await fetch_head(self._rpc)).timestamp_s < competition.release_from:
            raise Invalid(Reason.WRONG_PHASE, f"the test set is hidden until {format_date(competition.release_from)}")
        if project.status is not ProjectStatus.OPEN:  # its fee is the price of the pin
            raise Invalid(Reason.WRONG_PHASE, "the project's baseline is not evaluated yet")
        return competition

    async def fetch_test_set_limit(self, project: Project) -> int:
        """Return the size in bytes that a competition's test set must not exceed."""
        return find_test_set_limit(await self._fetch_evaluator(project))

    async def validate_test_set(self, project: Project, competition: Competition, cid: Cid) -> None:
        """Raise Invalid(WRONG_TEST_SET) unless a file's CID is the one that the owner released or sealed."""
        digest = competition.data if competition.has_data else parse_cid(cid).digest
        if not competition.has_data and keccak(digest) != competition.seal:
            raise Invalid(Reason.WRONG_TEST_SET, "the file is not the test set that was sealed")
        if cid != (expected := find_test_set_cid(await self._fetch_evaluator(project), digest)):
            raise Invalid(Reason.WRONG_TEST_SET, f"the file is not the released test set, {expected}")

    async def fetch_pin_expiry(self, project: Project) -> PinEnd:
        """Return when the IPFS pins of a competition's test set and models expire."""
        kept_blocks = await self._market.scale_blocks(KEPT_BLOCKS)
        return format_pin_name(self._deployment.chain_id, project.open_until + kept_blocks)

    async def find_sealed_market(self, project_id: ProjectId) -> Address | None:
        """Return the market that the header of a sealed model must name, or None if the project takes none."""
        is_sealed = await self._market.fetch_is_sealed(project_id)
        return self._deployment.get_market(project_id).address if is_sealed else None

    async def find_due_model(self, project_id: ProjectId, query: Mapping[str, str]) -> Cid | None:
        """Return the CID of a model whose upload is due, if the request comes from its author.

        The query parameters `cid` and `salt` prove authorship: they must open the commitment of the best claim, or of
        a submission in a continuous project's queue that can be revealed. Returns None for any other request.
        """
        try:
            cid, salt = Cid(query["cid"]), bytes.fromhex(query["salt"].removeprefix("0x"))
            model = canonical_cid(cid)
        except KeyError, ValueError, Invalid:
            return None
        if len(salt) != 32:
            return None
        place = self._deployment.chain_id, self._deployment.get_market(project_id).address, project_id
        for author, committed in await self._list_due_commitments(project_id):
            # The reveal replaces a submission's commitment with the hash of its CID.
            if committed in (commitment(*place, author, cid, salt), keccak(model.encode())):
                return model
        return None

    async def _fetch_evaluator(self, project: Project) -> bytes:
        return await self._artefacts.fetch(project.params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)

    async def _list_due_commitments(self, project_id: ProjectId) -> list[tuple[Address, bytes]]:
        """Return the commitments whose models can be revealed now, each with its author."""
        if not await self.fetch_is_competition(project_id):
            return await self._list_due_in_queue(project_id)
        competition = await self._holdout.fetch_competition(project_id)
        if competition.phase not in (Phase.TURN, Phase.VERIFICATION):
            return []
        claim = await self._holdout.fetch_claim(project_id, competition.best)
        return [(claim.author, claim.commitment)]

    async def _list_due_in_queue(self, project_id: ProjectId) -> list[tuple[Address, bytes]]:
        project = await self._market.fetch_stored_project(project_id)
        due = [SubmissionIndex(index) for index in range(project.head, project.submission_count)]
        if len(due) > 1 and not await self._market.fetch_is_sealed(project_id):
            due = due[:1]  # only a sealed model is offered before its turn
        try:
            pending = await asyncio.gather(*(self._market.fetch_stored_submission(project_id, index) for index in due))
        except Missing as error:  # another of the provider's nodes responded; clients retry after this reason
            raise Invalid(Reason.WRONG_PHASE, "the gateway's RPC node does not have the commit yet") from error
        return [(submission.contributor, submission.content) for submission in pending]
