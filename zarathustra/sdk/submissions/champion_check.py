"""Checks, before a bond is paid, whether the champion has changed while the contributor was training.

The contracts limit the loss to one fee only if the champion changes after the commit.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.turns import RESTORE_TICKET
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import MAX_CAP_LOSS
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex
from zarathustra.formats.versions import has_goal
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.evaluation.dry_runs import Trial, check_cap_loss, try_model
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings
from zarathustra.sdk.projects.champion_records import ChampionRecord, fetch_champion_record
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.submissions.attempts import Attempts
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import TicketFolder

LOSES_BOND: Final = (Outcome.WORSE, Outcome.INVALID)
OVERRIDE: Final = "To submit anyway, pass --force (force=True in Python)"
PREDICTIONS: Final = {
    Outcome.IMPROVED: "your model beats the current champion",
    Outcome.NOT_IMPROVED: "your model will probably miss, which costs at most the fee",
}

TryModel = Callable[[Reader, ProjectId, bytes], Awaitable[Trial]]


async def validate_may_score(reader: Reader, project_id: ProjectId) -> None:
    """Raise Invalid unless a submission may start a dry run by itself, and that run would predict the verdict."""
    if await reader.market.find_gate(project_id) is not None:
        raise Invalid(Reason.BAD_EVALUATOR, "the public rows of a gated project do not predict its verdict")
    spec = await fetch_spec(reader, project_id, "evaluator")
    if spec.has_python_evaluator and not Consent.SANDBOXED.is_given(spec.get_file("evaluator")):
        raise Invalid(Reason.BAD_EVALUATOR, "you have not run the owner's Python code in this machine's sandbox")


@dataclass(frozen=True)
class ChampionCheck:
    """The last check before a commit. With `force`, it only reports a new champion, and scores nothing."""

    reader: Reader
    tickets: TicketFolder
    notify: Notify
    score: TryModel = try_model
    force: bool = False
    _champions: set[str] = field(default_factory=set, init=False)  # met by this command, which may wait for a slot

    async def run(self, model: bytes, attempts: Attempts) -> None:
        """Raise Invalid(NEW_CHAMPION) if a new champion would cost the bond, or might in a project with a goal."""
        project_id, checked = attempts.ticket.project_id, None
        self._warn_of_lost_tickets(attempts)
        # Scoring takes time, in which yet another model can win.
        while (record := await fetch_champion_record(self.reader, project_id)) != checked:
            self._champions.add(record.champion)
            for warning in await fetch_contributor_warnings(self.reader, project_id):
                self.notify(build_warning(warning))
            await self._check_against(record, model, attempts)
            checked = record

    def _warn_of_lost_tickets(self, attempts: Attempts) -> None:
        for index, commitment in attempts.unrecognized.items():
            if not self.tickets.has_ticket(attempts.ticket.chain_id, attempts.ticket.project_id, commitment):
                why = f"Your submission {index} is not revealed, and this file does not restore its missing ticket."
                self.notify(build_warning(f"{why} {RESTORE_TICKET} This file pays a bond of its own."))

    async def _check_against(self, record: ChampionRecord, model: bytes, attempts: Attempts) -> None:
        project_id, cid = attempts.ticket.project_id, attempts.ticket.parameters_cid
        project, seen = await self.reader.market.fetch_project(project_id), record.list_seen()
        champion = project.champion_index
        is_baseline = champion == BASELINE_INDEX
        is_copy = cid == project.params.parameters_cid if is_baseline else cid_hash(cid).hex() == record.champion
        if champion in attempts.finished and not self.force and await self._has_goal(project_id):
            show = f"`zarathustra submission show {project_id} {champion}` shows your reward"
            raise Invalid(Reason.NEW_CHAMPION, f"this model has won, and is already the champion: {show}. {OVERRIDE}")
        if is_copy:
            self.notify(
                build_warning("This model is already the champion, so it cannot win, and can cost you the fee.")
            )
        elif is_baseline:
            return
        elif seen - {record.champion} or _was_overtaken(attempts, champion):
            news = f"submission {champion} has become the champion since you started"
            self.notify(Notice("new champion", news, {"new_champion": champion}))
            if not self.force:
                _require_no_lost_bond(attempts, champion)
                await self._require_safe(project_id, record, model, cid)
        elif await self._has_goal(project_id):
            # The weights may come from another machine, and so be older than every champion that this one has seen.
            if not self.force and (record.find_dry_run(cid) or await self._may_score(project_id)):
                await self._require_safe(project_id, record, model, cid)
            elif not record.find_dry_run(cid):
                why = "This model was not tried against the champion, and a clearly worse one loses its bond."
                self.notify(build_warning(f"{why} `zarathustra submission dry-run` compares the two for free."))

    async def _may_score(self, project_id: ProjectId) -> bool:
        try:
            await validate_may_score(self.reader, project_id)
        except Invalid:
            return False
        return True

    async def _require_safe(self, project_id: ProjectId, record: ChampionRecord, model: bytes, cid: Cid) -> None:
        try:
            outcome = record.find_dry_run(cid) or await self._dry_run(project_id, model)
        except ZarathustraError as error:
            if error.reason is Reason.NEW_CHAMPION:
                raise
            why = (
                f"your model was not tried against the new champion ({error.message}). "
                f"`zarathustra submission dry-run {project_id} FILE` shows whether it would lose its bond"
            )
            if await self._has_goal(project_id):
                raise Invalid(Reason.NEW_CHAMPION, f"{why}. Then submit again. {OVERRIDE}") from error
            self.notify(build_warning(why))
            return
        if outcome in LOSES_BOND:
            why = f"your model is {outcome.name} in a dry run against the new champion, and would lose its bond"
            advice = f"Get the champion with `zarathustra project pull {project_id} FOLDER`, and train on"
            raise Invalid(Reason.NEW_CHAMPION, f"{why}. {advice}. {OVERRIDE}")
        self.notify(Notice("dry run", PREDICTIONS.get(outcome, f"{outcome.name}, which does not cost the bond")))

    async def _dry_run(self, project_id: ProjectId, model: bytes) -> Outcome:
        await validate_may_score(self.reader, project_id)
        trial = await self.score(self.reader, project_id, model)
        for warning in check_cap_loss(trial):
            self.notify(build_warning(warning))
        is_overtaken = len(self._champions) > 1
        if is_overtaken and trial.cap_loss >= MAX_CAP_LOSS:  # nobody may be there to read the warning
            why = "another model has won meanwhile, and the cap would now take half of your reward or more"
            raise Invalid(Reason.NEW_CHAMPION, f"{why}. To accept that, submit again")
        return trial.outcome

    async def _has_goal(self, project_id: ProjectId) -> bool:
        return has_goal((await fetch_spec(self.reader, project_id, "evaluator")).get_file("evaluator"))


def _require_no_lost_bond(attempts: Attempts, champion: SubmissionIndex) -> None:
    """Raise Invalid if operators have already found this model clearly worse than the current champion."""
    for index, stored in attempts.finished.items():
        if index > champion and stored.outcome is Outcome.WORSE:
            why = f"this model was WORSE than the same champion as submission {index}, and would lose its bond"
            raise Invalid(Reason.NEW_CHAMPION, f"{why}. {OVERRIDE}")


def _was_overtaken(attempts: Attempts, champion: SubmissionIndex) -> bool:
    """Return whether the model's earlier attempts point to a new champion. Every machine can see them."""
    return any(
        index < champion or stored.outcome in (Outcome.WORSE, Outcome.UNREVEALED)
        for index, stored in attempts.finished.items()
    )
