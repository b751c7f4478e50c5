"""Takes each bonded claim to its end: uploads and reveals the model, keeps it available, and gets the bond back.

None of this needs the author, and the relayer's terms no longer matter here: a claim is served even if its token has
been removed from the settings.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from services.relayer.bonds import Bonds
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import Model
from services.relayer.policy import Purpose
from services.relayer.tables.models import Models
from services.relayer.withdrawals import Withdrawals
from zarathustra.chain.holdout import require_holdout
from zarathustra.chain.stored import StoredSubmission
from zarathustra.core import gas_costs
from zarathustra.core.competition import Phase
from zarathustra.core.competition.duties import Step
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

    def __init__(
        self, context: Context, models: Models, bonds: Bonds, withdrawals: Withdrawals, upload: Upload
    ) -> None:
        self._context = context
        self._chain = context.chain
        self._wallet = context.wallet
        self._models = models
        self._bonds = bonds
        self._withdrawals = withdrawals
        self._upload = upload
        self._next_upload: dict[ProjectId, tuple[bytes, int]] = {}  # a commitment, and the block
        self._overdue = set[ProjectId]()
        metrics = context.runtime.metrics
        overdue = metrics.gauge("overdue_reveals", "Claims that are unrevealed in the second half of their turn")
        overdue.set_function(lambda: len(self._overdue))

    async def step(self) -> None:
        await self._context.attend(self._context.tables.competitions.list_open(), self._serve_claims)

    async def _serve_claims(self, snapshot: Snapshot) -> None:
        if snapshot.phase is not Phase.TURN:
            self._overdue.discard(snapshot.project_id)
        with suppress(Retry):  # a full disk must not stop a reveal
            self._bonds.reconcile(snapshot)
        submission = await self._fetch_in_verification(snapshot)
        has_verdict = submission is not None and submission.outcome is not Outcome.NONE
        for duty in self._context.list_due(snapshot, has_verdict=has_verdict):
            match duty.step:
                case Step.REVEAL:
                    await self._reveal(snapshot)
                case Step.SUPPORT:
                    await self._support(snapshot, is_first_task=_is_in_first_task(submission))
                case Step.SETTLE:
                    await self._settle(snapshot)
                case Step.REFUND:
                    await self._context.send_if_due(snapshot, "refund", duty.number)

    async def _fetch_in_verification(self, snapshot: Snapshot) -> StoredSubmission | None:
        if snapshot.phase is not Phase.VERIFICATION:
            return None
        return await self._chain.market.fetch_stored_submission(snapshot.project_id, snapshot.competition.index)

    async def _settle(self, snapshot: Snapshot) -> None:
        """Settle a verdict, or schedule that for the end of its dispute period, which has no event."""
        withheld = await self._chain.market.fetch_withheld(snapshot.project_id, snapshot.competition.index)
        if snapshot.block < withheld.until:
            self._context.rounds.current.end_by(withheld.until)
        else:
            await self._context.send_if_due(snapshot, "settle")

    def _require_model(self, snapshot: Snapshot) -> Model:
        """Return the model of the claim whose turn it is. Raises Retry until its author replaces a lost one."""
        claim = snapshot.claims[snapshot.competition.best]
        model = self._models.find(snapshot.project_id, claim.author, claim.commitment)
        if model is None or not (model.file and model.cid):
            raise Retry(Reason.UNAVAILABLE, "the entry of a bonded claim is missing")
        return model

    async def _reveal(self, snapshot: Snapshot) -> None:
        """Upload and reveal a model. Late in the turn, it is revealed even if the upload fails.

        A missed turn loses the bond for certain, whereas an upload can still succeed after the reveal.
        """
        project_id, seconds_left = snapshot.project_id, snapshot.competition.turn_until - snapshot.now
        if is_late := seconds_left <= (await self._chain.holdout.fetch_periods(project_id)).turn_time / 2:
            self._overdue.add(project_id)
        model = self._require_model(snapshot)
        holdout, opening = require_holdout(self._chain.deployment, project_id), (project_id, model.cid, model.salt)
        try:
            await self._wallet.simulate(holdout, "enterAndReveal", *opening)
        except Invalid:
            await self._context.send_if_due(snapshot, "prolong")  # the network is paused, or has too few operators
            raise
        try:
            await self._withdrawals.set_payee(snapshot, model.account)  # the verdict can follow within minutes
        except Invalid:
            pass  # another attempt would fail too, so the reveal does not wait for one
        except ZarathustraError:
            if not is_late:
                raise
        try:
            await self._upload_if_due(snapshot, model, max(MIN_UPLOAD_SECONDS, seconds_left / 4))
        except ZarathustraError:
            if not is_late:
                raise
        await self._wallet.send(project_id, Purpose.DUTY, holdout, "enterAndReveal", *opening)

    async def _support(self, snapshot: Snapshot, *, is_first_task: bool) -> None:
        """Keep a revealed claim from failing. Its author may have revealed it first, without uploading the model."""
        self._context.rounds.current.end_by(snapshot.block + min(RESTORE_BLOCKS, snapshot.params.attempt_blocks // 2))
        try:
            await self._upload_if_due(snapshot, self._require_model(snapshot), MAX_UPLOAD_SECONDS)
        finally:
            place = snapshot.project_id, snapshot.competition.index
            if not is_first_task and await self._chain.market.fetch_is_extension_due(*place):
                await self._extend(snapshot)

    async def _extend(self, snapshot: Snapshot) -> None:
        """Prepay one more task, for at most the bond's value in all. The fee is recorded first, once for each task.

        The relayer never adds a further bond: after twelve tasks without a verdict, it would probably lose that too.
        """
        project_id, index, params = snapshot.project_id, snapshot.competition.index, snapshot.params
        if await self._chain.holdout.fetch_needs_bond(project_id):
            return
        await self._bonds.require_affordable(snapshot, gas_costs.EXTENSION, params.fee)
        submission = await self._chain.market.fetch_stored_submission(project_id, index)
        is_about_to_open = submission.status is SubmissionStatus.REVEALED
        task = submission.opening + 1 if is_about_to_open else submission.opening
        if (loan := self._bonds.get_loan(snapshot)).extended_in != f"{index}/{task}":
            if loan.fees + params.fee > params.bond + loan.lost:
                return
            with suppress(Retry):  # a full disk must not cost a bond
                self._bonds.save(replace(loan, fees=loan.fees + params.fee, extended_in=f"{index}/{task}"))
        market = self._chain.deployment.get_market(project_id)
        value = await self._wallet.prepare_payment(project_id, Purpose.DUTY, params.token, market.address, params.fee)
        await self._wallet.send(project_id, Purpose.DUTY, market, "extend", project_id, index, 1, value=value)

    async def _upload_if_due(self, snapshot: Snapshot, model: Model, seconds: float) -> None:
        """Upload a model, and repeat that now and then, because a gateway may accept a file and then drop it."""
        commitment, block = self._next_upload.get(model.project, (b"", 0))
        if commitment == model.commitment and snapshot.block < block:
            return
        content, salt = await self._models.read(model)
        try:
            async with asyncio.timeout(min(seconds, MAX_UPLOAD_SECONDS)):
                await self._upload(model.project, content, salt, commitment == model.commitment)
        except TimeoutError as error:
            raise Retry(Reason.DROP_BOX_FAILED, "the upload to the operators took too long") from error
        self._next_upload[model.project] = (
            model.commitment,
            snapshot.block + min(RESTORE_BLOCKS, snapshot.params.attempt_blocks),
        )


def _is_in_first_task(submission: StoredSubmission | None) -> bool:
    """Return whether a submission's first task is running. The second is free too, so no extension can be due."""
    return submission is not None and submission.status is SubmissionStatus.EVALUATING and submission.opening == 1
