"""Checks a model against the champion before its bond is paid, and finds the risks that `list_risks` names.

A sealed project takes at most one fee. Others limit the loss to that only if the champion changes after the commit.
"""

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.bond_risk import LOSES_BOND, NoScore, Situation, list_risks
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.turns import RESTORE_TICKET
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.project import Project
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.sdk.evaluation.dry_runs import OTHER_FROZEN_WEIGHTS, Trial, check_cap_loss, predict_worth, try_model
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings
from zarathustra.sdk.projects.champion_records import ChampionRecord, fetch_champion_record
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.models import fetch_model_cid
from zarathustra.sdk.submissions.attempts import Attempts
from zarathustra.sdk.submissions.retrying import Notice, Notify
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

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


@dataclass
class ChampionCheck:
    """The comparison with the champion that precedes a commit.

    Attributes:
        worth: What the dry run that the check has made or found earns without the pool's limit, if it gave scores.
        rewards_paid: The project's rewards while the champion of that dry run reigned, once the check has run.
        failure: Why the check's own dry run gave no reward.
        earlier_worth: The most that the model is known to have been worth in a dry run against a former champion.
        new_champion: The submission that has become the champion since the contributor started.
        is_own_champion: Whether that submission is the contributor's own.
    """

    reader: Reader
    tickets: TicketFolder
    notify: Notify
    score: TryModel = try_model
    worth: Wei | None = field(default=None, init=False)
    rewards_paid: Wei | None = field(default=None, init=False)
    failure: str = field(default="", init=False)
    earlier_worth: Wei = field(default=Wei(0), init=False)
    new_champion: SubmissionIndex | None = field(default=None, init=False)
    is_own_champion: bool = field(default=False, init=False)
    _champions: set[str] = field(default_factory=set, init=False)  # met by this command, which may wait for a slot
    _has_python_evaluator: bool | None = field(default=None, init=False)

    async def run(self, model: bytes, attempts: Attempts) -> list[Finding]:
        """Make a dry run unless one is recorded, and return the reasons not to pay the bond, and warnings."""
        project_id, checked, risks = attempts.ticket.project_id, None, []
        self._report_verdicts(attempts)
        # Scoring takes time, in which yet another model can win.
        while (record := await fetch_champion_record(self.reader, project_id)) != checked:
            self._champions.add(record.champion)
            about_cap = await fetch_contributor_warnings(self.reader, project_id)
            risks = [*about_cap, *await self._check_against(record, model, attempts)]
            checked = record
        return [*self._find_lost_tickets(attempts), *risks]

    async def find_worth(self, ticket: Ticket, model: bytes) -> None:
        """Set only `worth` or `failure`, from a recorded dry run against the champion or else from a new one."""
        self.rewards_paid = (await self.reader.market.fetch_stored_project(ticket.project_id)).rewards_paid
        self._read_worths(await fetch_champion_record(self.reader, ticket.project_id), ticket)
        if self.worth is None:
            await self._make_dry_run(ticket.project_id, model)

    async def fetch_has_python_evaluator(self, project_id: ProjectId) -> bool:
        """Return whether the owner's code scores the project. Its evaluator is downloaded once, and only if needed."""
        if self._has_python_evaluator is None:
            self._has_python_evaluator = (await fetch_spec(self.reader, project_id, "evaluator")).has_python_evaluator
        return self._has_python_evaluator

    def _read_worths(self, record: ChampionRecord, ticket: Ticket) -> None:
        self.worth, self.failure = record.find_reward(ticket.model_cid), ""
        self.earlier_worth = max(self.earlier_worth, record.find_outdated_reward(ticket.model_cid) or Wei(0))

    def _find_lost_tickets(self, attempts: Attempts) -> list[Finding]:
        return [
            Finding(
                Rule.LOST_TICKET,
                f"Your submission {index} is not revealed, and this file does not restore its missing ticket, so it "
                "would pay a bond of its own.",
                RESTORE_TICKET,
            )
            for index, commitment in attempts.unrecognized.items()
            if not self.tickets.has_ticket(attempts.ticket.chain_id, attempts.ticket.project_id, commitment)
        ]

    def _report_verdicts(self, attempts: Attempts) -> None:
        if not attempts.finished:
            return
        verdicts = [{"index": index, "outcome": stored.outcome.name} for index, stored in attempts.finished.items()]
        listed = ", ".join(
            f"{_name_verdict(stored.outcome)} as submission {index}" for index, stored in attempts.finished.items()
        )
        text = f"this model was {listed}. Submitting it again takes a new bond"
        self.notify(Notice("earlier verdict", text, {"earlier_verdicts": verdicts}))

    async def _check_against(self, record: ChampionRecord, model: bytes, attempts: Attempts) -> list[Finding]:
        project_id = attempts.ticket.project_id
        self._read_worths(record, attempts.ticket)
        situation, advice = await self._fetch_situation(record, attempts), list[Finding]()
        if situation.is_copy:
            self.worth = Wei(0)
        else:
            if situation.has_new_champion:
                await self._report_new_champion(situation.champion, attempts.ticket)
            if situation.dry_run is NoScore.NOT_STARTED:
                situation, advice = await self._add_dry_run(situation, project_id, model)
        risks = list_risks(situation)
        if not risks and isinstance(situation.dry_run, Outcome):
            self.notify(Notice("dry run", PREDICTIONS[situation.dry_run]))
        reason = Reason.NEW_CHAMPION if situation.has_winner else Reason.BOND_AT_RISK
        found = [Finding(rule, *_describe_risk(rule, situation, project_id, self.failure), reason) for rule in risks]
        return [*(_add_versions(finding, advice) for finding in found), *advice]

    async def _report_new_champion(self, index: SubmissionIndex, ticket: Ticket) -> None:
        champion = await self.reader.market.fetch_submission(ticket.project_id, index)
        facts = {"new_champion": index}
        self.new_champion, self.is_own_champion = index, champion.contributor == ticket.contributor
        if self.is_own_champion:
            self.notify(Notice("to beat", f"your own submission {index}, which is the champion", facts))
        else:
            self.notify(Notice("new champion", f"submission {index} has become the champion since you started", facts))

    async def _fetch_situation(self, record: ChampionRecord, attempts: Attempts) -> Situation:
        project_id, cid = attempts.ticket.project_id, attempts.ticket.model_cid
        project = await self.reader.market.fetch_project(project_id)
        self.rewards_paid = project.rewards_paid
        recorded = record.find_dry_run(cid)
        return Situation(
            champion=project.champion_index,
            dry_run=recorded if recorded and _is_verdict_on_model(recorded) else NoScore.NOT_STARTED,
            verdicts={index: stored.outcome for index, stored in attempts.finished.items()},
            is_copy=await self._is_copy(project, record, attempts),
            is_sealed=attempts.ticket.seal is not None,
            has_seen_other_champion=bool(record.list_seen() - {record.champion}),
            is_overtaken_meanwhile=len(self._champions) > 1,
        )

    async def _is_copy(self, project: Project, record: ChampionRecord, attempts: Attempts) -> bool:
        """Return whether the model is the champion. Only plain models can be compared, because sealed files differ."""
        project_id, cid, champion = attempts.ticket.project_id, attempts.ticket.model_cid, project.champion_index
        if champion == BASELINE_INDEX:
            return cid == project.params.parameters_cid
        if (offer := await self.reader.market.fetch_offer(project_id, champion)) is None:
            return cid_hash(cid).hex() == record.champion
        if champion in attempts.finished:
            return True
        # Nobody else can have a copy of a model whose key is not public yet.
        return offer.key is not None and cid == await fetch_model_cid(self.reader, project_id, champion)

    async def _make_dry_run(self, project_id: ProjectId, model: bytes) -> Trial | NoScore:
        """Make a dry run, and keep its worth, or else the reason why it has none."""
        project = await self.reader.market.fetch_project(project_id)
        try:
            trial = await predict_verdict(self.reader, project_id, model, self.score)
        except ZarathustraError as error:
            self.failure = error.message
            return NoScore.IMPOSSIBLE if isinstance(error, DryRunImpossibleError) else NoScore.FAILED
        self.worth = predict_worth(project, trial)
        if self.worth is None:
            about_versions = _list_version_warnings(trial.findings)
            sentences = [f"the dry run ended with {trial.outcome.name}", *map(str, about_versions)]
            self.failure = ". ".join(sentences).removesuffix(".")
        return trial if _is_verdict_on_model(trial.outcome) else NoScore.FAILED

    async def _add_dry_run(
        self, situation: Situation, project_id: ProjectId, model: bytes
    ) -> tuple[Situation, list[Finding]]:
        """Return the situation after a dry run, and its warnings."""
        trial = await self._make_dry_run(project_id, model)
        if isinstance(trial, NoScore):
            return replace(situation, dry_run=trial), []
        advice = [*check_cap_loss(trial), *_list_version_warnings(trial.findings)]
        chance = trial.promotion_chance
        if trial.outcome is Outcome.IMPROVED and chance is not None and chance < LIKELY_WIN:
            advice.append(Finding(Rule.UNSURE_WIN, UNSURE_WIN.format(chance=chance)))
        if OTHER_FROZEN_WEIGHTS in trial.findings:
            advice.append(OTHER_FROZEN_WEIGHTS)
        return replace(situation, dry_run=trial.outcome, cap_loss=trial.cap_loss), advice


def _name_verdict(outcome: Outcome) -> str:
    return "returned unscored" if outcome is Outcome.CANCELLED else outcome.name


def _list_version_warnings(findings: Iterable[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.rule is Rule.DRY_RUN_VERSIONS]


def _add_versions(risk: Finding, advice: Iterable[Finding]) -> Finding:
    """Name other library versions in the objection to a failed dry run, because a refusal prints no warnings."""
    if risk.rule is not Rule.FAILS_DRY_RUN:
        return risk
    return replace(risk, remedy=" ".join([*map(str, _list_version_warnings(advice)), risk.remedy]))


def _describe_risk(rule: Rule, situation: Situation, project_id: ProjectId, failure: str) -> tuple[str, str]:
    """Return the message and the remedy for one of the rules that `list_risks` returns."""
    champion = "the new champion" if situation.has_new_champion else "the champion"
    loss = "cost you the fee" if situation.is_sealed else "lose its bond"
    dry_run = f"`zarathustra submission dry-run {project_id} FILE` (`project.dry_run(…)` in Python)"
    pull = f"Get the champion with `zarathustra project pull {project_id} FOLDER` (`project.pull_to(…)` in Python)"
    match rule:
        case Rule.ALREADY_CHAMPION if situation.champion in situation.verdicts:
            show = f"zarathustra submission show {project_id} {situation.champion}"
            return "This model has won, and is already the champion.", f"`{show}` shows your reward."
        case Rule.ALREADY_CHAMPION:
            why = "This model is already the champion, so it cannot win, and would cost you the fee."
            return why, "Train it further."
        case Rule.FAILED_BEFORE:
            verdict = "WORSE than the same champion" if situation.was_worse else "INVALID"
            return f"This model was {verdict} when operators scored it, and would {loss}.", ""
        case Rule.FAILS_DRY_RUN:
            why = f"Your model is {situation.dry_run.name} in a dry run against {champion}, and would {loss}."
            return (
                why,
                f"{dry_run} shows the reason." if situation.dry_run is Outcome.INVALID else f"{pull}, and train on.",
            )
        case Rule.CAPPED_REWARD:
            loss = "the cap or the pool's limit would now take half of your reward or more"
            return f"Submission {situation.champion} has won meanwhile, and {loss}.", ""
        case _:
            cause = f" ({failure})" if failure else ""
            return (
                f"Your model was not tried against {champion}{cause}.",
                f"{dry_run} shows for free whether it would {loss}.",
            )
