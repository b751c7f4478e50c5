"""Disputes: while a reward is withheld, anyone can ask the resolver to review the verdict that granted it."""

from zarathustra.chain.port import Receipt
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex, TaskId, Wei
from zarathustra.sdk.network.client import Client, Reader


async def fetch_disputable(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> tuple[TaskId, Wei]:
    """Return the id of the evaluation task that scored a submission, and the bond needed to dispute the result.

    Raises Invalid(NOT_DISPUTABLE) unless the verdict made a new champion whose reward is still withheld.
    """
    submission = await reader.market.fetch_submission(project_id, index)
    withheld = await reader.market.fetch_withheld(project_id, index)
    head = await reader.tasks.fetch_block_number()
    if submission.outcome is not Outcome.IMPROVED:
        raise Invalid(Reason.NOT_DISPUTABLE, "the verdict promoted no entry", outcome=submission.outcome.name)
    if withheld.status is RewardStatus.AWAITING_KEY:
        why = "nobody can verify the winner until its key is published, so its dispute period begins only then"
        raise Invalid(Reason.NOT_DISPUTABLE, f"{why}. Try again later").with_own_remedy()
    if withheld.status is not RewardStatus.WITHHELD or head >= withheld.until:
        raise Invalid(Reason.NOT_DISPUTABLE, "the reward is already paid, disputed or taken back", head=head)
    limits = await reader.market.fetch_limits(project_id)
    return submission.task_id, limits.dispute_bond


async def dispute(client: Client, project_id: ProjectId, index: SubmissionIndex) -> Receipt:
    """Dispute the verdict on a submission. If the resolver overturns it, the bond comes back with a reward."""
    task_id, bond = await fetch_disputable(client.reader, project_id, index)
    return await client.center.dispute(task_id, bond=bond)
