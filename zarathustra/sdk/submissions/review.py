"""Runs all checks of a submission to a continuous project, and decides on their findings at once."""

from collections.abc import Sequence
from dataclasses import dataclass

from zarathustra.core.findings import Accepted, Finding, Level, Rule, decide_and_warn, is_stopping
from zarathustra.core.formatting.turns import PYTHON_WARNING
from zarathustra.core.sealing import compute_exposed_size, count_leaked_bytes
from zarathustra.formats.tensor_file import count_data_bytes
from zarathustra.sdk.submissions.attempts import Attempts
from zarathustra.sdk.submissions.pricing import Pricing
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
            await self.pricing.check.find_reward(ticket, model)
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
        scored = [stored for stored in attempts.finished.values() if stored.opening]  # a returned offer has had no task
        submissions = len(scored) + 1  # each one can leak another part
        is_small = size <= compute_exposed_size(max_attempts, submissions)
        if not is_small or not await check.fetch_has_python_evaluator(project_id):
            return []
        why = (
            f"Your model has only {size:,} bytes of weights. With {max_attempts} attempts for each verdict, the "
            f"owner's Python evaluator could leak about {count_leaked_bytes(max_attempts):,} bytes through the public "
            "scores of each submission, without paying."
        )
        if scored:
            why += f" This would be submission {submissions} of the same model."
        return [Finding(Rule.MODEL_FITS_IN_SCORES, why, "Read `evaluator.py` first.")]
