"""Runs all checks of a submission to a continuous project, and decides on their findings at once."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.stored import StoredSubmission
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.findings import Accepted, Finding, Level, Rule, decide_and_warn, is_stopping
from zarathustra.core.formatting.turns import PYTHON_WARNING
from zarathustra.core.sealing import LEAKED_BYTES_PER_ATTEMPT, compute_exposed_size, count_leaked_bytes
from zarathustra.core.task import effective_attempt
from zarathustra.core.types import SubmissionIndex
from zarathustra.formats.tensor_file import count_data_bytes
from zarathustra.sdk.submissions.attempts import Attempts
from zarathustra.sdk.submissions.pricing import Pricing
from zarathustra.sdk.submissions.progress import fetch_events
from zarathustra.sdk.submissions.retrying import build_warning
from zarathustra.sdk.submissions.tickets import Ticket


@dataclass(frozen=True)
class Review:
    """The checks of one command. `findings` are those of the model's conversion, which nobody has decided on yet."""

    pricing: Pricing
    accepted: Accepted = frozenset()
    findings: Sequence[Finding] = ()

    @property
    def is_hopeless(self) -> bool:
        """Whether the conversion's findings alone stop a new submission."""
        return any(is_stopping(finding, self.accepted) for finding in self.findings)

    async def approve(self, model: bytes, attempts: Attempts, ticket: Ticket) -> Ticket:
        """Return an unpaid ticket with its price. Raises Refusal with every reason not to pay its bond."""
        check = self.pricing.check
        findings = [
            *self.findings,
            *await check.run(model, attempts),
            *await self._find_exposure(model, attempts),
            *await self.pricing.list_findings(ticket),
        ]
        self._decide(findings, self.accepted | check.tickets.read_accepted(ticket))
        return await self.pricing.reprice(ticket)

    async def restore_price(self, model: bytes, ticket: Ticket) -> Ticket:
        """Return a restored ticket, whose bond is paid already, with its price. Only a bad price stops it."""
        if ticket.seal is not None and self.pricing.stated is None and not self.pricing.is_fixed:
            await self.pricing.check.find_worth(ticket, model)
        self._decide(await self.pricing.list_findings(ticket), self.accepted)
        return await self.pricing.reprice(ticket)

    def _decide(self, findings: Sequence[Finding], accepted: Accepted) -> None:
        # Warnings come first, because they can explain a refusal, such as that of an adapter on other frozen weights.
        warnings = [finding for finding in findings if finding.rule.level is Level.WARNING]
        for group in (warnings, [finding for finding in findings if finding not in warnings]):
            decide_and_warn(group, accepted, lambda text: self.pricing.check.notify(build_warning(text)))

    async def _find_exposure(self, model: bytes, attempts: Attempts) -> list[Finding]:
        """Return a finding if the owner could read the model without paying for it."""
        check, project_id = self.pricing.check, self.pricing.project_id
        if attempts.ticket.seal is None:
            cause = "is on an older market" if await check.reader.market.find_gate(project_id) is None else "has a gate"
            why = (
                f"Project {project_id} {cause}, so your model is uploaded unencrypted before it is scored. Anybody "
                "can read it, even if it earns nothing."
            )
            has_python = await check.fetch_has_python_evaluator(project_id)
            return [Finding(Rule.UNSEALED_MODEL, f"{why} {PYTHON_WARNING}" if has_python else why)]
        max_attempts, size = self.pricing.project.max_attempts, count_data_bytes(model)
        earlier_attempts = sum([await self._count_attempts(*finished) for finished in attempts.finished.items()])
        is_small = size <= compute_exposed_size(max_attempts, earlier_attempts)
        if not is_small or not await check.fetch_has_python_evaluator(project_id):
            return []
        why = (
            f"Your model has only {size:,} bytes of weights. With {max_attempts} attempts for each verdict, the "
            f"owner's Python evaluator could leak about {count_leaked_bytes(max_attempts):,} bytes through the public "
            "scores of each submission, without paying."
        )
        if earlier_attempts:
            leaked = LEAKED_BYTES_PER_ATTEMPT * earlier_attempts
            why += f" Your earlier submissions of the same model may have leaked another {leaked:,} bytes."
        return [Finding(Rule.MODEL_FITS_IN_SCORES, why, "Read `evaluator.py` first.")]

    async def _count_attempts(self, index: SubmissionIndex, stored: StoredSubmission) -> int:
        """Return how many attempts operators had begun at scoring a final submission. Each can publish scores.

        A task counts with all its attempts, unless an event shows when its verdict came.
        """
        reader, max_attempts = self.pricing.check.reader, self.pricing.project.max_attempts
        if not stored.opening:  # it ended without a task
            return 0
        with suppress(Refused):  # the node lacks old logs
            for event in await fetch_events(reader, self.pricing.project_id, index):
                if isinstance(event.fact, TaskSubmitted) and event.block_number is not None:
                    last = effective_attempt(await reader.tasks.fetch_task(event.fact.task_id), event.block_number)
                    in_last_task = max_attempts if last is None else last + 1
                    return (stored.opening - 1) * max_attempts + in_last_task
        return stored.opening * max_attempts
