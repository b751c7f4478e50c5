"""The text of notifications: a template for each event and reminder, and links to the portal."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from services.notifier.reminders import ClaimDue, ExtensionDue, ReleaseDue, Reminder, TurnStarted
from services.notifier.rules import Subject
from services.notifier.subjects import BASELINE
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core import events, messages
from zarathustra.core.competition import Ending, Phase
from zarathustra.core.events import Fact
from zarathustra.core.formatting.amounts import ETH, Token, format_score
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.formatting.explanations import explain_outcome, explain_refused_win, explain_returned
from zarathustra.core.messages import Message
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Micro, Wei
from zarathustra.formats.gain_texts import explain_miss, name_distance
from zarathustra.formats.measures import Measure

RESUME: Final = "`zarathustra submission resume --wait`"

RELEASE: Final = "`zarathustra project release-test-set {project_id}`"

EXTENSION_DUE: Final = (
    "If that task expires too, the entry is public and loses its place in the queue. If it is yours: since contracts"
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
        events.ProjectOpened: "{place} is open for submissions: see `zarathustra project show {project_id}`.",
        events.MetadataChanged: "{place} was updated: see `zarathustra project updates {project_id}`.",
        events.ProjectClosed: "{place} is closed.",
        events.ProjectSuspended: "{place} is suspended: its own artefacts failed.",
        events.ProjectCancelled: "{place} is cancelled: its baseline could not be scored.",
        events.SubmissionCommitted: "{place} is committed.",
        events.SubmissionRevealed: "{place} is revealed.",
        events.SubmissionOffered: "{place} is offered at a price of {price}. Only operators can read it until it wins.",
        events.SubmissionReturned: "{place} is overtaken. {meaning}",
        events.SubmissionReopened: "{place} has no verdict yet and gets another task. {meaning}",
        events.SubmissionExtended: "{place}: further tasks were prepaid: {tasks}.",
        events.SubmissionSettled: "{place} is settled: {outcome}. {meaning}",
        events.ModelImproved: "{place} is the new champion{meaning}.",
        events.KeyAwaited: (
            "{place}: the reward of {amount} waits for the model's key, which operators publish shortly. Without it,"
            f" anybody can undo the win from block {{until}} on. If it is yours, {RESUME} publishes the key too."
        ),
        events.KeyPublished: "{place}: its key is published, so anybody can download the model.",
        events.WinUndone: (
            "{place}: its win is undone, because its key or that of the champion it beat was not published in time."
            " The model stays secret, so it can be submitted again."
        ),
        events.ChampionRestored: "{place} is the champion again.",
        events.RewardWithheld: "{place}: the reward of {amount} is withheld until block {until}.",
        events.RewardDisputed: "{place}: {disputer} disputes the reward.",
        events.RewardPaid: "{place}: the reward of {amount} was paid.",
        events.RewardReturned: "{place}: the reward of {amount} went back to the project.",
        events.BondSlashed: "{place}: {amount} of its bond or prepaid fees went to the treasury.",
        events.CompetitionOpened: "{place} is a competition on a hidden test set. Register your entry by {deadline}.",
        events.GuaranteeOffered: "{place}: {meaning}",
        events.CheckStarted: "Project {project_id}: the test set is released. Claims open once it is checked.",
        events.CheckEnded: "{place} {meaning}",
        events.DeadlineExtended: "{place}: the host has extended the deadline to {deadline}.",
        events.PeriodProlonged: "{place}: because of an outage, {meaning} now lasts until {until}.",
        events.CompetitionEnded: "{place} has ended without a winner: {meaning}",
        events.ClaimPaidFor: "{place}: {payer} paid the bond for claim {number}, and gets any refund.",
        events.ModelRegistered: "{place}: an entry was registered for {author}.",
        events.HoldoutReleased: (
            f"{{place}}: the test set is released, and claims are open. Entrants: run {RESUME} by {{claims_until}} to"
            " score your entry, and to claim the prize if it beats the baseline. A relayer that holds your entry"
            " does that for you."
        ),
        events.ClaimMade: "{place}: {author} claims a gain of at least {gain} (claim {number}).",
        events.ClaimMoved: (
            "{place}: {payer} moved claim {number} to an entry of {author}, with a gain of at least {gain}. The entry"
            " that it backed before needs another claim to win."
        ),
        events.BondAdded: "{place}: a further bond of {amount} was paid for claim {number}, to buy more evaluations.",
        events.PayeeSet: "{place}: if {author} wins, the prize goes to {payee}.",
        events.InvitationsRequired: "{place} is by invitation. Entries that count for each account: {slots}.",
        events.EntrantJoined: "{place}: {author} has used a join code.",
        events.EntriesChosen: "{place}: {author} has chosen the entries that count. They replace its earlier ones.",
        events.ClaimEntered: "{place} was entered for claim {number}.",
        events.ClaimRequeued: "{place}: claim {number} got no verdict. It keeps its rank and gets a new turn.",
        events.ClaimEnded: "{place}: claim {number} of {author} {meaning}",
        events.ClaimRefunded: "{place}: {amount} of the bond for claim {number} was refunded.",
        messages.TaskStalled: "{place}: an attempt failed. {reason}",
    }
)
REMINDERS: Final[Mapping[type[Reminder], str]] = MappingProxyType(
    {
        ReleaseDue: (
            f"{{place}}: entrants have been waiting for the test set since {{release_from}}. Host: run {RELEASE}"
            "{meaning}."
        ),
        ClaimDue: (
            f"{{place}}: the claim period ends at {{claims_until}}. If you registered an entry, and have neither"
            f" scored it nor left it with a relayer, run {RESUME} before then."
        ),
        TurnStarted: (
            f"{{place}}: claim {{number}} is now the best, so it is the turn of {{author}}. Run {RESUME} by"
            " {turn_until} to enter and reveal your entry, or your claim fails and you can lose your bond. A"
            " relayer that paid the bond does that for you."
        ),
        ExtensionDue: (
            f"{{place}}: operators have still given no verdict on claim {{number}}. Run {RESUME} to prepay another"
            " evaluation, or the claim may expire, which loses its bond and the prize."
        ),
    }
)
WITH_SEALED_MODELS: Final[Mapping[type, str]] = MappingProxyType(
    {events.SubmissionRevealed: "{place} is ready for its evaluation."}
)
# A sealed model loses nothing by an expiry, so its contributor need not prepay further tasks.
FOR_OFFER: Final[Mapping[type, str]] = MappingProxyType(
    {**WITH_SEALED_MODELS, events.SubmissionReopened: "{place} has no verdict yet and gets another task."}
)
# In a competition the baseline's first score is not the one to beat, and `ClaimEnded` says what becomes of the bond.
IN_COMPETITION: Final[Mapping[type, str]] = MappingProxyType(
    {
        events.ProjectOpened: "{place} is open for entries.",
        events.SubmissionSettled: "{place} is settled: {outcome}.",
        events.RewardWithheld: "{place}: the prize of {amount} is held until block {until}, for disputes.",
        events.RewardPaid: "{place}: the prize of {amount} was paid.",
        events.RewardReturned: "{place}: the prize of {amount} went back to the project.",
    }
)
# With a checked test set, a claim has days of free tasks, and `ExtensionDue` says when they run out.
WITH_CHECK: Final[Mapping[type, str]] = MappingProxyType(
    {**IN_COMPETITION, events.SubmissionReopened: "{place} has no verdict yet and gets another task."}
)
IN_CLASS: Final[Mapping[type, str]] = MappingProxyType(
    {
        **WITH_CHECK,
        events.GuaranteeOffered: "{place} has no prize. Relayers rank its entries once the test set is released.",
        events.HoldoutReleased: (
            "{place}: the test set is released, and relayers are ranking the entries."
            " `zarathustra project leaderboard {project_id}` shows the result. If no relayer has your entry, run"
            f" {RESUME} before {{claims_until}}."
        ),
    }
)
IN_GRADED_CLASS: Final[Mapping[type, str]] = MappingProxyType(
    {
        **IN_CLASS,
        events.GuaranteeOffered: "{place} has no prize. Its host grades the entries that count.",
        events.CompetitionEnded: "{place} is over. Its host grades the entries that count.",
    }
)
PERIODS: Final = {
    Phase.AWAITING_TEST_SET: "the time to release the test set",
    Phase.CLAIMS: "the claim period",
    Phase.TURN: "the best claimant's turn",
}
ENDINGS: Final = {
    Ending.WITHHELD: "operators did not get the test set in time",
    Ending.UNUSABLE: "the baseline could not be scored on the test set",
    Ending.UNCHECKED: "operators gave no verdict on the test set",
    Ending.ABANDONED: "the network could not run it for too long",
}
NAMES: Final = frozenset(kind.__name__ for kind in WORDS)
REMINDER_NAMES: Final = frozenset(kind.__name__ for kind in REMINDERS)
_TEMPLATES: Final[Mapping[type, str]] = dict([*WORDS.items(), *REMINDERS.items()])
_TIMES: Final = frozenset({"deadline", "release_from", "claims_until", "turn_until", "release_until"})


def describe(
    fact: Fact | Message | Reminder,
    subject: Subject,
    token: Token | None,
    *,
    is_retracted: bool,
    measure: Measure | None = None,
) -> str:
    """Return the notification text for an event or reminder.

    `token` is the currency that the project pays in, or None if the project is unknown. Without `measure`, a
    verdict has no numbers, because on-chain scores may be scaled or logarithmic.
    """
    values = {name: _format_field(name, value, fact, token) for name, value in vars(fact).items()}
    template = _choose_wording(subject).get(type(fact)) or _TEMPLATES[type(fact)]
    meaning = _explain_event(fact, token, subject.payee)
    if isinstance(fact, events.SubmissionSettled):
        meaning = _explain_verdict(fact, subject, measure, token)
    if isinstance(fact, events.SubmissionReturned):
        meaning = _explain_return(fact, subject, token or Token(ZERO_ADDRESS))
    if isinstance(fact, events.ModelImproved) and measure:
        # With a goal, the gain may be cumulative, and is then not one over the previous champion.
        claim = "better by at least" if measure.goal is None else "and is paid for a gain of"
        meaning = f", {claim} {measure.format_gain(fact.gain_lower_bound)} in {name_distance(measure)}"
    if subject.is_graded_by_host and isinstance(fact, events.CheckEnded) and fact.release_until:
        meaning = "has failed: operators could not download the files. The host's grades do not depend on it."
    text = template.format(place=_describe_subject(subject), meaning=meaning, **values).strip()
    return f"No longer true, because the chain was reorganised: {text}" if is_retracted else text


def build_link(portal_url: str, subject: Subject) -> str:
    """Return the URL of the portal page about a notification's subject."""
    base = portal_url.rstrip("/")
    if subject.project_id is None:
        return f"{base}/operators" if subject.operators else f"{base}/network"
    project = f"{base}/projects/{subject.project_id}"
    return project if subject.index is None else f"{project}/submissions/{subject.index}"


def _choose_wording(subject: Subject) -> Mapping[type, str]:
    """Return the templates that replace the usual ones for this kind of project or submission."""
    if subject.is_class:
        return IN_GRADED_CLASS if subject.is_graded_by_host else IN_CLASS
    if subject.has_check:
        return WITH_CHECK
    if subject.is_competition:
        return IN_COMPETITION
    if subject.price is not None:
        return FOR_OFFER
    return WITH_SEALED_MODELS if subject.sealed_terms else {}


def _describe_subject(subject: Subject) -> str:
    if subject.project_id is None:
        return "A submission"
    if subject.index is None:
        return f"Project {subject.project_id}"
    if subject.is_check:
        return f"The check of project {subject.project_id}'s test set"
    return f"Submission {subject.index} of project {subject.project_id}"


def _explain_event(fact: Fact | Message | Reminder, token: Token | None, payee: Address | None) -> str:
    match fact:
        case events.SubmissionReopened():
            return "" if fact.index == BASELINE else EXTENSION_DUE
        case events.ClaimEnded() if payee:
            return f"has won. The prize is credited to {format_data(payee)}."
        case events.ClaimEnded():
            return _explain_claim(fact, token)
        case events.PeriodProlonged():
            return PERIODS.get(fact.phase, "the current period")
        case _:
            return _explain_owners_duty(fact, token)


def _explain_return(fact: events.SubmissionReturned, subject: Subject, token: Token) -> str:
    return explain_returned(fact, token, is_plain=subject.price is None)


def _explain_verdict(
    fact: events.SubmissionSettled, subject: Subject, measure: Measure | None, token: Token | None
) -> str:
    champion, challenger = fact.champion_score, fact.challenger_score
    if fact.index == BASELINE:
        return "The baseline is accepted." if fact.outcome is Outcome.NOT_IMPROVED else explain_outcome(fact.outcome)
    if fact.outcome is Outcome.NOT_IMPROVED:
        return explain_outcome(fact.outcome, miss=_explain_miss(fact, subject, measure, token))
    meaning = explain_outcome(fact.outcome, is_sealed=subject.sealed_terms is not None)
    if measure and fact.outcome in SCORED:
        return f"The test gave {measure.format_change(champion, challenger)}. {meaning}"
    return meaning


def _explain_miss(
    fact: events.SubmissionSettled, subject: Subject, measure: Measure | None, token: Token | None
) -> str:
    terms, bound = subject.sealed_terms, fact.gain_lower_bound
    if terms and token and subject.price is not None and bound >= terms.min_gain:
        return explain_refused_win(terms, gain=bound, price=subject.price, token=token)
    return explain_miss(
        measure, champion=fact.champion_score, challenger=fact.challenger_score, bound=bound, min_gain=subject.min_gain
    )


def _explain_owners_duty(fact: Fact | Message | Reminder, token: Token | None) -> str:
    """Explain an event or reminder about the guarantee and the release of the test set; empty for any other."""
    match fact:
        case events.GuaranteeOffered() if fact.guaranteed:
            guarantee = f"the best entry that beats the baseline wins at least {_format_amount(fact.guaranteed, token)}"
            return f"{guarantee}. The competition cannot be called off after {format_date(fact.cancel_until)}."
        case events.GuaranteeOffered():
            return "nothing is guaranteed, so the host can call the competition off until it releases the test set."
        case ReleaseDue() if fact.release_until:
            loss = (
                f"you forfeit {_format_amount(fact.guaranteed, token)}" if fact.guaranteed else "the competition ends"
            )
            return f" by {format_date(fact.release_until)}, or {loss}"
        case events.CheckEnded() if fact.release_until:
            retry = f"run {RELEASE.format(project_id=fact.project_id)} again by {format_date(fact.release_until)}"
            return f"has failed: operators could not download the files. Host: {retry}, or it counts as withheld."
        case events.CheckEnded():
            return "has passed." if fact.outcome is Outcome.NOT_IMPROVED else f"has failed: {fact.outcome.name}."
        case events.CompetitionEnded():
            loss = f" The host forfeits {_format_amount(fact.forfeited, token)}." if fact.forfeited else ""
            return f"{ENDINGS.get(fact.ending, fact.ending.name)}.{loss}"
        case _:
            return ""


def _explain_claim(fact: events.ClaimEnded, token: Token | None) -> str:
    if fact.is_winner:
        option = "" if token is None or token == ETH else f" --token {format_data(token.address)}"
        return f"has won. `zarathustra account withdraw{option}` pays out the prize."
    causes = {
        Outcome.IMPROVED: "its verdict was overturned in a dispute",
        Outcome.NOT_IMPROVED: "the operators did not confirm the claimed gain",
        Outcome.UNREVEALED: "its entry was not revealed in time",
        Outcome.UNAVAILABLE: "the operators could not download its entry",
        Outcome.EXPIRED: "the operators gave no verdict in time",
    }
    cause = causes.get(fact.outcome, f"its outcome is {fact.outcome.name}")
    bond = f"{_format_amount(fact.lost, token)} of its bond is lost" if fact.lost else "Its bond is not lost"
    return f"has ended: {cause}. {bond}."


def _format_amount(amount: Wei, token: Token | None) -> str:
    return f"{amount} (smallest unit)" if token is None else token.format(amount)


def _format_field(name: str, value: Any, fact: Fact | Message | Reminder, token: Token | None) -> str:
    if name in ("amount", "price"):
        return _format_amount(Wei(value), token)
    if name == "gain":
        return format_score(Micro(value))
    if isinstance(value, Outcome):
        return value.name
    if name in _TIMES or (isinstance(fact, events.PeriodProlonged) and name == "until"):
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
