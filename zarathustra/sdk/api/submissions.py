"""`SubmissionHandle`: follows one submission to its outcome."""

import asyncio
from dataclasses import dataclass, field

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.turns import RESTORE_TICKET
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import MAX_TASKS, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.timeline import Step
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.sdk.accounts.rewards import Reward
from zarathustra.sdk.api.connection import Connection
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import wait_for_outcome
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.submissions.extending import extend
from zarathustra.sdk.submissions.flow import Entered, find_ticket, resume_submission, wait_until_settled
from zarathustra.sdk.submissions.progress import Progress, fetch_progress
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.sdk.submissions.winner_key import KeyPublisher
from zarathustra.telemetry.user_warnings import warn_user


@dataclass(frozen=True)
class SubmissionHandle:
    """A submission to a project. Each property reads the current state from the chain.

    Example:
        submission = project.commit(model)
        print(submission.index, submission.status)
        if submission.wait() is zarathustra.Outcome.IMPROVED:
            print("You have the new champion.")
    """

    network: Connection = field(repr=False)
    project_id: ProjectId
    index: SubmissionIndex

    @property
    def progress(self) -> Progress:
        """Everything that is known about the submission, with its scores and an explanation of its outcome."""
        return self.network.read(lambda reader: fetch_progress(reader, self.project_id, self.index))

    @property
    def status(self) -> str:
        """The submission's latest step, in words."""
        return self.progress.status

    @property
    def timeline(self) -> tuple[Step, ...]:
        """All steps so far, with their times."""
        return self.progress.steps

    @property
    def outcome(self) -> Outcome:
        """The final result, or `Outcome.NONE` until there is one."""
        return self.progress.submission.outcome

    @property
    def reward(self) -> Reward | None:
        """A winner's reward in a continuous project, with the time from which it can be withdrawn. Otherwise None."""
        return self.progress.reward

    def reveal(self) -> None:
        """Upload and offer a sealed model at once, or reveal a plain one at its turn. It is safe to repeat this.

        A plain model that cannot beat a new champion by then is forfeited for one fee and stays private. For another
        account's submission, this only logs a warning.

        Raises:
            Invalid: The model is not revealed yet, and this machine does not have the ticket that `commit` saved.
        """

        async def reveal_if_needed(client: Client, tickets: TicketFolder) -> None:
            if entered := await self._reveal(client, tickets):
                entered.end(tickets, is_final=False)
                return
            submission = await client.reader.market.fetch_submission(self.project_id, self.index)
            if submission.status is SubmissionStatus.COMMITTED:
                author = format_address(submission.contributor)
                warn_user(
                    f"Nothing was revealed, because submission {self.index} belongs to another account, {author}."
                )

        self.network.act(reveal_if_needed)

    def wait(self, *, timeout: float | None = None, max_extensions: int | None = None) -> Outcome:
        """Reveal the model if that is still due, and wait for the final outcome.

        After a sealed model's win, this also waits until its key is on chain, and publishes it if no operator does.

        Args:
            timeout: Give up after this many seconds. Call again soon: the model may still have to be revealed.
            max_extensions: If operators give no verdict in time, pay one fee each for at most this many further
                evaluations, to stay first in the queue. By default, none for a sealed model, and otherwise as many as
                the bond would cover.

        Raises:
            Invalid: The model is not revealed yet, and this machine does not have the ticket that `commit` saved.
            TimeoutError: `timeout` seconds have passed.
        """

        async def reveal_and_wait(client: Client, tickets: TicketFolder) -> Outcome:
            entered = await self._reveal(client, tickets)
            if entered is not None:
                return (await wait_until_settled(client, tickets, entered, max_extensions=max_extensions)).outcome
            final = await wait_for_outcome(client.reader, self.project_id, self.index)
            await KeyPublisher(client, self.project_id, self.index, key=None).wait()
            return final.outcome

        return self.network.act(lambda client, tickets: asyncio.wait_for(reveal_and_wait(client, tickets), timeout))

    def extend(self, tasks: int = 1, *, add_bond: bool = False) -> None:
        """Prepay more evaluations, so that the submission does not expire while operators give no verdict.

        Each costs one fee, which comes back unless that evaluation also expires. In a competition, each lasts a day,
        and each bond allows six. With `add_bond`, a further bond is paid if one is due. It is lost with the claim's
        first bond, or refunded to the account that paid that one.

        Raises:
            Invalid: The submission is final, `tasks` is not between 1 and 255, or your balance is too low.
        """
        if not isinstance(tasks, int) or not 1 <= tasks <= MAX_TASKS:
            raise Invalid(Reason.BAD_SETTING, f"tasks is a whole number from 1 to {MAX_TASKS}, not {tasks!r}")
        self.network.act(
            lambda client, _tickets: extend(client, self.project_id, self.index, tasks, may_add_bond=add_bond)
        )

    async def _reveal(self, client: Client, tickets: TicketFolder) -> Entered | None:
        """Reveal the submission's model, using the copy that was saved on this machine when it was committed.

        Returns None if no reveal by this account is pending. Raises Invalid(BAD_TICKET) if a reveal is pending but
        this machine has no record of the submission, or the submission belongs to a competition.
        """
        submission = await client.reader.market.fetch_submission(self.project_id, self.index)
        is_claim = await is_in_competition(client.reader, self.project_id)
        if not is_claim and (found := await find_ticket(client, tickets, self.project_id, self.index)):
            return await resume_submission(client, tickets, *found)
        if submission.status is SubmissionStatus.COMMITTED and submission.contributor == client.address:
            advice = (
                "call the project's `resume`" if is_claim else f"use the machine that has its ticket. {RESTORE_TICKET}"
            )
            raise Invalid(Reason.BAD_TICKET, f"to reveal submission {self.index}, {advice}")
        return None
