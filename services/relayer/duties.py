"""Takes each bonded claim to its end: uploads and reveals the model, keeps it available, and gets the bond back.

None of this needs the author, and the relayer's terms no longer matter here: a claim is served even if its token has
been removed from the settings.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from services.relayer.bonds import Bond, Bonds, BondState
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.models import Model, Models
from services.relayer.policy import Purpose
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Claim, ClaimStatus, Phase
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId

MIN_UPLOAD_SECONDS: Final = 10.0
MAX_UPLOAD_SECONDS: Final = 1_200.0  # the largest model at 2 Mbit/s
RESTORE_BLOCKS: Final = 25  # between checks that the operators still have a revealed model

Upload = Callable[[ProjectId, bytes, bytes, bool], Awaitable[None]]
"""Gives a model and its salt to the operators, or if the flag is set, only to those that have lost it. Raises Retry."""


class Duties:
    """The steps that the payer of a bond must take. Each is safe to repeat."""

    def __init__(self, context: Context, models: Models, bonds: Bonds, upload: Upload) -> None:
        self._context = context
        self._chain = context.chain
        self._wallet = context.wallet
        self._models = models
        self._bonds = bonds
        self._upload = upload
        self._next_upload: dict[ProjectId, tuple[bytes, int]] = {}  # a commitment, and the block
        self._overdue = set[ProjectId]()
        metrics = context.runtime.metrics
        self._lost = metrics.counter("bonds_lost", "Bonds that were forfeited")
        overdue = metrics.gauge("overdue_reveals", "Claims that are unrevealed in the second half of their turn")
        overdue.set_function(lambda: len(self._overdue))

    async def step(self) -> None:
        await self._context.attend(self._bonds.list_projects(), self._serve_claims)

    async def _serve_claims(self, snapshot: Snapshot) -> None:
        if snapshot.phase is not Phase.TURN:
            self._overdue.discard(snapshot.project_id)
        standing = None
        for bond in self._bonds.list_bonds(snapshot.project_id):
            (model,) = self._models.select(bond.project_id, "commitment = ?", bond.commitment)
            number, claim = await self._reconcile(snapshot, bond, model)
            if claim is None or not claim.bond:
                continue
            if snapshot.phase.is_over:
                await self._send_if_due(snapshot, "refund", number)
            elif number == snapshot.competition.best:
                standing = bond, model
        if standing and snapshot.phase is Phase.TURN:
            await self._reveal(snapshot, standing[1])
        elif standing and snapshot.phase is Phase.VERIFICATION:
            await self._support(snapshot, *standing)

    async def _reconcile(self, snapshot: Snapshot, bond: Bond, model: Model) -> tuple[int, Claim | None]:
        """Bring a bond's state in line with the chain, and return its claim if the relayer has paid for it."""
        holdout, project_id = self._chain.holdout, snapshot.project_id
        number = (await holdout.fetch_entry(project_id, model.account, model.commitment)).number
        claim = None
        if number and await holdout.fetch_payer(project_id, number) == self._wallet.address:
            claim = await holdout.fetch_claim(project_id, number)
        state = derive_state(bond.state, claim, is_taken=number != 0, are_claims_open=snapshot.phase is Phase.CLAIMS)
        if state is BondState.LOST and bond.state is not state:
            self._lost.inc()
            self._context.runtime.log.error("A bond was lost", project_id=project_id, claim=number)
        with suppress(Retry):  # a full disk must not stop a reveal
            self._bonds.set_state(bond, state)
        return number, claim

    async def _reveal(self, snapshot: Snapshot, model: Model) -> None:
        """Upload and reveal a model. Late in the turn, it is revealed even if the upload fails.

        A missed turn loses the bond for certain, whereas an upload can still succeed after the reveal.
        """
        project_id, seconds_left = snapshot.project_id, snapshot.competition.turn_until - snapshot.now
        if is_late := seconds_left <= (await self._chain.holdout.fetch_periods(project_id)).turn_time / 2:
            self._overdue.add(project_id)
        holdout, opening = require_holdout(self._chain.deployment, project_id), (project_id, model.cid, model.salt)
        try:
            await self._wallet.simulate(holdout, "enterAndReveal", *opening)
        except Invalid:
            await self._send_if_due(snapshot, "prolong")  # the network is paused, or has too few operators
            raise
        with suppress(*([ZarathustraError] if is_late else [])):
            await self._upload_if_due(snapshot, model, max(MIN_UPLOAD_SECONDS, seconds_left / 4))
        await self._wallet.send(project_id, Purpose.DUTY, holdout, "enterAndReveal", *opening)

    async def _support(self, snapshot: Snapshot, bond: Bond, model: Model) -> None:
        """Keep a revealed claim from failing. Its author may have revealed it first, without uploading the model."""
        place = snapshot.project_id, snapshot.competition.index
        if (await self._chain.market.fetch_stored_submission(*place)).outcome is not Outcome.NONE:
            await self._send_if_due(snapshot, "settle")
            return
        try:
            await self._upload_if_due(snapshot, model, MAX_UPLOAD_SECONDS)
        finally:
            if await self._chain.market.fetch_is_extension_due(*place):
                await self._extend(snapshot, bond)

    async def _extend(self, snapshot: Snapshot, bond: Bond) -> None:
        """Prepay one more task, for at most the bond's value in all. The fee is recorded first, once for each task."""
        project_id, index, params = snapshot.project_id, snapshot.competition.index, snapshot.params
        submission = await self._chain.market.fetch_stored_submission(project_id, index)
        task = submission.opening + (submission.status is SubmissionStatus.REVEALED)  # that one is about to open
        if task != bond.extended_in:
            if bond.fees + params.fee > bond.amount:
                return
            with suppress(Retry):  # a full disk must not cost a bond
                self._bonds.add_fee(bond, params.fee, task)
        market = self._chain.deployment.get_market(project_id)
        value = await self._wallet.prepare_payment(project_id, Purpose.DUTY, params.token, market.address, params.fee)
        await self._wallet.send(project_id, Purpose.DUTY, market, "extend", project_id, index, 1, value=value)

    async def _upload_if_due(self, snapshot: Snapshot, model: Model, seconds: float) -> None:
        """Upload a model, and repeat that now and then, because a gateway may accept a file and then drop it."""
        commitment, block = self._next_upload.get(model.project, (b"", 0))
        if commitment == model.commitment and snapshot.block < block:
            return
        content = self._context.database.read_file(model.project, model.file_name)
        try:
            async with asyncio.timeout(min(seconds, MAX_UPLOAD_SECONDS)):
                await self._upload(model.project, content, model.salt, commitment == model.commitment)
        except TimeoutError as error:
            raise Retry(Reason.DROP_BOX_FAILED, "the upload to the operators took too long") from error
        self._next_upload[model.project] = (
            model.commitment,
            snapshot.block + min(RESTORE_BLOCKS, snapshot.params.attempt_blocks),
        )

    async def _send_if_due(self, snapshot: Snapshot, function: str, *arguments: object) -> None:
        """Send a call that keepers send too, unless the contract does not accept it now."""
        project_id = snapshot.project_id
        holdout = require_holdout(self._chain.deployment, project_id)
        with suppress(Invalid):
            await self._wallet.send(project_id, Purpose.DUTY, holdout, function, project_id, *arguments)


def derive_state(known: BondState, claim: Claim | None, *, is_taken: bool, are_claims_open: bool) -> BondState:
    """Return a bond's state. `claim` is on chain and paid by us; `is_taken` means that anybody has made the claim."""
    if claim is not None:
        if claim.bond:
            return BondState.PAID
        return BondState.LOST if claim.status is ClaimStatus.FAILED else BondState.RETURNED
    if not are_claims_open or (is_taken and known is not BondState.SENDING):
        return BondState.UNUSED
    return BondState.SENDING if known is BondState.PAID else known  # a reorg has removed the claim
