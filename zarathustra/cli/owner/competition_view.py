"""The output of `project show` and `project list` for a competition, with scores in the metric's own unit."""

from collections.abc import Sequence
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.competition import Claim, ClaimStatus, Competition, Ending, Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.formatting.classes import HOST_GRADES_RULE
from zarathustra.core.formatting.competitions import OWNER_CAVEAT, describe_keeper
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.outcomes import SCORED
from zarathustra.core.project import SubmissionStatus
from zarathustra.formats.measures import Measure, format_number
from zarathustra.sdk.competitions.entry_rules import describe_entry_rules
from zarathustra.sdk.competitions.host.closing import describe_cancel_period
from zarathustra.sdk.competitions.prizes import add_baseline
from zarathustra.sdk.projects.listing import MAX_SHOWN, Entry, Listing, describe_progress, name_state
from zarathustra.sdk.projects.prize_and_bond import build_prize
from zarathustra.sdk.projects.winners import NOT_PAID, Winner

NO_VALUE: Final = "-"
GUARANTEE_CAVEAT: Final = "The host knows the test rows, and could win with an entry of its own."

Table = tuple[Sequence[str], Sequence[Sequence[object]]]


def describe_competition(
    found: Listing, competition: Competition, measure: Measure, luck: str, *, paid: Winner | None = None
) -> dict[str, str]:
    """Return a competition's phase, scores and terms, by label. `luck` says whether its winner may have been lucky."""
    project, details = found.project, competition.details
    rows = "a test set" if measure.test_rows is None else f"{measure.test_rows:,} rows"
    winner = f"submission {project.champion_index}, {measure.format_score(project.champion_score)} on the test set"
    is_lost = details.guaranteed and details.ending in (Ending.WITHHELD, Ending.UNUSABLE)
    is_early = competition.phase in (Phase.REGISTRATION, Phase.AWAITING_TEST_SET)
    caveat = GUARANTEE_CAVEAT if details.guaranteed else OWNER_CAVEAT
    prize = build_prize(project.params, details.guaranteed, found.token, measure)
    prize = add_baseline(prize, found.metadata, found.baseline_test_score)
    has_cancel_period = is_early and get_ruleset(competition).has_owner_deadlines
    host_grades = found.metadata is not None and found.metadata.host_grades and not prize.total
    hidden = "hidden" if host_grades or competition.phase.is_over else "hidden until after the deadline"
    entry_rules = describe_entry_rules(measure, margin=project.params.min_gain, invited_entries=competition.slots)
    is_decided = competition.phase.is_over and prize.total > 0
    described = {
        "status": name_state(project, competition),
        "competition": describe_progress(project, competition),
        "deadline": "" if competition.phase is Phase.REGISTRATION else format_date(competition.deadline),
        "test data": f"{rows}, {'released' if competition.has_data else hidden}",
        "grading": HOST_GRADES_RULE if host_grades else "",
        "trust": describe_keeper(found.metadata.released_by) if found.metadata and found.metadata.released_by else "",
        "baseline": _describe_baseline(found, measure),
        "champion": f"{winner}. {luck}".removesuffix(". ") if project.champion_index else "",
        "prize" if prize.total else "rules": str(paid or NOT_PAID) if is_decided else prize.describe(),
        "score to win": "" if competition.phase.is_over else prize.describe_winning_score(),
        **({} if is_decided else entry_rules),
        "forfeited": f"{found.format_amount(details.guaranteed)}, to the network's treasury" if is_lost else "",
        "licence": found.metadata.licence if found.metadata and prize.total else "",
        "can be cancelled": describe_cancel_period(competition) if has_cancel_period else "",
        "note": "" if competition.phase.is_over or not prize.total else caveat,
    }
    return {label: text for label, text in described.items() if text}


def format_best_score(found: Listing, measure: Measure) -> str:
    """Format the winner's score, or else the host's estimate of the baseline's."""
    score = found.project.champion_score if found.project.champion_index else _find_baseline_score(found)
    return measure.format_score(found.project.champion_score if score is None else score)


def list_claims(claims: Sequence[Claim], measure: Measure) -> Table:
    """Return the table of the best claims."""
    best = sorted(enumerate(claims, start=1), key=lambda pair: -pair[1].gain)[:MAX_SHOWN]
    words = {status: status.name for status in ClaimStatus}
    if any(one.status is ClaimStatus.WON for one in claims):
        words[ClaimStatus.STANDING] = "OUTRANKED"
    rows = [
        (number, format_address(one.author), measure.format_gain(one.gain), words[one.status]) for number, one in best
    ]
    return ("claim", "author", "claimed gain", "status"), rows


def list_submissions(found: Listing, measure: Measure) -> Table:
    """Return the table of the entrants' models that operators have been asked to verify."""
    names = ("#", "status", "outcome", measure.name, "gain" if measure.is_plain_gain else "proven gain")
    return names, [_describe_submission(one, measure) for one in found.submissions if one.index != BASELINE_INDEX]


def _describe_submission(entry: Entry, measure: Measure) -> tuple[object, ...]:
    submission, scores = entry.submission, (NO_VALUE, NO_VALUE)
    if submission.outcome in SCORED:
        value = format_number(measure.to_value(submission.challenger_score))
        scores = value, measure.format_gain(submission.gain_lower_bound)
    outcome = submission.outcome.name if submission.status is SubmissionStatus.FINAL else NO_VALUE
    return entry.index, submission.status.name, outcome, *scores


def _find_baseline_score(found: Listing) -> int | None:
    if found.baseline_test_score is not None:
        return found.baseline_test_score
    return found.metadata.baseline_score if found.metadata else None


def _describe_baseline(found: Listing, measure: Measure) -> str:
    if (score := _find_baseline_score(found)) is not None:
        source = ", by the host's estimate" if found.baseline_test_score is None else " on the test set"
        return measure.format_score(score) + source
    project = found.project
    is_scored = project.head > BASELINE_INDEX and not project.champion_index
    return f"{measure.format_score(project.champion_score)} on training rows" if is_scored else ""
