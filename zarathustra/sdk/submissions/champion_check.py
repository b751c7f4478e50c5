"""Checks a model against the champion before its bond is paid, and stops for any risk that `find_risk` names.

The contracts limit the loss to one fee only if the champion changes after the commit.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Final

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.bond_risk import LOSES_BOND, NoScore, Risk, Situation, find_risk
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.turns import RESTORE_TICKET
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.sdk.evaluation.dry_runs import OTHER_FROZEN_WEIGHTS, Trial, check_cap_loss, try_model
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings
from zarathustra.sdk.projects.champion_records import ChampionRecord, fetch_champion_record
from zarathustra.sdk.submissions.attempts import Attempts
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

STOP_REASONS: Final = (Reason.NEW_CHAMPION, Reason.BOND_AT_RISK)
OVERRIDE: Final = "To submit anyway, pass --force (force=True in Python)"
PREDICTIONS: Final = {
    Outcome.IMPROVED: "your model beats the current champion",
    Outcome.NOT_IMPROVED: "your model will probably miss, which costs at most the fee",
}
LIKELY_WIN: Final = 0.9
UNSURE_WIN: Final = (
    "Your gain is close to the test's noise, so the model wins on only about {chance:.0%} of the operators' seeds. "
    "A miss costs at most the fee."
)

TryModel = Callable[[Reader, ProjectId, bytes], Awaitable[Trial]]


class DryRunImpossibleError(Invalid):
    """No dry run can predict the verdict on this machine, so a second attempt would not help."""


async def predict_verdict(reader: Reader, project_id: ProjectId, model: bytes, score: TryModel) -> Trial:
    """Make a submission's own dry run, which runs an owner's code only in the sandbox.

    Raises DryRunImpossibleError if the project has a gate, or needs a sandbox that this machine lacks.
    """
    if await reader.market.find_gate(project_id) is not None:
        raise DryRunImpossibleError(Reason.BAD_EVALUATOR, "a gated project's public rows do not predict its verdict")
    try:
        return await score(reader, project_id, model)
    except Retry as error:
        if error.reason is Reason.SANDBOX_UNAVAILABLE:
            raise DryRunImpossibleError(error.reason, "this machine has no sandbox") from error
        raise


def _is_verdict_on_model(outcome: Outcome) -> bool:
    """Return whether a dry run's outcome says something about the model, as a failure of the evaluator does not."""
    return outcome in SCORED or outcome in LOSES_BOND


@dataclass(frozen=True)
class ChampionCheck:
    """The last check before a commit. With `force`, it only reports and warns, and scores nothing."""

    reader: Reader
    tickets: TicketFolder
    notify: Notify
    score: TryModel = try_model
    force: bool = False
    _champions: set[str] = field(default_factory=set, init=False)  # met by this command, which may wait for a slot

    async def run(self, model: bytes, attempts: Attempts) -> None:
        """Raise Invalid(NEW_CHAMPION) or, before the first win, Invalid(BOND_AT_RISK) if the bond must not be paid."""
        project_id, checked = attempts.ticket.project_id, None
        self._check_lost_tickets(attempts)
        self._report_verdicts(attempts)
        # Scoring takes time, in which yet another model can win.
        while (record := await fetch_champion_record(self.reader, project_id)) != checked:
            self._champions.add(record.champion)
            for warning in await fetch_contributor_warnings(self.reader, project_id):
                self.notify(build_warning(warning))
            await self._check_against(record, model, attempts)
            checked = record

    def _check_lost_tickets(self, attempts: Attempts) -> None:
        for index, commitment in attempts.unrecognized.items():
            if not self.tickets.has_ticket(attempts.ticket.chain_id, attempts.ticket.project_id, commitment):
                why = f"your submission {index} is not revealed, and this file does not restore its missing ticket"
                self._stop(Reason.BOND_AT_RISK, f"{why}. {RESTORE_TICKET} This file would pay a bond of its own")

    def _stop(self, reason: Reason, why: str, override: str = OVERRIDE) -> None:
        """Raise Invalid, or only warn if the submission is forced."""
        if not self.force:
            raise Invalid(reason, f"{why}. {override}").with_own_remedy()
        self._warn(why)

    def _warn(self, why: str) -> None:
        self.notify(build_warning(f"{why[0].upper()}{why[1:]}."))

    def _report_verdicts(self, attempts: Attempts) -> None:
        if not attempts.finished:
            return
        verdicts = [{"index": index, "outcome": stored.outcome.name} for index, stored in attempts.finished.items()]
        listed = ", ".join("{outcome} as submission {index}".format_map(verdict) for verdict in verdicts)
        text = f"this model was {listed}. Submitting it again takes a new bond"
        self.notify(Notice("earlier verdict", text, {"earlier_verdicts": verdicts}))

    async def _check_against(self, record: ChampionRecord, model: bytes, attempts: Attempts) -> None:
        project_id, failure = attempts.ticket.project_id, ""
        situation = await self._fetch_situation(record, attempts)
        if situation.has_new_champion and not situation.is_copy:
            self.notify(await self._describe_new_champion(situation.champion, attempts.ticket))
        if situation.dry_run is NoScore.NOT_STARTED and not self.force and find_risk(situation) is None:
            situation, failure = await self._add_dry_run(situation, project_id, model)
        if risk := find_risk(situation):
            reason = Reason.NEW_CHAMPION if situation.has_winner else Reason.BOND_AT_RISK
            override = "To accept that, submit again" if risk is Risk.CAPPED else OVERRIDE
            self._stop(reason, _describe_risk(risk, situation, project_id, failure), override)
        elif situation.dry_run is NoScore.IMPOSSIBLE:
            self._warn(_describe_risk(Risk.UNTRIED, situation, project_id, failure))
        elif isinstance(situation.dry_run, Outcome):
            self.notify(Notice("dry run", PREDICTIONS[situation.dry_run]))

    async def _describe_new_champion(self, index: SubmissionIndex, ticket: Ticket) -> Notice:
        champion = await self.reader.market.fetch_submission(ticket.project_id, index)
        facts = {"new_champion": index}
        if champion.contributor == ticket.contributor:
            return Notice("to beat", f"your own submission {index}, which is the champion", facts)
        return Notice("new champion", f"submission {index} has become the champion since you started", facts)

    async def _fetch_situation(self, record: ChampionRecord, attempts: Attempts) -> Situation:
        project_id, cid = attempts.ticket.project_id, attempts.ticket.parameters_cid
        project = await self.reader.market.fetch_project(project_id)
        is_baseline = project.champion_index == BASELINE_INDEX
        recorded = record.find_dry_run(cid)
        return Situation(
            champion=project.champion_index,
            dry_run=recorded if recorded and _is_verdict_on_model(recorded) else NoScore.NOT_STARTED,
            verdicts={index: stored.outcome for index, stored in attempts.finished.items()},
            is_copy=cid == project.params.parameters_cid if is_baseline else cid_hash(cid).hex() == record.champion,
            has_seen_other_champion=bool(record.list_seen() - {record.champion}),
            is_overtaken_meanwhile=len(self._champions) > 1,
        )

    async def _add_dry_run(self, situation: Situation, project_id: ProjectId, model: bytes) -> tuple[Situation, str]:
        """Return the situation after a dry run and, if that gave no result, the reason."""
        try:
            trial = await predict_verdict(self.reader, project_id, model, self.score)
        except DryRunImpossibleError as error:
            return replace(situation, dry_run=NoScore.IMPOSSIBLE), error.message
        except ZarathustraError as error:
            return replace(situation, dry_run=NoScore.FAILED), error.message
        if not _is_verdict_on_model(trial.outcome):
            return replace(situation, dry_run=NoScore.FAILED), f"the dry run ended with {trial.outcome.name}"
        for warning in check_cap_loss(trial):
            self.notify(build_warning(warning))
        chance = trial.promotion_chance
        if trial.outcome is Outcome.IMPROVED and chance is not None and chance < LIKELY_WIN:
            self.notify(build_warning(UNSURE_WIN.format(chance=chance)))
        if OTHER_FROZEN_WEIGHTS in trial.warnings:
            self.notify(build_warning(OTHER_FROZEN_WEIGHTS))
        return replace(situation, dry_run=trial.outcome, cap_loss=trial.cap_loss), ""


def _describe_risk(risk: Risk, situation: Situation, project_id: ProjectId, failure: str) -> str:
    champion = "the new champion" if situation.has_new_champion else "the champion"
    dry_run = f"`zarathustra submission dry-run {project_id} FILE` (`project.dry_run(…)` in Python)"
    match risk:
        case Risk.ALREADY_WON:
            show = f"zarathustra submission show {project_id} {situation.champion}"
            return f"this model has won, and is already the champion: `{show}` shows your reward"
        case Risk.COPY_OF_CHAMPION:
            return "this model is already the champion, so it cannot win, and would cost you the fee. Train it further"
        case Risk.FAILED_BEFORE:
            verdict = "WORSE than the same champion" if situation.was_worse else "INVALID"
            return f"this model was {verdict} when operators scored it, and would lose its bond"
        case Risk.FAILS_DRY_RUN:
            why = f"your model is {situation.dry_run.name} in a dry run against {champion}, and would lose its bond"
            if situation.dry_run is Outcome.INVALID:
                return f"{why}. {dry_run} shows the reason"
            pull = f"`zarathustra project pull {project_id} FOLDER` (`project.pull_to(…)` in Python)"
            return f"{why}. Get the champion with {pull}, and train on"
        case Risk.UNTRIED:
            cause = f" ({failure})" if failure else ""
            advice = f"{dry_run} shows for free whether it would lose its bond"
            return f"your model was not tried against {champion}{cause}. {advice}"
        case Risk.CAPPED:
            return "another model has won meanwhile, and the cap would now take half of your reward or more"
