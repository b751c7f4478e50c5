"""Keeps a revealed model first in the queue when operators give no verdict, by prepaying extra evaluation tasks.

Once a revealed submission expires, anyone can submit a copy of its model, unless that is sealed. The first two tasks
are free. There is no grace period after the last task, so the next one is paid for while the last is running. Its fee
is lost only if it also ends without a verdict.
"""

import asyncio
from typing import Final

from zarathustra.chain.events.history import ChainHistory
from zarathustra.chain.holdout import require_holdout
from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import TASKS_PER_BOND
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.events import SubmissionExtended
from zarathustra.core.project import Submission, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import limit_extensions
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.submissions.retrying import Notice, Notify, log_notice, retry

SEALED_EXPIRY: Final = (
    "if it gets no verdict either, the submission expires. Your model then stays secret, and you can submit it again. "
    "`max_extensions` (--max-extensions) pays for further tasks instead"
)


class Extender:
    """Pays for extra evaluation attempts when operators give no verdict on a submission in time.

    It pays for at most `limit`, counting those that earlier processes paid for.
    """

    def __init__(
        self,
        client: Client,
        project_id: ProjectId,
        index: SubmissionIndex,
        *,
        limit: int | None = None,
        notify: Notify = log_notice,
    ) -> None:
        """`limit` is the maximum number of paid extra evaluations. `limit_extensions` has the default."""
        self._client = client
        self._place = project_id, index
        self._limit = limit
        self._notify = notify
        self._is_exhausted = False
        self._failure: str | None = None

    async def wait_for_outcome(self) -> Submission:
        """Wait until the submission is final and return it, paying for extra evaluations as needed.

        Outages are retried.
        """
        reader = self._client.reader

        async def read_and_extend() -> Submission:
            submission = await retry(lambda: reader.market.fetch_submission(*self._place), self._notify)
            if submission.status is not SubmissionStatus.FINAL:
                await self.extend_if_due()
            return submission

        poll = OncePerBlock(reader.rpc, read_and_extend)
        while (submission := await poll()).status is not SubmissionStatus.FINAL:
            await asyncio.sleep(POLL_SECONDS)
        return submission

    async def extend_if_due(self) -> None:
        """Pay for one more evaluation of the submission, if its last free or prepaid evaluation has begun.

        This keeps the submission first in the queue in case operators time out. A failure is reported as a warning
        instead of raised, because the next call retries.
        """
        try:
            if not self._is_exhausted and await self._client.reader.market.fetch_is_extension_due(*self._place):
                await self._pay_for_extra_evaluation()
        except ZarathustraError as error:
            if error.reason.code != self._failure:
                self._notify(Notice("retrying", str(error), is_warning=True))
            self._failure = error.reason.code

    async def _pay_for_extra_evaluation(self) -> None:
        project = await self._client.reader.market.fetch_stored_project(self._place[0])
        is_sealed = await self._client.reader.market.fetch_offer(*self._place) is not None
        paid = await self._count_paid(project)
        limit = limit_extensions(self._limit, bond=project.bond, fee=project.fee, is_sealed=is_sealed)
        if await self._client.reader.holdout.fetch_needs_bond(self._place[0]) and not await self._may_add_bond(paid):
            limit = paid
        if paid >= limit:
            self._is_exhausted = True
            text = (
                f"the limit of {limit} paid tasks is reached, and the submission expires if its last task gets no "
                f"verdict; `zarathustra submission extend {self._place[0]} {self._place[1]}` (`submission.extend()` "
                "in Python) pays for more"
            )
            self._notify(Notice("last task", SEALED_EXPIRY if is_sealed and not limit else text))
            return
        amount = await extend(self._client, *self._place, 1, may_add_bond=True)
        text = (
            f"no verdict so far: prepaid {amount} for a further task, {paid + 1} "
            f"of at most {limit}. The fee comes back unless that task also expires."
        )
        self._notify(Notice("extended", text, {"extensions": paid + 1}))

    async def _may_add_bond(self, paid: int) -> bool:
        """Return whether to stake a further bond: by default only one, and never where another payer gets it back."""
        holdout, project_id = self._client.reader.holdout, self._place[0]
        claim = await holdout.fetch_claim(project_id, (await holdout.fetch_competition(project_id)).best)
        return claim.payer == self._client.address and (self._limit is not None or paid < 2 * TASKS_PER_BOND)

    async def _count_paid(self, project: StoredProject) -> int:
        """Count the tasks that are paid for so far.

        A competition can enter one claim as several submissions. They share the limit, or a long outage could cost
        more than the prize.
        """
        reader, (project_id, index) = self._client.reader, self._place
        submission = await reader.market.fetch_stored_submission(project_id, index)
        is_claim = await is_in_competition(reader, project_id)
        first = project.created_at if is_claim else submission.since
        paid = 0
        for fact in await ChainHistory(reader.rpc, reader.deployment).fetch_since(
            SubmissionExtended, project_id, first
        ):
            if fact.index == index or is_claim:
                extended = await reader.market.fetch_stored_submission(project_id, fact.index)
                paid += fact.tasks if extended.contributor == submission.contributor else 0
        return max(paid, await reader.market.fetch_bought_tasks(project_id, index) or 0)  # the node may lack logs


async def extend(
    client: Client, project_id: ProjectId, index: SubmissionIndex, tasks: int, *, may_add_bond: bool = False
) -> str:
    """Prepay one fee for each of `tasks` more evaluations of a submission, and return the amount as text.

    Unused fees are credited to the submission's contributor. Raises Invalid if the submission is final, the balance is
    too low, or a claim's bonds do not allow that many evaluations.
    """
    reader = client.reader
    if (await reader.market.fetch_stored_submission(project_id, index)).status is SubmissionStatus.FINAL:
        raise Invalid(Reason.WRONG_PHASE, f"submission {index} is final, so it needs no more evaluations")
    project = await reader.market.fetch_stored_project(project_id)
    token, amount = await reader.tokens.fetch(project.token), Wei(tasks * project.fee)
    bond = token.format(project.bond)
    rule = f"each bond of {bond} allows {TASKS_PER_BOND} paid evaluations of a claim"
    if needs_bond := await reader.holdout.fetch_needs_bond(project_id):
        if not may_add_bond or tasks > TASKS_PER_BOND:
            raise Invalid(
                Reason.BAD_ARGUMENT,
                f"{rule}: use `add_bond=True` (--add-bond), with at most that many `tasks` (--tasks)",
            )
        holdout = require_holdout(reader.deployment, project_id).address
        await client.holdout.add_bond(
            project_id, value=await prepare_payment(client, project.token, project.bond, to=holdout)
        )
    await prepare_payment(client, project.token, amount, to=reader.deployment.get_market(project_id).address)
    try:
        await client.market.extend(project_id, index, tasks, project.token, project.fee)
    except Invalid as error:
        if error.details.get("error") == "BondNeeded":
            raise Invalid(
                Reason.BAD_ARGUMENT, f"{rule}: buy fewer now, and the rest with `add_bond=True` (--add-bond)"
            ) from error
        raise
    return f"{token.format(amount)} and a further bond of {bond}" if needs_bond else token.format(amount)
