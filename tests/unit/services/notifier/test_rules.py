"""Tests for the notifier's rules file: event matching, delivery times and validation."""

from pathlib import Path

import pytest

from services.notifier.handlers import TOLD_FACTS
from services.notifier.message_texts import NAMES, WORDS
from services.notifier.rules import Rule, Subject, load_rules
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId

ALICE, BOB = Address(b"\xa1" * 20), Address(b"\xb0" * 20)
TOKEN = "slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ"
CHANNEL = f'[channels.team]\nurl = "{TOKEN}"\n'
RULE = '[rules.one]\nchannel = "team"\n'
HOUR_MS, MINUTE_MS = 3_600_000, 60_000
MIDNIGHT_MS = 20_000 * 24 * HOUR_MS


def load(tmp_path: Path, text: str) -> Rule:
    path = tmp_path / "rules.toml"
    path.write_text(text)
    rules = load_rules(path, known=NAMES, default=frozenset({"SubmissionSettled"}))
    assert rules.channels["team"].url.reveal() == TOKEN
    return rules.rules["one"]


def test_every_actionable_event_has_a_message_template() -> None:
    assert set(WORDS) >= TOLD_FACTS


def test_rule_with_only_a_channel_matches_the_actionable_events(tmp_path: Path) -> None:
    rule = load(tmp_path, CHANNEL + RULE)
    assert rule.covers("SubmissionSettled", Subject(ProjectId(1), 2, ALICE))
    assert not rule.covers("SubmissionCommitted", Subject(ProjectId(1), 2, ALICE))


@pytest.mark.parametrize(
    ("condition", "covered", "other"),
    [
        ("projects = [1]", Subject(ProjectId(1)), Subject(ProjectId(2))),
        (f'contributors = ["0x{ALICE.hex()}"]', Subject(contributor=ALICE), Subject(contributor=BOB)),
        (f'operators = ["0x{ALICE.hex()}"]', Subject(operators=frozenset({ALICE, BOB})), Subject(contributor=ALICE)),
    ],
)
def test_rule_matches_only_subjects_that_meet_its_filter(
    tmp_path: Path, condition: str, covered: Subject, other: Subject
) -> None:
    rule = load(tmp_path, f"{CHANNEL}{RULE}{condition}")
    assert rule.covers("SubmissionSettled", covered)
    assert not rule.covers("SubmissionSettled", other)
    assert not rule.covers("SubmissionSettled", Subject())


def test_quiet_hours_end_exactly_at_the_configured_time(tmp_path: Path) -> None:
    rule = load(tmp_path, f'{CHANNEL}{RULE}quiet_hours = "00:00-07:00"')
    end_ms = MIDNIGHT_MS + 7 * HOUR_MS
    assert [rule.compute_due_ms(end_ms + moment_ms) for moment_ms in (-1, 0, 1)] == [end_ms, end_ms, end_ms + 1]


def test_times_are_parsed_as_minutes_of_the_day(tmp_path: Path) -> None:
    rule = load(tmp_path, f'{CHANNEL}{RULE}quiet_hours = "22:30-07:15"\ndigest_minutes = 1440')
    assert (rule.quiet_hours, rule.digest_minutes) == ((22 * 60 + 30, 7 * 60 + 15), 24 * 60)


def test_url_file_is_read_relative_to_the_rules_file(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text(TOKEN + "\n")
    load(tmp_path, f'[channels.team]\nurl_file = "secret"\n{RULE}')


@pytest.mark.parametrize(
    ("quiet_hours", "digest_minutes", "heard_minute", "due_minute"),
    [
        ("", 0, 90, 90),
        ("22:00-07:00", 0, 12 * 60, 12 * 60),
        ("22:00-07:00", 0, 6 * 60 + 59, 7 * 60),
        ("22:00-07:00", 0, 7 * 60, 7 * 60),
        ("22:00-07:00", 0, 23 * 60, 31 * 60),
        ("12:00-13:00", 0, 12 * 60, 13 * 60),
        ("", 60, 90, 120),
        ("", 60, 120, 180),
        ("22:00-07:00", 60, 21 * 60 + 30, 31 * 60),
    ],
)
def test_messages_wait_for_the_end_of_quiet_hours_and_digest_periods(
    tmp_path: Path, quiet_hours: str, digest_minutes: int, heard_minute: int, due_minute: int
) -> None:
    quiet = f'quiet_hours = "{quiet_hours}"\n' if quiet_hours else ""
    rule = load(tmp_path, f"{CHANNEL}{RULE}{quiet}digest_minutes = {digest_minutes}")
    due_ms = rule.compute_due_ms(MIDNIGHT_MS + heard_minute * MINUTE_MS)
    assert due_ms == MIDNIGHT_MS + due_minute * MINUTE_MS


@pytest.mark.parametrize(
    ("text", "word"),
    [
        ("", "channels"),
        ("[", "read the rules"),
        (CHANNEL, "rules"),
        (CHANNEL + "[rules]\none = 1", "rules"),
        (CHANNEL + '[rules]\none = 1\n[rules.two]\nchannel = "team"', "at least one table [rules.NAME]"),
        ("channels = 5\n" + RULE, "at least one table [channels.NAME]"),
        ("[channels]\n" + RULE, "at least one table [channels.NAME]"),
        ("colour = 1\n" + CHANNEL + RULE, "the file has an unknown name 'colour'"),
        (CHANNEL + "colour = 1\n" + RULE, "channels.team has an unknown name 'colour'"),
        (CHANNEL + '[rules.one]\nchannel = "other"', "rules.one.channel"),
        (CHANNEL + RULE + 'facts = ["SubmissionSetled"]', "SubmissionSetled"),
        (CHANNEL + RULE + "facts = []", "rules.one.facts"),
        (CHANNEL + RULE + 'project = "1"', "unknown name 'project'"),
        (CHANNEL + RULE + 'projects = ["1"]', "rules.one.projects"),
        (CHANNEL + RULE + "projects = [true]", "rules.one.projects"),
        (CHANNEL + RULE + 'facts = "SubmissionSettled"', "a list of names"),
        (CHANNEL + RULE + 'operators = ["0x12"]', "rules.one.operators"),
        (CHANNEL + RULE + 'quiet_hours = "22:00"', "rules.one.quiet_hours"),
        (CHANNEL + RULE + 'quiet_hours = "22:00-24:00"', "rules.one.quiet_hours"),
        (CHANNEL + RULE + 'quiet_hours = "22:60-07:00"', "rules.one.quiet_hours"),
        (CHANNEL + RULE + "digest_minutes = -1", "rules.one.digest_minutes"),
        (CHANNEL + RULE + "digest_minutes = 1441", "rules.one.digest_minutes"),
        (CHANNEL + "secret = 5\n" + RULE, "channels.team.secret"),
        ("[channels.team]\n" + RULE, "channels.team.url"),
        ('[channels.team]\nurl = ""\n' + RULE, "channels.team.url"),
        ("[channels.team]\nurl_file = 5\n" + RULE, "channels.team.url"),
        ('[channels.team]\nurl_file = "none"\n' + RULE, "channels.team.url_file"),
    ],
)
def test_invalid_rules_file_error_names_the_key_and_leaks_no_token(tmp_path: Path, text: str, word: str) -> None:
    with pytest.raises(Invalid) as caught:
        load(tmp_path, text)
    assert caught.value.reason is Reason.BAD_SETTING
    assert word in str(caught.value)
    assert "TIiajkdnlazkcOXrIdevi7FQ" not in str(caught.value)
