"""Keeps a revealed model first in the queue when operators give no verdict, by prepaying extra evaluation tasks.

Once a revealed submission expires, anyone can submit a copy of its model. The first two tasks are free. There is no
grace period after the last task, so the next one is paid for while the last is running. Its fee is lost only if it also
ends without a verdict.
"""

import asyncio

from zarathustra.chain.events.history import ChainHistory
from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.events import SubmissionExtended
from zarathustra.core.project import Submission, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import limit_extensions
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.submissions.retrying import Notice, Notify, log_notice, retry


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
        """`limit` is the maximum number of paid extra evaluations. By default, their fees total at most the bond."""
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
        market = self._client.reader.market
        while True:
            submission = await retry(lambda: market.fetch_submission(*self._place), self._notify)
            if submission.status is SubmissionStatus.FINAL:
                return submission
            await self.extend_if_due()
            await asyncio.sleep(POLL_SECONDS)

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
        paid, limit = await self._count_paid(project), limit_extensions(self._limit, bond=project.bond, fee=project.fee)
        if paid >= limit:
            self._is_exhausted = True
            text = (
                f"the limit of {limit} paid tasks is reached, and the submission expires if its last task gets no "
                f"verdict; `zarathustra submission extend {self._place[0]} {self._place[1]}` pays for more"
            )
            self._notify(Notice("last task", text))
            return
        text = (
            f"no verdict so far: prepaid {await extend(self._client, *self._place, 1)} for a further task, {paid + 1} "
            f"of at most {limit}. The fee comes back unless that task also expires."
        )
        self._notify(Notice("extended", text, {"extensions": paid + 1}))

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
        return paid


async def extend(client: Client, project_id: ProjectId, index: SubmissionIndex, tasks: int) -> str:
    """Prepay one fee for each of `tasks` more evaluations of a submission, and return the amount as text.

    Unused fees are credited to the submission's contributor. Raises Invalid if the submission is final or the balance
    is too low.
    """
    reader = client.reader
    if (await reader.market.fetch_stored_submission(project_id, index)).status is SubmissionStatus.FINAL:
        raise Invalid(Reason.WRONG_PHASE, f"submission {index} is final, so it needs no more evaluations")
    project = await reader.market.fetch_stored_project(project_id)
    token, amount = await reader.tokens.fetch(project.token), Wei(tasks * project.fee)
    await prepare_payment(client, project.token, amount, to=reader.deployment.get_market(project_id).address)
    await client.market.extend(project_id, index, tasks, project.token, project.fee)
    return token.format(amount)
