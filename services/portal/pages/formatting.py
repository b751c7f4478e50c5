"""Jinja filters that format amounts, times and statuses, and summarize a project in a sentence."""

import re
from datetime import datetime
from typing import Final

from markupsafe import Markup

from services.portal.pages.goal import find_goal
from services.portal.pages.metric import find_metric
from services.portal.projection.reads.clock import ChainClock
from services.portal.schemas import (
    Claim,
    Competition,
    DataSource,
    Project,
)
from services.portal.tokens import format_token_amount
from zarathustra.chain.contract_releases import Release
from zarathustra.core.competition import ClaimStatus, Phase
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT, describe_counting
from zarathustra.core.formatting.competitions import describe_keeper
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.project import RewardRule
from zarathustra.core.timeline import count_attempts_from_one
from zarathustra.formats.entry_traits import PREDICTIONS
from zarathustra.formats.measures import OWN_CODE, Measure
from zarathustra.legacy.competitions.texts import describe_weaker_rules
from zarathustra.starter_kit.prize import describe_guarantee

MINUTE, HOUR, DAY = 60, 3_600, 86_400
LONG: Final = 10 * DAY  # longer durations are shown in whole days
UNITS: Final = ((DAY, "d", HOUR, "h"), (HOUR, "h", MINUTE, "min"), (MINUTE, "min", 1, "s"), (1, "s", 1, ""))
TEST_DATA: Final = {
    DataSource.GENERATED: "generated test data",
    DataSource.PUBLIC: "public test rows",
    DataSource.GATE: "test data from a gate",
    DataSource.HIDDEN: "hidden test set",
    DataSource.UNKNOWN: "tested by the owner's code",
}
PHASES: Final = {
    Phase.NONE.name: "not opened yet",
    Phase.REGISTRATION.name: "registration open",
    Phase.AWAITING_TEST_SET.name: "awaiting test set",
    Phase.CHECKING.name: "checking test set",
    Phase.CLAIMS.name: "claims open",
    Phase.TURN.name: "awaiting reveal",
    Phase.VERIFICATION.name: "verifying",
    Phase.WON.name: "won",
    Phase.NO_WINNER.name: "no winner",
}
# Why a claim failed, by its outcome.
FAILURES: Final = {
    "IMPROVED": "overturned",
    "NOT_IMPROVED": "false",
    "WORSE": "false",
    "UNREVEALED": "not revealed",
    "EXPIRED": "no verdict",
}


def format_raw_score(score: int | None, decimals: int = 4) -> str:
    """Format a raw on-chain score, which is in millionths, as a decimal number."""
    return "–" if score is None else f"{score / 1_000_000:.{decimals}f}".replace("-", "−")


def format_max_reward(project: Project) -> str:
    """Format the most that a project pays a winner now."""
    return format_token_amount(project.best_reward, project.token, project.unit)


def invite(project: Project) -> str:
    """Write the sentence under a project's title: the score to beat and the prize, or why nothing can be won."""
    if project.competition is not None:
        return _write_competition_tagline(project, project.competition)
    if project.obstacle or project.champion_score is None:
        return f"Nothing can be won now: {project.obstacle or 'there is no champion yet'}."
    if goal := find_goal(project):
        return goal.invitation
    metric = find_metric(project)
    champion = f"the champion's {metric.name} of {metric.value(project.champion_score)}"
    return f"Beat {champion} by {metric.gain(project.terms.min_gain)} and win {_show_reward(project)}."


def _show_reward(project: Project) -> str:
    return ("" if project.terms.reward_rule == RewardRule.FIXED.name else "up to ") + format_max_reward(project)


def _write_competition_tagline(project: Project, competition: Competition) -> str:
    metric = find_metric(project)
    prize, winner = competition.prize, competition.winner
    if winner is not None:
        paid = format_token_amount(winner.reward, project.token, project.unit)
        scores = f"from {metric.value(winner.champion_score)} to {metric.value(winner.challenger_score)}"
        return f"The winner improved the baseline's {metric.name} {scores}, and won {paid}."
    if competition.ending or competition.deadline is None:
        return f"{capitalize(project.obstacle)}."
    rule = prize.rule if prize else f"The best entry that beats the baseline wins {_show_reward(project)}."
    if project.is_class:
        rule = f"Entries are ranked by their {metric.name} on the hidden test set."
    return f"{rule} {capitalize(project.obstacle)}." if project.obstacle else rule


def describe_default_entries(project: Project) -> str:
    """Return which of an account's entries count in a competition, unless it picks others."""
    slots = (project.competition.slots if project.competition else 0) or KEPT_PER_ACCOUNT
    return describe_counting(slots, counts_best=bool(project.about and project.about.counts_best))


def describe_promise(project: Project, release: Release) -> str:
    """Say whether a competition can be called off; empty for any other project, or if it is not running."""
    competition = project.competition
    if competition is None or competition.deadline is None or Phase[competition.phase].is_over:
        return ""
    if not competition.has_check or competition.cancel_until is None:
        return describe_weaker_rules(release)
    if project.is_class:
        return ""
    if competition.claims_until:
        return "This competition cannot be called off any more."
    guaranteed = format_token_amount(competition.guaranteed, project.token, project.unit)
    return describe_guarantee(
        guaranteed if int(competition.guaranteed) else None, format_utc_time(competition.cancel_until)
    )


def format_test_data_label(project: Project) -> str:
    """Return a short label for the source of a project's test data."""
    is_released = project.test_data is DataSource.HIDDEN and project.competition and project.competition.test_set_digest
    return "test set released" if is_released else TEST_DATA[project.test_data]


def describe_test_data(project: Project) -> str:
    """Return where a project's test data come from, and who can know them in advance."""
    measure = project.measure
    if measure is None:
        return "Unknown: this website has not been able to read the evaluator."
    samples = f"{project.terms.rounds * measure.samples:,} samples"
    match project.test_data:
        case DataSource.GENERATED if measure.kind == OWN_CODE:
            return "Generated by the owner's Python code, from a random seed that is chosen after a submission."
        case DataSource.GENERATED:
            return f"Generated for each submission: {samples}, from a random seed that is chosen afterwards."
        case DataSource.PUBLIC:
            return (
                f"Public. Each submission is scored on {samples} from the {measure.rows:,} rows that anyone can "
                "download. Contributors can memorize them, so a good score does not prove that a model generalizes."
            )
        case DataSource.HIDDEN:
            return _describe_test_set(project, measure)
        case DataSource.GATE:
            return (
                "Named for each submission by the project's gate, a contract that the owner chose. This website cannot "
                "tell who knows that file in advance."
            )
        case DataSource.UNKNOWN:
            return (
                "The owner's Python code decides, from a random seed and data.safetensors. That public file may hold "
                "packages, a vocabulary or data. Contributors can memorize any data, so read the evaluator before you "
                "trust a score."
            )


def _describe_test_set(project: Project, measure: Measure) -> str:
    keeper = project.about.released_by if project.about else ""
    is_released = project.competition and project.competition.test_set_digest
    if keeper:
        state = "are public now" if is_released else "are hidden from entrants"
        return f"The labels of the {measure.test_rows:,} test rows {state}. {describe_keeper(keeper)}"
    if project.entry is PREDICTIONS:
        state = "were hidden until registration had closed" if is_released else "are known only to the host"
        return f"The inputs are public. The labels of the {measure.test_rows:,} test rows {state}."
    if is_released:
        return (
            f"Hidden until registration had closed. The host has since released the {measure.test_rows:,} test "
            "rows. Only models that were registered before that count."
        )
    if project.is_graded_by_host:
        return f"Only the host has the {measure.test_rows:,} test rows, and may keep them secret."
    release_from = project.competition.release_from if project.competition else None
    until = f"{format_utc_time(release_from)} at the earliest" if release_from else "registration has closed"
    return f"Hidden until {until}. Only the host has the {measure.test_rows:,} test rows."


def describe_claim(claim: Claim, phase: str) -> str:
    """Return the badge text for the status of a competition claim, such as "unverified"."""
    if claim.status == ClaimStatus.STANDING.name:
        return "unverified" if claim.submission_index is None or Phase[phase].is_over else "being verified"
    if claim.status == ClaimStatus.WON.name:
        return "verified winner"
    return FAILURES.get(claim.outcome or "", format_status(claim.outcome or claim.status))


def format_message_html(text: str) -> Markup:
    """Convert one of our own messages to HTML, with the text between backticks as code."""
    parts = text.split("`")
    return Markup("").join(
        Markup("<code>{}</code>").format(part) if place % 2 else part for place, part in enumerate(parts)
    )


def remove_non_xml(text: str) -> str:
    """Remove the characters that XML forbids even if they are escaped. One of them would break a whole feed."""
    return re.sub(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]", "", text)


def format_step(text: str) -> str:
    """Reword a timeline step for a page: outcomes in lower case, and attempts counted from 1."""
    text = count_attempts_from_one(text)
    return capitalize(re.sub(r"(?<=^settled: )\w+", lambda outcome: format_status(outcome[0]), text))


def format_utc_time(at: datetime) -> str:
    """Format a time in UTC, such as "8 Jan 2027, 05:28 UTC"."""
    return f"{at:%-d %b %Y, %H:%M} UTC"


def format_duration(seconds: float | None) -> str:
    """Format a duration in its two largest units, such as "1 h 5 min"."""
    if seconds is None:
        return ""
    whole = int(seconds)
    size, name, smaller, name_of_smaller = next((unit for unit in UNITS if whole >= unit[0]), UNITS[-1])
    rest = 0 if whole >= LONG else whole % size // smaller
    return f"{whole // size:,} {name}" + (f" {rest} {name_of_smaller}" if rest else "")


def format_submission_name(index: int) -> str:
    """Return a submission's display name. Number 0 is the owner's baseline."""
    return f"Submission {index}" if index else "Baseline"


def format_status(name: str) -> str:
    """Format an enum name as words: NOT_IMPROVED becomes "not improved"."""
    return name.replace("_", " ").lower()


def format_reward_status(name: str) -> str:
    """Format a reward's status. The contracts call it paid once it is credited, even if it is not withdrawn yet."""
    return "credited" if name == "PAID" else format_status(name)


def estimate_seconds_left(project: Project, clock: ChainClock) -> float | None:
    """Estimate how long the project still accepts submissions; None if that is unknown."""
    if project.status not in ("OPEN", "BASELINE"):
        return 0.0
    if clock.block is None or clock.block_at is None:
        return None
    if project.competition is not None and project.competition.deadline is not None:
        return max(0.0, (project.competition.deadline - clock.block_at).total_seconds())
    return max(0.0, (project.open_until - clock.block) * clock.block_seconds)
