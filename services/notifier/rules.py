"""Parses the notification rules: a TOML file, read at startup, that maps events to channels.

    [channels.team]
    url = "slack://…"                    an Apprise URL: slack://, discord://, tgram://, mailtos:// and many more
    [channels.office]
    url = "https://example.org/hook"     with a secret, a receiver of signed webhooks
    secret = "whsec_…"

    [rules.results]
    channel = "team"
    facts = ["SubmissionSettled"]        event types; this and all keys below are optional
    projects = [1, 2]                    only these projects
    contributors = ["0x…"]               only submissions and claims of these accounts
    operators = ["0x…"]                  only these operators
    quiet_hours = "22:00-07:00"          UTC; messages are held until the quiet hours end
    digest_minutes = 60                  combine the events of this many minutes into one message

Instead of `url` and `secret`, `url_file` and `secret_file` give paths relative to the rules file.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.core.config_files import decode_text, parse_toml
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import RewardSchedule
from zarathustra.core.types import Address, ProjectId
from zarathustra.runtime.settings import Secret
from zarathustra.system.manual import link_pages

MINUTE_MS: Final = 60_000
DAY_MINUTES: Final = 24 * 60
CHANNEL_NAMES: Final = frozenset({"url", "url_file", "secret", "secret_file"})


@dataclass(frozen=True)
class Channel:
    """A notification destination: a signed webhook if it has a secret, otherwise an Apprise URL."""

    name: str
    url: Secret
    secret: Secret | None = None

    @property
    def is_webhook(self) -> bool:
        """Whether the channel is a signed webhook rather than an e-mail or chat channel."""
        return self.secret is not None


@dataclass(frozen=True)
class Subject:
    """The project, submission and people that an event concerns, as far as they are known."""

    project_id: ProjectId | None = None
    index: int | None = None  # of a submission
    contributor: Address | None = None
    operators: frozenset[Address] = frozenset()
    people: frozenset[Address] = frozenset()  # in a competition: those who must act, or whose claim it is
    is_competition: bool = False
    has_check: bool = False  # whether the competition's test set is checked, unlike those of release 0.3.0
    is_check: bool = False  # whether the submission is such a check
    is_class: bool = False  # whether the competition has no prize
    payee: Address | None = None  # of a winning claim, if not its author
    is_graded_by_host: bool = False  # whether it is a class that needs no release
    min_gain: int | None = None  # of a project with a cap, where a model can reach it and still miss
    sealed_terms: RewardSchedule | None = None  # of a project that takes sealed models
    price: int | None = None  # of a submission that was offered sealed


@dataclass(frozen=True)
class Rule:
    """A notification rule, which selects events for a channel. A filter that is None matches everything."""

    name: str
    channel: str
    facts: frozenset[str]
    projects: frozenset[int] | None = None
    contributors: frozenset[Address] | None = None
    operators: frozenset[Address] | None = None
    quiet_hours: tuple[int, int] | None = None  # from and until which minute of the day, UTC
    digest_minutes: int = 0

    def covers(self, fact: str, subject: Subject) -> bool:
        """Return whether the rule matches an event of type `fact` about `subject`."""
        return (
            fact in self.facts
            and (self.projects is None or subject.project_id in self.projects)
            and (self.contributors is None or bool(self.contributors & {subject.contributor, *subject.people}))
            and (self.operators is None or bool(subject.operators & self.operators))
        )

    def compute_due_ms(self, now_ms: int) -> int:
        """Return when to send an event that arrives now: at the end of the digest interval, and after quiet hours."""
        interval_ms = self.digest_minutes * MINUTE_MS
        due_ms = now_ms if not interval_ms else (now_ms // interval_ms + 1) * interval_ms
        if self.quiet_hours is None:
            return due_ms
        start, end = self.quiet_hours
        minute = due_ms // MINUTE_MS % DAY_MINUTES
        is_quiet = (minute - start) % DAY_MINUTES < (end - start) % DAY_MINUTES
        return due_ms + (end - minute) % DAY_MINUTES * MINUTE_MS - due_ms % MINUTE_MS if is_quiet else due_ms


@dataclass(frozen=True)
class Rules:
    """The parsed rules file: all channels and rules by name."""

    channels: Mapping[str, Channel]
    rules: Mapping[str, Rule]

    def compute_due_times(self, fact: str, subject: Subject, now_ms: int) -> dict[str, int]:
        """Return an event's due time on each matching channel. If several rules match a channel, the earliest wins."""
        times: dict[str, int] = {}
        for rule in self.rules.values():
            if rule.covers(fact, subject):
                due_ms = rule.compute_due_ms(now_ms)
                times[rule.channel] = min(due_ms, times.get(rule.channel, due_ms))
        return times


def load_rules(path: Path, *, known: frozenset[str], default: frozenset[str]) -> Rules:
    """Load the notification rules from a TOML file.

    `known` holds all valid event names, and `default` the events for a rule that lists none in its `facts` key. Raises
    Invalid(BAD_SETTING) naming the bad key. Errors never show channel URLs or secrets.
    """
    try:
        document = parse_toml(decode_text(path.read_bytes()))
    except (OSError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, "read the rules", path=path, cause=error) from error
    _validate_names(document, "the file", frozenset({"channels", "rules"}))
    channels = {
        name: _parse_channel(name, table, path.parent) for name, table in _require_tables(document, "channels").items()
    }
    rules = {name: _parse_rule(name, table, default) for name, table in _require_tables(document, "rules").items()}
    for rule in rules.values():
        if rule.channel not in channels:
            raise _bad_setting_error(f"rules.{rule.name}.channel", "the name of a channel")
        if unknown := sorted(rule.facts - known):
            wanted = link_pages(f"names of reminders or names from docs/reference/topics.md, not {unknown[0][:40]!r}")
            raise _bad_setting_error(f"rules.{rule.name}.facts", wanted)
    return Rules(channels, rules)


def _parse_channel(name: str, table: dict[str, Any], folder: Path) -> Channel:
    _validate_names(table, f"channels.{name}", CHANNEL_NAMES)
    url = _read_secret(name, table, "url", folder)
    if url is None:
        raise _bad_setting_error(f"channels.{name}.url", "an address")
    return Channel(name, url, _read_secret(name, table, "secret", folder))


def _read_secret(channel: str, table: dict[str, Any], name: str, folder: Path) -> Secret | None:
    text, file = table.get(name), table.get(f"{name}_file")
    if not isinstance(file, str | None) or not isinstance(text, str | None):
        raise _bad_setting_error(f"channels.{channel}.{name}", "a string")
    if file is None:
        return Secret(text) if text else None
    try:
        return Secret(decode_text((folder / file).read_bytes()).strip())
    except (OSError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, f"read channels.{channel}.{name}_file", cause=error) from error


def _parse_rule(name: str, table: dict[str, Any], default: frozenset[str]) -> Rule:
    _validate_names(table, f"rules.{name}", frozenset({"channel", *_PARSERS}))
    rule = Rule(name, str(table.get("channel")), default)
    for field, value in table.items():
        if field == "channel":
            continue
        parse, wanted = _PARSERS[field]
        try:
            rule = replace(rule, **{field: parse(value)})
        except (TypeError, ValueError) as error:
            raise _bad_setting_error(f"rules.{name}.{field}", wanted) from error
    return rule


def _parse_set[T](parse: Callable[[Any], T]) -> Callable[[Any], frozenset[T]]:
    def parse_all(value: Any) -> frozenset[T]:
        if not isinstance(value, list) or not value:
            raise ValueError
        return frozenset(map(parse, value))

    return parse_all


def _parse_non_negative_int(value: Any) -> int:
    if type(value) is not int or value < 0:
        raise ValueError
    return value


def _parse_interval(value: Any) -> int:
    minutes = _parse_non_negative_int(value)
    if minutes > DAY_MINUTES:
        raise ValueError
    return minutes


def _parse_hours(value: Any) -> tuple[int, int]:
    start, end = (_parse_minute(text) for text in str(value).split("-"))
    return start, end


def _parse_minute(text: str) -> int:
    hours, minutes = (int(part) for part in text.split(":"))  # never below 0: a minus separates two times
    if hours >= 24 or minutes >= 60:
        raise ValueError
    return 60 * hours + minutes


_PARSERS: Final[Mapping[str, tuple[Callable[[Any], Any], str]]] = {
    "facts": (_parse_set(str), "a list of names"),
    "projects": (_parse_set(_parse_non_negative_int), "a list of numbers"),
    "contributors": (_parse_set(parse_address), "a list of addresses"),
    "operators": (_parse_set(parse_address), "a list of addresses"),
    "quiet_hours": (_parse_hours, 'two times such as "22:00-07:00"'),
    "digest_minutes": (_parse_interval, "a whole number of minutes, at most a day"),
}


def _require_tables(document: dict[str, Any], name: str) -> dict[str, dict[str, Any]]:
    tables = document.get(name)
    if not isinstance(tables, dict) or not tables or not all(isinstance(one, dict) for one in tables.values()):
        raise _bad_setting_error(name, f"at least one table [{name}.NAME]")
    return tables


def _validate_names(table: Mapping[str, Any], place: str, known: frozenset[str]) -> None:
    if unknown := sorted(set(table) - known):
        raise Invalid(Reason.BAD_SETTING, f"{place} has an unknown name {unknown[0][:40]!r}", known=" ".join(known))


def _bad_setting_error(name: str, wanted: str) -> Invalid:
    return Invalid(Reason.BAD_SETTING, f"{name}: wanted {wanted}")
