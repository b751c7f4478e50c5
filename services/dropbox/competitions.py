"""Competition lookups for the upload service: the released test set, and the model that is to be verified next."""

from collections.abc import Mapping

from services.dropbox.pinning import KEPT_BLOCKS
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.competition import Phase
from zarathustra.core.digests import commitment
from zarathustra.core.errors import Invalid
from zarathustra.core.project import Project
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.formats.evaluators.holdout import find_test_set_cid
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.store.cid import canonical_cid
from zarathustra.store.pin_names import PinEnd, format_pin_name
from zarathustra.store.port import ArtefactReader


class Competitions:
    """Reads competitions at the chain head for the upload service. All methods raise Retry if no node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment, artefacts: ArtefactReader) -> None:
        self._holdout = HoldoutReader(rpc, deployment)
        self._deployment = deployment
        self._artefacts = artefacts

    async def fetch_test_set_cid(self, project_id: ProjectId, project: Project) -> Cid:
        """Return the CID of a competition's test set, once the owner has published it on chain.

        Raises Invalid(NOT_FOUND) if the project has no competition, and Invalid(WRONG_PHASE) if the set is still
        hidden.
        """
        competition = await self._holdout.fetch_competition(project_id)
        if competition.phase is Phase.NONE:
            raise Invalid(Reason.NOT_FOUND, "the project has no hidden test set", project_id=project_id)
        if not competition.is_released:
            raise Invalid(Reason.WRONG_PHASE, f"the test set is not released: the phase is {competition.phase.name}")
        evaluator = await self._artefacts.fetch(project.params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
        return find_test_set_cid(evaluator, competition.data)

    def fetch_pin_expiry(self, project: Project) -> PinEnd:
        """Return when the IPFS pin of a competition's test set expires. The project's model pins expire then too."""
        return format_pin_name(self._deployment.chain_id, project.open_until + KEPT_BLOCKS)

    async def find_model_in_turn(self, project_id: ProjectId, query: Mapping[str, str]) -> Cid | None:
        """Return the CID of the competition model that operators verify next, if the request comes from its author.

        The query parameters `cid` and `salt` prove authorship: they must match the hash that the leading entrant
        registered, and only that entrant knows both before the model is revealed. Returns None for any other request.
        """
        try:
            cid, salt = Cid(query["cid"]), bytes.fromhex(query["salt"].removeprefix("0x"))
            model = canonical_cid(cid)
        except (KeyError, ValueError, Invalid):
            return None
        competition = await self._holdout.fetch_competition(project_id)
        if len(salt) != 32 or competition.phase not in (Phase.TURN, Phase.VERIFICATION):
            return None
        claim = await self._holdout.fetch_claim(project_id, competition.best)
        place = self._deployment.chain_id, self._deployment.get_market(project_id).address, project_id
        return model if commitment(*place, claim.author, cid, salt) == claim.commitment else None
