"""Typed views and transactions of the `Holdout` contract, which runs competitions on a hidden test set."""

from typing import Final

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.contracts import SendingContract, find_fact
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.competition import NO_COMPETITION, Claim, Competition, Periods, Registration
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ClaimEntered, ClaimMade
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId, SubmissionIndex, Wei

CLAIMS_PER_CALL: Final = 500  # stays far below the gas that nodes allow a view


def require_holdout(deployment: Deployment, project_id: ProjectId) -> Contract:
    """Return the Holdout contract, which runs competitions, for a project's market.

    Raises Invalid(EARLIER_CONTRACTS) if that market has none.
    """
    contract = deployment.find_holdout(project_id)
    if contract is None:
        raise Invalid(Reason.EARLIER_CONTRACTS, "this network's contracts do not support hidden test sets")
    return contract


class HoldoutReader:
    """Reads competitions from the Holdout contract at the latest block. Raises Retry if no node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment

    async def fetch_competition(self, project_id: ProjectId) -> Competition:
        """Return a project's competition. Its phase is NONE if the project, or its market, has none."""
        if self._deployment.find_holdout(project_id) is None:
            return NO_COMPETITION
        view = self._build_view(project_id, "competitionOf", project_id)
        return view.parse_struct(await fetch_view(self._rpc, view), Competition)

    async def fetch_claim(self, project_id: ProjectId, number: int) -> Claim:
        """Return an entrant's claim to have beaten the baseline. Raises Retry if this node has not seen it yet."""
        page = await self.fetch_claim_page(project_id, number, 1)
        if not page:
            raise Retry(Reason.RPC_ERROR, "the node does not know the claim yet", number=number)
        return page[0]

    async def fetch_claims(self, project_id: ProjectId) -> list[Claim]:
        """Return all claims to have won a competition, in order. Claims are numbered from 1."""
        count = (await self.fetch_competition(project_id)).claims
        firsts = range(1, count + 1, CLAIMS_PER_CALL)
        return [claim for first in firsts for claim in await self.fetch_claim_page(project_id, first, CLAIMS_PER_CALL)]

    async def fetch_claim_page(self, project_id: ProjectId, first: int, count: int) -> tuple[Claim, ...]:
        """Return up to `count` of the entrants' claims to have won a competition, starting with number `first`."""
        view = self._build_view(project_id, "claimsOf", project_id, first, count)
        return view.parse_structs(await fetch_view(self._rpc, view), Claim)

    async def fetch_entry(self, project_id: ProjectId, author: Address, commitment: bytes) -> Registration:
        """Return when a model was registered for a competition, and the number of its author's claim to win."""
        view = self._build_view(project_id, "entryOf", project_id, author, commitment)
        return Registration(*view.parse(await fetch_view(self._rpc, view)))

    async def fetch_periods(self, project_id: ProjectId) -> Periods:
        """Return the competition time limits of the market that holds a project."""
        view = self._build_view(project_id, "periods")
        return Periods(*view.parse(await fetch_view(self._rpc, view)))

    def _build_view(self, project_id: ProjectId, function: str, *arguments: object) -> ViewCall:
        return ViewCall(require_holdout(self._deployment, project_id), function, arguments)


class HoldoutContract:
    """Sends competition transactions to the Holdout contract. Methods raise as described in `chain.contracts`.

    The contract rejects a repeat of any of these calls, so retrying never pays twice.
    """

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._sender = sender
        self._deployment = deployment

    async def open(self, project_id: ProjectId, seal: bytes, deadline: int) -> Receipt:
        """Start a competition by storing its deadline and the hidden test set's hash (`seal`) on chain.

        Only the project's owner may call.
        """
        return (await self._bind_holdout(project_id).send("open", project_id, seal, deadline)).receipt

    async def release(self, project_id: ProjectId, data: bytes) -> Receipt:
        """Publish a competition's hidden test set on chain. `data` is the hash part of the file's CID.

        This starts the period in which entrants score their models and claim a win.
        """
        return (await self._bind_holdout(project_id).send("release", project_id, data)).receipt

    async def validate_release(self, project_id: ProjectId, data: bytes) -> None:
        """Simulate publishing a competition's test set. Raises Invalid(REVERTED) if the contract would reject it."""
        await self._bind_holdout(project_id).simulate("release", project_id, data)

    async def register(self, project_id: ProjectId, author: Address, commitment: bytes) -> Receipt:
        """Enter a model in a competition by recording its commitment (a salted hash) for `author`."""
        return (await self._bind_holdout(project_id).send("register", project_id, author, commitment)).receipt

    async def claim(self, project_id: ProjectId, commitment: bytes, gain: Micro, *, value: Wei) -> int:
        """Claim that a registered model beats the baseline by at least `gain`, and return the claim's number.

        `value` is the bond if the project pays in ETH, else 0.
        """
        mined = await self._bind_holdout(project_id).send("claim", project_id, commitment, gain, value=value)
        return find_fact(mined, ClaimMade).number

    async def enter(self, project_id: ProjectId) -> SubmissionIndex:
        """Submit the sender's competition model for the operators to verify, and return the submission's index.

        The sender must be the entrant with the best claimed score.
        """
        return find_fact(await self._bind_holdout(project_id).send("enter", project_id), ClaimEntered).index

    async def refund(self, project_id: ProjectId, number: int) -> Receipt:
        """Return the bond that a competition entrant paid with claim `number`, minus any part that was forfeited."""
        return (await self._bind_holdout(project_id).send("refund", project_id, number)).receipt

    def _bind_holdout(self, project_id: ProjectId) -> SendingContract:
        return SendingContract(self._sender, require_holdout(self._deployment, project_id))
