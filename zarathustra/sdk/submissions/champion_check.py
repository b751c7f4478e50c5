"""Checks a model against the champion before its bond is paid, and acts on the decision of `decide_commit`.

The contracts limit the loss to one fee only if the champion changes after the commit.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Final

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.bond_risk import Decision, NoScore, Risk, Situation, Step, decide_commit
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.turns import RESTORE_TICKET
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.versions import has_goal
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.evaluation.dry_runs import OTHER_FROZEN_WEIGHTS, Trial, check_cap_loss, try_model
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings
from zarathustra.sdk.projects.champion_records import ChampionRecord, fetch_champion_record
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.submissions.attempts import Attempts
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.system.terminal import Confirm, confirm_always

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


async def validate_may_score(reader: Reader, project_id: ProjectId) -> None:
    """Raise Invalid unless a submission may start a dry run by itself, and that run would predict the verdict."""
    if await reader.market.find_gate(project_id) is not None:
        raise Invalid(Reason.BAD_EVALUATOR, "the public rows of a gated project do not predict its verdict")
    spec = await fetch_spec(reader, project_id, "evaluator")
    if spec.has_python_evaluator and not Consent.SANDBOXED.is_given(spec.get_file("evaluator")):
        raise Invalid(Reason.BAD_EVALUATOR, "you have not run the owner's Python code in this machine's sandbox")


@dataclass(frozen=True)
class ChampionCheck:
    """The last check before a commit. With `force`, it only reports and warns, and scores nothing."""

    reader: Reader
    tickets: TicketFolder
    notify: Notify
    score: TryModel = try_model
    force: bool = False
    confirm: Confirm = confirm_always
    _champions: set[str] = field(default_factory=set, init=False)  # met by this command, which may wait for a slot
    _confirmed: set[Risk] = field(default_factory=set, init=False)

    async def run(self, model: bytes, attempts: Attempts) -> None:
        """Raise Invalid(NEW_CHAMPION) if the decision is to stop, and Invalid(BOND_AT_RISK) if a person declines."""
        project_id, checked = attempts.ticket.project_id, None
        self._warn_of_lost_tickets(attempts)
        self._report_verdicts(attempts)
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
        if decide_commit(situation).step is Step.DRY_RUN:
            situation, failure = await self._add_dry_run(situation, project_id, model)
        await self._act(decide_commit(situation), situation, project_id, failure)

    async def _describe_new_champion(self, index: SubmissionIndex, ticket: Ticket) -> Notice:
        champion = await self.reader.market.fetch_submission(ticket.project_id, index)
        facts = {"new_champion": index}
        if champion.contributor == ticket.contributor:
            return Notice("to beat", f"your own submission {index}, which is the champion", facts)
        return Notice("new champion", f"submission {index} has become the champion since you started", facts)

    async def _fetch_situation(self, record: ChampionRecord, attempts: Attempts) -> Situation:
        project_id, cid = attempts.ticket.project_id, attempts.ticket.parameters_cid
        project = await self.reader.market.fetch_project(project_id)
        spec = await fetch_spec(self.reader, project_id, "evaluator", project=project)
        is_baseline = project.champion_index == BASELINE_INDEX
        return Situation(
            champion=project.champion_index,
            has_goal=has_goal(spec.get_file("evaluator")),
            dry_run=record.find_dry_run(cid) or NoScore.NOT_STARTED,
            verdicts={index: stored.outcome for index, stored in attempts.finished.items()},
            is_copy=cid == project.params.parameters_cid if is_baseline else cid_hash(cid).hex() == record.champion,
            has_seen_other_champion=bool(record.list_seen() - {record.champion}),
            is_overtaken_meanwhile=len(self._champions) > 1,
            uses_external_wallet=attempts.uses_external_wallet,
            is_forced=self.force,
        )

    async def _add_dry_run(self, situation: Situation, project_id: ProjectId, model: bytes) -> tuple[Situation, str]:
        """Return the situation after a dry run and, if that gave no result, the reason."""
        try:
            await validate_may_score(self.reader, project_id)
        except ZarathustraError as error:
            no_score = NoScore.NOT_ALLOWED if isinstance(error, Invalid) else NoScore.FAILED
            return replace(situation, dry_run=no_score), error.message
        try:
            trial = await self.score(self.reader, project_id, model)
        except ZarathustraError as error:
            return replace(situation, dry_run=NoScore.FAILED), error.message
        for warning in check_cap_loss(trial):
            self.notify(build_warning(warning))
        chance = trial.promotion_chance
        if trial.outcome is Outcome.IMPROVED and chance is not None and chance < LIKELY_WIN:
            self.notify(build_warning(UNSURE_WIN.format(chance=chance)))
        if OTHER_FROZEN_WEIGHTS in trial.warnings:
            self.notify(build_warning(OTHER_FROZEN_WEIGHTS))
        return replace(situation, dry_run=trial.outcome, cap_loss=trial.cap_loss), ""

    async def _act(self, decision: Decision, situation: Situation, project_id: ProjectId, failure: str) -> None:
        step, risk = decision
        if risk is None:
            if isinstance(outcome := situation.dry_run, Outcome):
                self.notify(Notice("dry run", PREDICTIONS.get(outcome, f"your model is {outcome.name}")))
            return
        why = _describe_risk(risk, situation, project_id, failure)
        if step is Step.STOP:
            override = "To accept that, submit again" if risk is Risk.CAPPED else OVERRIDE
            raise Invalid(Reason.NEW_CHAMPION, f"{why}. {override}").with_own_remedy()
        self.notify(build_warning(f"{why[0].upper()}{why[1:]}."))
        if step is Step.ASK and risk not in self._confirmed:
            project = await self.reader.market.fetch_stored_project(project_id)
            bond = (await self.reader.tokens.fetch(project.token)).format(project.bond)
            if not await self.confirm(f"Submit anyway, and probably lose the bond of {bond}?"):
                raise Invalid(Reason.BOND_AT_RISK, f"the model was not submitted. {OVERRIDE}")
            self._confirmed.add(risk)


def _describe_risk(risk: Risk, situation: Situation, project_id: ProjectId, failure: str) -> str:
    champion = "the new champion" if situation.has_new_champion else "the champion"
    match risk:
        case Risk.ALREADY_WON:
            show = f"zarathustra submission show {project_id} {situation.champion}"
            return f"this model has won, and is already the champion: `{show}` shows your reward"
        case Risk.COPY_OF_CHAMPION:
            return "this model is already the champion, so it cannot win, and can cost you the fee"
        case Risk.FAILED_BEFORE:
            verdict = "WORSE than the same champion" if situation.was_worse else "INVALID"
            return f"this model was {verdict} when operators scored it, and would lose its bond"
        case Risk.FAILS_DRY_RUN:
            why = f"your model is {situation.dry_run.name} in a dry run against {champion}, and would lose its bond"
            return (
                f"{why}. Get the champion with `zarathustra project pull {project_id} FOLDER` (`project.pull_to(…)` "
                "in Python), and train on"
            )
        case Risk.UNTRIED:
            cause = f" ({failure})" if failure else ""
            advice = (
                f"`zarathustra submission dry-run {project_id} FILE` (`project.dry_run(…)` in Python) shows for free "
                "whether it would lose its bond"
            )
            return f"your model was not tried against {champion}{cause}. {advice}"
        case Risk.CAPPED:
            return "another model has won meanwhile, and the cap would now take half of your reward or more"
