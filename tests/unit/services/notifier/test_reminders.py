"""Tests for competition reminders: who receives each one, when, and how often."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from services.notifier.dispatch import CATCH_UP_MS, NotificationDispatcher
from services.notifier.handlers import Notification
from services.notifier.message_texts import REMINDER_NAMES
from services.notifier.outbox import Outbox, open_file
from services.notifier.reminders import DAY_S, INDEXING_S
from services.notifier.rules import Channel, Rule, Rules
from services.notifier.subjects import Subjects
from services.notifier.wiring import TOLD_NAMES
from tests.kit.chain.projects import build_params
from zarathustra.core import events
from zarathustra.core.events import Fact
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Address, Micro, ProjectId, SubmissionIndex, TaskId, Wei
from zarathustra.runtime.settings import Secret

HOUR_S = 3_600
DEADLINE = 1_801_440_000  # 2027-02-01 00:00 UTC
RELEASE_FROM = DEADLINE + HOUR_S
CLAIMS_UNTIL = RELEASE_FROM + 3 * DAY_S
PROJECT, INDEX = ProjectId(1), SubmissionIndex(1)
OWNER, ALICE, BOB, CAROL = (Address(bytes([number]) * 20) for number in (0x01, 0xA1, 0xB0, 0xCA))
PEOPLE = {"owner": OWNER, "alice": ALICE, "bob": BOB, "carol": CAROL}
RELEASED = events.HoldoutReleased(PROJECT, bytes(32), CLAIMS_UNTIL, DAY_S)


@dataclass
class Site:
    """A notifier with one channel for each person. `rule` is the template of their rules."""

    path: Path
    rule: Rule = Rule("", "", REMINDER_NAMES)  # noqa: RUF009  a constant
    now_s: int = DEADLINE - DAY_S
    texts: list[str] = field(default_factory=list)

    @contextmanager
    def open(self) -> Iterator[None]:
        """Start the notifier on the same outbox file, as after a restart."""
        channels = {name: Channel(name, Secret("json://test")) for name in PEOPLE}
        rules = {name: replace(self.rule, channel=name, contributors=frozenset([one])) for name, one in PEOPLE.items()}
        with closing(open_file(self.path)) as file:
            self.outbox = Outbox(file)
            self.dispatcher = NotificationDispatcher(
                Rules(channels, rules), self.outbox, Subjects(file), portal_url="", now_ms=lambda: self.now_s * 1_000
            )
            yield

    def hear(self, fact: Fact, *, at: int | None = None, is_retracted: bool = False) -> None:
        at = self.now_s if at is None else at
        self.now_s = max(self.now_s, at)
        notification = Notification(f"{fact}/{at}/{is_retracted}", type(fact).__name__, is_retracted, {"is": str(fact)})
        self.dispatcher.hear(notification, fact, at * 1_000)

    def open_competition(self) -> None:
        """Open a competition in which Bob, Alice and Carol register, in that order."""
        self.hear(events.ProjectCreated(PROJECT, OWNER, build_params()))
        self.hear(events.CompetitionOpened(PROJECT, bytes(32), DEADLINE, RELEASE_FROM))
        for author in (BOB, ALICE, CAROL):
            self.hear(events.ModelRegistered(PROJECT, author, bytes(32)), at=self.now_s + 1)

    def claim(self, number: int, author: Address, gain: int) -> None:
        self.hear(events.ClaimMade(PROJECT, number, author, bytes(32), Micro(gain)))

    def take(self, at: int) -> list[tuple[str, str]]:
        """Advance the clock to `at`, and return the recipient and type of each message that is due."""
        self.now_s = at
        self.dispatcher.remind()
        due = [(name, message) for name in PEOPLE for message in self.outbox.list_due(name, at * 1_000)]
        self.outbox.end([message for _, message in due])
        self.texts = [message.text for _, message in due]
        return [(name, message.notification.type) for name, message in due]


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    opened = Site(tmp_path / "outbox.sqlite")
    with opened.open():
        opened.open_competition()
        yield opened


def end_claim(number: int, author: Address, outcome: Outcome, *, is_winner: bool = False) -> events.ClaimEnded:
    return events.ClaimEnded(PROJECT, number, author, outcome, is_winner, Wei(0 if is_winner else 10**17))


def test_owner_is_reminded_of_an_unreleased_test_set_at_growing_intervals(site: Site) -> None:
    assert site.take(RELEASE_FROM - 1) == []
    assert site.take(RELEASE_FROM) == [("owner", "ReleaseDue")]
    assert "`zarathustra project release-test-set 1`" in site.texts[0]
    assert [day for day in range(60) if site.take(RELEASE_FROM + day * DAY_S + 1)] == [1, 2, 4, 8, 16]


@pytest.mark.parametrize("fact", [RELEASED, events.ProjectClosed(PROJECT), events.ProjectSuspended(PROJECT)], ids=repr)
def test_release_or_cancellation_stops_reminders_until_it_is_retracted(site: Site, fact: Fact) -> None:
    site.hear(fact, at=RELEASE_FROM)
    assert site.take(RELEASE_FROM + 1) == []
    site.hear(fact, at=RELEASE_FROM, is_retracted=True)
    assert site.take(RELEASE_FROM + 2) == [("owner", "ReleaseDue")]


def test_reminder_is_sent_once_after_catch_up_despite_restarts_and_redelivery(tmp_path: Path) -> None:
    site = Site(tmp_path / "outbox.sqlite")
    with site.open():
        site.open_competition()
    site.now_s = RELEASE_FROM + HOUR_S
    with site.open():
        assert site.take(site.now_s) == []
        assert site.take(site.now_s + CATCH_UP_MS // 1_000) == [("owner", "ReleaseDue")]
    with site.open():
        site.hear(events.CompetitionOpened(PROJECT, bytes(32), DEADLINE, RELEASE_FROM), at=DEADLINE - DAY_S)
        assert site.take(site.now_s + HOUR_S) == []


def test_reminders_wait_while_old_events_are_still_arriving(site: Site) -> None:
    site.now_s = RELEASE_FROM + 5 * DAY_S
    site.hear(events.ProjectClosed(ProjectId(2)), at=DEADLINE)
    assert site.take(site.now_s) == []
    site.hear(RELEASED, at=RELEASE_FROM)
    assert site.take(site.now_s + HOUR_S) == []


def test_claim_reminders_go_to_all_entrants_then_to_those_without_a_claim(tmp_path: Path) -> None:
    site = Site(tmp_path / "outbox.sqlite", Rule("", "", TOLD_NAMES))
    with site.open():
        site.open_competition()
        site.hear(RELEASED, at=RELEASE_FROM)
        assert site.take(RELEASE_FROM) == [(name, "HoldoutReleased") for name in ("alice", "bob", "carol")]
        assert "run `zarathustra submission resume --wait` by 2027-02-04 01:00 UTC" in site.texts[0]
        site.claim(1, ALICE, 5)
        assert site.take(CLAIMS_UNTIL - DAY_S - 1) == []
        assert site.take(CLAIMS_UNTIL - DAY_S) == [("bob", "ClaimDue"), ("carol", "ClaimDue")]
        assert "ends at 2027-02-04 01:00 UTC" in site.texts[0]


def test_best_remaining_claimant_is_notified_when_its_turn_starts(site: Site) -> None:
    site.hear(RELEASED, at=RELEASE_FROM)
    for claim in ((1, ALICE, 5), (2, BOB, 5), (3, CAROL, 9)):
        site.claim(*claim)
    assert site.take(CLAIMS_UNTIL) == []
    assert site.take(CLAIMS_UNTIL + INDEXING_S) == [("carol", "TurnStarted")]
    assert "by 2027-02-05 01:00 UTC" in site.texts[0]

    site.hear(end_claim(3, CAROL, Outcome.UNREVEALED), at=CLAIMS_UNTIL + DAY_S)
    assert site.take(site.now_s) == [("bob", "TurnStarted")]  # the same gain as Alice, but registered earlier
    site.hear(events.ClaimEntered(PROJECT, 2, INDEX))
    site.hear(events.ClaimRequeued(PROJECT, 2), at=site.now_s + HOUR_S)
    assert site.take(site.now_s) == [("bob", "TurnStarted")]
    assert "by 2027-02-06 02:00 UTC" in site.texts[0]

    site.hear(end_claim(2, BOB, Outcome.IMPROVED, is_winner=True), at=site.now_s + HOUR_S)
    assert site.take(site.now_s) == []


def test_claimant_that_already_entered_is_not_reminded(site: Site) -> None:
    site.hear(RELEASED, at=RELEASE_FROM)
    site.claim(1, ALICE, 5)
    site.hear(events.ClaimEntered(PROJECT, 1, INDEX), at=CLAIMS_UNTIL + 1)
    assert site.take(CLAIMS_UNTIL + HOUR_S) == []


def test_daily_digest_delays_a_turn_reminder_by_only_half_the_turn(tmp_path: Path) -> None:
    site = Site(tmp_path / "outbox.sqlite", Rule("", "", REMINDER_NAMES, digest_minutes=24 * 60))
    with site.open():
        site.open_competition()
        site.hear(RELEASED, at=RELEASE_FROM)
        site.claim(1, ALICE, 5)
        assert site.take(CLAIMS_UNTIL + 11 * HOUR_S) == []
        assert site.take(CLAIMS_UNTIL + 13 * HOUR_S) == [("alice", "TurnStarted")]


def test_claim_events_are_sent_only_to_the_claimant(tmp_path: Path) -> None:
    site = Site(tmp_path / "outbox.sqlite", Rule("", "", TOLD_NAMES))
    with site.open():
        site.open_competition()
        site.claim(1, ALICE, 5)
        site.hear(events.SubmissionCommitted(PROJECT, INDEX, ALICE, bytes(32)))
        site.hear(events.ClaimEntered(PROJECT, 1, INDEX))
        site.hear(events.ClaimRequeued(PROJECT, 1))
        site.hear(events.SubmissionSettled(PROJECT, INDEX, TaskId(bytes(32)), Outcome.NOT_IMPROVED, *[Micro(0)] * 3))
        site.hear(end_claim(1, ALICE, Outcome.NOT_IMPROVED))
        assert [name for name, _ in site.take(site.now_s)] == ["alice"] * 3
    assert site.texts[1] == "Submission 1 of project 1 is settled: NOT_IMPROVED."  # not "the bond comes back"
    assert site.texts[2].endswith("the operators did not confirm the claimed gain. 0.1 ETH of its bond is lost.")
