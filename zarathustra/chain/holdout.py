"""Typed views and transactions of the `Holdout` contract, which runs competitions on a hidden test set."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final, Literal

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view, fetch_views
from zarathustra.chain.contracts import SendingContract, find_fact
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.competition import (
    FREE_CLAIM_TASKS,
    NO_ADMISSION,
    NO_COMPETITION,
    Admission,
    Choice,
    Claim,
    Competition,
    Details,
    Payee,
    Periods,
    Phase,
    Registration,
    Rules,
    TaskKind,
)
from zarathustra.core.errors import Invalid, Missing, Retry
from zarathustra.core.events import ClaimEntered, ClaimMade
from zarathustra.core.project import ProjectParams
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Cid, Micro, ProjectId, SubmissionIndex, Wei
from zarathustra.legacy.competitions.views import emulate_view, lacks_view

CLAIMS_PER_CALL: Final = 500  # stays far below the gas that nodes allow a view
PAYERS_PER_BATCH: Final = 50  # nodes limit the size of a batch
PAGE_ATTEMPTS: Final = 3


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
        if self._lacks_view(project_id, "detailsOf"):
            competition = view.parse_struct(await fetch_view(self._rpc, view), Competition)
            return competition if competition.phase is Phase.NONE else replace(competition, details=Details(version=1))
        details, head = self._build_view(project_id, "detailsOf", project_id), await fetch_head(self._rpc)
        slots = self._build_view(project_id, "slotsOf", project_id)
        views = [view, details] if self._lacks_view(project_id, "slotsOf") else [view, details, slots]
        state, more, *rest = await fetch_views(self._rpc, head.block_hash, views)
        return replace(
            view.parse_struct(state, Competition),
            details=details.parse_struct(more, Details),
            slots=slots.parse(rest[0])[0] if rest else 0,
        )

    async def fetch_phase(self, project_id: ProjectId) -> Phase:
        """Return the phase of a project's competition, or NONE. This takes one call, and the competition takes four."""
        if self._deployment.find_holdout(project_id) is None:
            return Phase.NONE
        view = self._build_view(project_id, "competitionOf", project_id)
        return view.parse_struct(await fetch_view(self._rpc, view), Competition).phase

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
        if self._lacks_view(project_id, "payerOf"):
            return view.parse_structs(await fetch_view(self._rpc, view), Claim)
        for _ in range(PAGE_ATTEMPTS):
            with suppress(Missing):  # while anvil mines, two calls at one block hash can see different states
                return await self._fetch_with_payers(project_id, first, view)
        raise Retry(Reason.STALE_HEAD, "the node lacks a claim that it has listed")

    async def _fetch_with_payers(self, project_id: ProjectId, first: int, view: ViewCall) -> tuple[Claim, ...]:
        block = (await fetch_head(self._rpc)).block_hash  # a reorg must not pair a claim with another claim's payer
        claims = view.parse_structs((await fetch_views(self._rpc, block, [view]))[0], Claim)
        payers = [self._build_view(project_id, "payerOf", project_id, first + step) for step in range(len(claims))]
        answers = []
        for start in range(0, len(payers), PAYERS_PER_BATCH):
            answers += await fetch_views(self._rpc, block, payers[start : start + PAYERS_PER_BATCH])
        rows = zip(claims, payers, answers, strict=True)
        return tuple(replace(claim, payer=payer.parse(answer)[0]) for claim, payer, answer in rows)

    async def fetch_entry(self, project_id: ProjectId, author: Address, commitment: bytes) -> Registration:
        """Return when a model was registered for a competition. To find one's own claim, use `fetch_claim_number`."""
        return Registration(*await self._fetch(project_id, "entryOf", author, commitment))

    async def fetch_claim_number(
        self, project_id: ProjectId, author: Address, commitment: bytes, payer: Address
    ) -> int:
        """Return the number of the claim that `payer` holds on an entry, or 0 if it holds none."""
        return int((await self._fetch(project_id, "claimOf", author, commitment, payer))[0])

    async def fetch_payee(self, project_id: ProjectId, author: Address) -> Payee:
        """Return the account that gets an author's prize. By default it is the author, with sequence number 0."""
        return Payee(*await self._fetch(project_id, "payeeOf", author))

    async def fetch_choice(self, project_id: ProjectId, author: Address) -> Choice:
        """Return the entries that count for an invited author. The sequence number is 0 until it has joined."""
        return Choice(*await self._fetch(project_id, "choiceOf", author))

    async def fetch_code_account(self, project_id: ProjectId, code: Address) -> Address | None:
        """Return the account that used the join code with this address, or None if the code is unused."""
        (account,) = await self._fetch(project_id, "accountOf", code)
        return None if account == ZERO_ADDRESS else Address(account)

    async def fetch_needs_bond(self, project_id: ProjectId) -> bool:
        """Return whether the claim that is being verified needs `add_bond` before another task can be bought for it."""
        return bool((await self._fetch(project_id, "needsBond"))[0])

    async def fetch_periods(self, project_id: ProjectId) -> Periods:
        """Return the competition time limits of the market that holds a project."""
        view = self._build_view(project_id, "periods")
        return Periods(*view.parse(await fetch_view(self._rpc, view)))

    async def fetch_rules(self, project_id: ProjectId) -> Rules | None:
        """Return the terms that a project's market sets for all competitions, or None before contracts 0.4.0."""
        if self._lacks_view(project_id, "rules"):
            return None
        view = self._build_view(project_id, "rules")
        return view.parse_struct(await fetch_view(self._rpc, view), Rules)

    async def fetch_payer(self, project_id: ProjectId, number: int) -> Address:
        """Return the account that paid a claim's bond and gets its refund. It is usually the claim's author."""
        return Address((await self._fetch(project_id, "payerOf", number))[0])

    async def fetch_is_competition(self, project_id: ProjectId) -> bool:
        """Return whether a project's gate is its market's Holdout contract."""
        holdout = self._deployment.find_holdout(project_id)
        if holdout is None:
            return False
        view = ViewCall(self._deployment.get_market(project_id), "gateOf", (project_id,))
        return bool(view.parse(await fetch_view(self._rpc, view))[0] == holdout.address)

    async def fetch_entry_count(self, project_id: ProjectId) -> int:
        """Return how many models are registered for a competition. Needs contracts 0.13.0."""
        view = self._build_view(project_id, "entryCountOf", project_id)
        return int(view.parse(await fetch_view(self._rpc, view))[0])

    async def fetch_task_kind(self, project_id: ProjectId, index: SubmissionIndex) -> TaskKind:
        """Return whether a submission is the check of a test set, a claim that follows such a check, or neither."""
        return TaskKind((await self._fetch(project_id, "taskKindOf", index))[0])

    async def fetch_tasks_left(self, project_id: ProjectId, index: SubmissionIndex) -> int:
        """Return how many free and prepaid evaluation tasks a check or a later claim has, counting the running one."""
        market, head = self._deployment.get_market(project_id), await fetch_head(self._rpc)
        views = [ViewCall(market, function, (project_id, index)) for function in ("missedTasks", "prepaidTasks")]
        answers = await fetch_views(self._rpc, head.block_hash, views)
        missed, prepaid = (int(view.parse(answer)[0]) for view, answer in zip(views, answers, strict=True))
        return max(1, FREE_CLAIM_TASKS - missed) + prepaid  # a prepaid task is deducted when it starts

    def _lacks_view(self, project_id: ProjectId, function: str) -> bool:
        return lacks_view(self._deployment.get_release(project_id), function)

    async def _fetch(self, project_id: ProjectId, function: str, *arguments: object) -> tuple[Any, ...]:
        """Call a view whose first argument is the project, and return its decoded results."""
        if self._lacks_view(project_id, function):
            return await emulate_view(self, project_id, function, arguments)
        view = self._build_view(project_id, function, project_id, *arguments)
        return view.parse(await fetch_view(self._rpc, view))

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

        Only the project's owner may call. The competition runs as in 0.3.0: its test set is not checked, and nothing is
        guaranteed.
        """
        return (await self._bind_holdout(project_id).send("open", project_id, seal, deadline)).receipt

    async def open_with_guarantee(
        self,
        project_id: ProjectId,
        seal: bytes,
        deadline: int,
        guaranteed: Wei,
        params: ProjectParams,
        *,
        slots: int = 0,
    ) -> Receipt:
        """Start a competition whose winner gets at least `guaranteed`, and whose test set operators check.

        Only the project's owner may call. `params` are those with which the project was created. With
        `slots`, only accounts with a join code can enter, each with that many entries.
        """
        arguments = project_id, seal, deadline, guaranteed, params  # the struct `Terms` takes its fields from `params`
        if slots:
            return (await self._bind_holdout(project_id).send("openByInvitation", *arguments, slots)).receipt
        return (await self._bind_holdout(project_id).send("openWithGuarantee", *arguments)).receipt

    async def extend_deadline(self, project_id: ProjectId, deadline: int) -> Receipt:
        """Move the deadline of a competition without a prize later. Only the project's owner may call."""
        return (await self._bind_holdout(project_id).send("extendDeadline", project_id, deadline)).receipt

    async def release(self, project_id: ProjectId, data: bytes) -> Receipt:
        """Publish a competition's hidden test set on chain. `data` is the hash part of the file's CID.

        This starts the operators' check of the file or, in a competition without one, the period for claims.
        """
        return (await self._bind_holdout(project_id).send("release", project_id, data)).receipt

    async def validate_release(self, project_id: ProjectId, data: bytes) -> None:
        """Simulate publishing a competition's test set. Raises Invalid(REVERTED) if the contract would reject it."""
        await self._bind_holdout(project_id).simulate("release", project_id, data)

    async def register(self, project_id: ProjectId, author: Address, commitment: bytes) -> Receipt:
        """Enter a model in a competition by recording its commitment (a salted hash) for `author`."""
        return (await self._bind_holdout(project_id).send("register", project_id, author, commitment)).receipt

    async def register_many(self, project_id: ProjectId, entries: Sequence[tuple[Address, bytes]]) -> Receipt:
        """Register pairs of an author and a commitment in one transaction, skipping those that are registered."""
        authors, commitments = [author for author, _ in entries], [commitment for _, commitment in entries]
        return (await self._bind_holdout(project_id).send("registerMany", project_id, authors, commitments)).receipt

    async def choose(
        self,
        project_id: ProjectId,
        author: Address,
        choice: Choice,
        *,
        signature: bytes = b"",
        admission: Admission | None = None,
    ) -> Receipt:
        """Register the entries that count for an invited author, in place of its earlier ones.

        `signature` is the author's signature of `core.digests.choice_digest`, unless the author is the sender. Only its
        first choice needs an `admission`.
        """
        arguments = project_id, author, choice.commitments, choice.sequence, signature, admission or NO_ADMISSION
        return (await self._bind_holdout(project_id).send("choose", *arguments)).receipt

    async def set_payee(
        self, project_id: ProjectId, author: Address, payee: Payee, *, signature: bytes = b""
    ) -> Receipt:
        """Name the account that is credited with an author's prize.

        `signature` is the author's signature of `core.digests.payee_digest`, unless the author is the sender.
        """
        arguments = project_id, author, payee.address, payee.sequence, signature
        return (await self._bind_holdout(project_id).send("setPayee", *arguments)).receipt

    async def claim(self, project_id: ProjectId, commitment: bytes, gain: Micro, *, value: Wei) -> int:
        """Claim that a registered model beats the baseline by at least `gain`, and return the claim's number.

        `value` is the bond if the project pays in ETH, else 0.
        """
        mined = await self._bind_holdout(project_id).send("claim", project_id, commitment, gain, value=value)
        return find_fact(mined, ClaimMade).number

    async def claim_for(
        self,
        project_id: ProjectId,
        author: Address,
        commitment: bytes,
        gain: Micro,
        *,
        min_gain: Micro,
        signature: bytes,
        value: Wei,
    ) -> int:
        """Claim on an author's behalf, and return the claim's number. The sender pays the bond and gets its refund.

        `signature` is the author's signature of `core.digests.claim_digest`, with the sender as the payer.
        """
        arguments = project_id, author, commitment, gain, min_gain, signature
        return find_fact(
            await self._bind_holdout(project_id).send("claimFor", *arguments, value=value), ClaimMade
        ).number

    async def move_claim(
        self,
        project_id: ProjectId,
        number: int,
        author: Address,
        commitment: bytes,
        gain: Micro,
        *,
        min_gain: int = 0,
        signature: bytes = b"",
    ) -> Receipt:
        """Move a claim that the sender paid to an entry that ranks higher, while claims are open.

        `min_gain` and `signature` are as in `claim_for`. The sender's own entry needs neither.
        """
        arguments = project_id, number, author, commitment, gain, min_gain, signature
        return (await self._bind_holdout(project_id).send("moveClaim", *arguments)).receipt

    async def add_bond(self, project_id: ProjectId, *, value: Wei) -> Receipt:
        """Add a bond to the claim that is being verified, so that six more tasks can be bought for it.

        Any refund goes to the claim's payer. `value` is the project's bond if it pays in ETH, else 0.
        """
        return (await self._bind_holdout(project_id).send("addBond", project_id, value=value)).receipt

    async def enter_and_reveal(self, project_id: ProjectId, parameters_cid: Cid, salt: bytes) -> SubmissionIndex:
        """Reveal the best claim's model, which opens its evaluation task, and return the submission's index.

        Anyone who knows the salt may call. A competition without a check of its test set needs `enter` instead.
        """
        mined = await self._bind_holdout(project_id).send("enterAndReveal", project_id, parameters_cid, salt)
        return find_fact(mined, ClaimEntered).index

    async def validate_entry(self, project_id: ProjectId, parameters_cid: Cid, salt: bytes) -> None:
        """Simulate `enter_and_reveal`. Raises Invalid(REVERTED) if the contract would reject it."""
        await self._bind_holdout(project_id).simulate("enterAndReveal", project_id, parameters_cid, salt)

    async def enter(self, project_id: ProjectId) -> SubmissionIndex:
        """Submit the sender's competition model for the operators to verify, and return the submission's index.

        The sender must be the entrant with the best claimed score, in a competition without a check of its test set.
        """
        return find_fact(await self._bind_holdout(project_id).send("enter", project_id), ClaimEntered).index

    async def refund(self, project_id: ProjectId, number: int, *, to: Address | None = None) -> Receipt:
        """Return a claim's bond to its payer, unless it was forfeited. The payer can have it sent `to` elsewhere."""
        if to is not None:
            return (await self._bind_holdout(project_id).send("refundTo", project_id, number, to)).receipt
        return (await self._bind_holdout(project_id).send("refund", project_id, number)).receipt

    async def send_if_due(self, function: Literal["skip", "settle", "prolong"], project_id: ProjectId) -> bool:
        """Send a maintenance call that keepers usually send. Return False if the contract does not accept it now."""
        holdout = self._bind_holdout(project_id)
        try:
            await holdout.simulate(function, project_id)
            await holdout.send(function, project_id)
        except Invalid as error:
            if error.reason not in (Reason.REVERTED, Reason.EARLIER_CONTRACTS):
                raise
            return False
        return True

    def _bind_holdout(self, project_id: ProjectId) -> SendingContract:
        return SendingContract(self._sender, require_holdout(self._deployment, project_id))
