"""The text of notifications: a template for each event and reminder, and links to the portal."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from services.notifier.reminders import ClaimDue, ReleaseDue, Reminder, TurnStarted
from services.notifier.rules import Subject
from services.notifier.subjects import BASELINE
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core import events, messages
from zarathustra.core.events import Fact
from zarathustra.core.formatting.amounts import format_payment, format_score
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.formatting.explanations import explain_outcome
from zarathustra.core.messages import Message
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, Wei

RESUME: Final = "`zarathustra submission resume --wait`"

EXTENSION_DUE: Final = (
    "If that task expires too, the model is public and loses its place in the queue. Contributor: since contracts"
    f" 0.3.0 you can prepay a further task for one fee. If you have not, run {RESUME} now."
)

# {place} is the submission or project. The other placeholders are the event's fields.
WORDS: Final[Mapping[type[Fact | Message], str]] = MappingProxyType(
    {
        events.Paused: "New work is paused until {until}.",
        events.Unpaused: "The pause is over, and new work has resumed.",
        events.OperatorRegistered: "Operator {operator} registered.",
        events.OperatorSlashed: "Operator {operator} was slashed.",
        events.OperatorJailed: "Operator {operator} was jailed: it gets no work until its owner unjails it.",
        events.OperatorUnjailed: "Operator {operator} is no longer jailed.",
        events.OperatorDeregistered: "Operator {operator} is leaving.",
        events.OperatorEjected: "Operator {operator} was ejected by the administrators.",
        events.TaskRejected: "{place}: the operators rejected the evaluation of {performer}.",
        events.PerformerGuilty: "{place}: operator {performer} was slashed for an evaluation that was rejected.",
        events.TaskExpired: "{place}: the operators did not finish in time.",
        events.TaskDisputed: "{place}: {disputer} disputes the verdict.",
        events.DisputeResolved: "{place}: the dispute about the verdict is resolved.",
        events.ConflictProven: "{place}: operators were slashed for conflicting votes.",
        events.ProjectCreated: "{place} was published.",
        events.ProjectOpened: "{place} is open for submissions. The score to beat is {champion_score}.",
        events.ProjectClosed: "{place} is closed.",
        events.ProjectSuspended: "{place} is suspended: its own artefacts failed.",
        events.ProjectCancelled: "{place} is cancelled: its baseline could not be scored.",
        events.SubmissionCommitted: "{place} is committed.",
        events.SubmissionRevealed: "{place} is revealed.",
        events.SubmissionReopened: "{place} has no verdict yet and gets another task. {meaning}",
        events.SubmissionExtended: "{place}: further tasks were prepaid: {tasks}.",
        events.SubmissionSettled: "{place} is settled: {outcome}. {meaning}",
        events.ModelImproved: "{place} is the new champion, better by at least {gain_lower_bound}.",
        events.ChampionRestored: "{place} is the champion again.",
        events.RewardWithheld: "{place}: the reward of {amount} is withheld until block {until}.",
        events.RewardDisputed: "{place}: {disputer} disputes the reward.",
        events.RewardPaid: "{place}: the reward of {amount} was paid.",
        events.RewardReturned: "{place}: the reward of {amount} went back to the project.",
        events.BondSlashed: "{place}: {amount} of its bond or prepaid fees went to the treasury.",
        events.CompetitionOpened: "{place} is a competition on a hidden test set. Register your model by {deadline}.",
        events.ModelRegistered: "{place}: a model was registered for {author}.",
        events.HoldoutReleased: (
            f"{{place}}: the test set is released. Entrants: run {RESUME} by {{claims_until}} to score your model, and"
            " to claim the reward if it beats the baseline."
        ),
        events.ClaimMade: "{place}: {author} claims a gain of at least {gain} (claim {number}).",
        events.ClaimEntered: "{place} was entered for claim {number}.",
        events.ClaimRequeued: "{place}: claim {number} got no verdict. It keeps its rank and gets a new turn.",
        events.ClaimEnded: "{place}: claim {number} of {author} {meaning}",
        events.ClaimRefunded: "{place}: {amount} of the bond for claim {number} was refunded to {author}.",
        messages.TaskStalled: "{place}: an attempt failed. {reason}",
    }
)
REMINDERS: Final[Mapping[type[Reminder], str]] = MappingProxyType(
    {
        ReleaseDue: (
            "{place}: entrants have been waiting for the test set since {release_from}. Owner: run"
            " `zarathustra project release-test-set {project_id}`."
        ),
        ClaimDue: (
            f"{{place}}: the claim period ends at {{claims_until}}. If you registered a model and have not scored it"
            f" yet, run {RESUME} before then."
        ),
        TurnStarted: (
            f"{{place}}: claim {{number}} is now the best, so it is the turn of {{author}}. Run {RESUME} by"
            " {turn_until} to enter and reveal your model, or your claim fails and you can lose your bond."
        ),
    }
)
# In a competition the baseline's first score is not the one to beat, and `ClaimEnded` says what becomes of the bond.
IN_COMPETITION: Final[Mapping[type, str]] = MappingProxyType(
    {
        events.ProjectOpened: "{place} is open. Its baseline scores {champion_score} on the training data.",
        events.SubmissionSettled: "{place} is settled: {outcome}.",
    }
)
NAMES: Final = frozenset(kind.__name__ for kind in WORDS)
REMINDER_NAMES: Final = frozenset(kind.__name__ for kind in REMINDERS)
_TEMPLATES: Final[Mapping[type, str]] = dict([*WORDS.items(), *REMINDERS.items()])
_TIMES: Final = frozenset({"deadline", "release_from", "claims_until", "turn_until"})


def describe(fact: Fact | Message | Reminder, subject: Subject, token: Address | None, *, is_retracted: bool) -> str:
    """Return the notification text for an event or reminder.

    `token` is the address of the currency that the project pays in, or None if it is unknown.
    """
    values = {name: _format_field(name, value, fact, token) for name, value in vars(fact).items()}
    template = (subject.is_competition and IN_COMPETITION.get(type(fact))) or _TEMPLATES[type(fact)]
    text = template.format(place=_describe_subject(subject), meaning=_explain_event(fact, token), **values).strip()
    return f"No longer true, because the chain was reorganised: {text}" if is_retracted else text


def build_link(portal_url: str, subject: Subject) -> str:
    """Return the URL of the portal page about a notification's subject."""
    base = portal_url.rstrip("/")
    if subject.project_id is None:
        return f"{base}/operators" if subject.operators else f"{base}/network"
    project = f"{base}/projects/{subject.project_id}"
    return project if subject.index is None else f"{project}/submissions/{subject.index}"


def _describe_subject(subject: Subject) -> str:
    if subject.project_id is None:
        return "A submission"
    if subject.index is None:
        return f"Project {subject.project_id}"
    return f"Submission {subject.index} of project {subject.project_id}"


def _explain_event(fact: Fact | Message | Reminder, token: Address | None) -> str:
    if isinstance(fact, events.SubmissionSettled):
        return explain_outcome(fact.outcome)
    if isinstance(fact, events.SubmissionReopened):
        return "" if fact.index == BASELINE else EXTENSION_DUE
    if not isinstance(fact, events.ClaimEnded):
        return ""
    if fact.is_winner:
        return "has won. `zarathustra account withdraw` pays out the reward."
    causes = {
        Outcome.IMPROVED: "its verdict was overturned in a dispute",
        Outcome.NOT_IMPROVED: "the operators did not confirm the claimed gain",
        Outcome.UNREVEALED: "its model was not entered and revealed in time",
    }
    cause = causes.get(fact.outcome, f"its outcome is {fact.outcome.name}")
    bond = f"{_format_amount(fact.lost, token)} of its bond is lost" if fact.lost else "Its bond is not lost"
    return f"has ended: {cause}. {bond}."


def _format_amount(amount: Wei, token: Address | None) -> str:
    return f"{amount} (smallest unit)" if token is None else format_payment(token, amount)


def _format_field(name: str, value: Any, fact: Fact | Message | Reminder, token: Address | None) -> str:
    if name == "amount":
        return _format_amount(Wei(value), token)
    if name in ("champion_score", "gain_lower_bound", "gain"):
        return format_score(Micro(value))
    if isinstance(value, Outcome):
        return value.name
    if name in _TIMES:
        return format_date(value)
    if isinstance(fact, events.Paused) and name == "until":
        return format_date(value - value % 60)
    if name == "reason":
        return _explain_reason(value)
    return format_data(value) if isinstance(value, bytes) else str(value)


def _explain_reason(code: str) -> str:
    """Return the explanation of a reason code. An unknown code is not echoed, because another operator sent it."""
    try:
        return Reason.from_code(code).long
    except KeyError:
        return ""
