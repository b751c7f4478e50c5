"""Tests for competition reminders: who receives each one, when, and how often."""

from collections.abc import AsyncIterator, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from services.notifier.dispatch import CATCH_UP_MS, NotificationDispatcher
from services.notifier.history import restore_history
from services.notifier.message_texts import REMINDER_NAMES
from services.notifier.outbox import Outbox, open_file
from services.notifier.reminders import DAY_S, INDEXING_S, RELEASE_DAYS
from services.notifier.rules import Channel, Rule, Rules
from services.notifier.subjects import Subjects
from services.notifier.tokens import FetchToken
from services.notifier.wiring import TOLD_NAMES
from tests.kit.bus.records import deliver
from tests.kit.chain.projects import build_params
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core import events
from zarathustra.core.competition import Ending, Phase
from zarathustra.core.errors import Retry
from zarathustra.core.events import Fact
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import (
    Address,
    BlockHash,
    BlockNumber,
    Micro,
    ProjectId,
    SubmissionIndex,
    TaskId,
    Topic,
    Wei,
)
from zarathustra.formats.metadata import set_host_grades
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret
from zarathustra.store.memory import MemoryStore
from zarathustra.wire.codec import encode, record_type

HOUR_S = 3_600
DEADLINE = 1_801_440_000  # 2027-02-01 00:00 UTC
RELEASE_FROM = DEADLINE + HOUR_S
CLAIMS_UNTIL = RELEASE_FROM + 3 * DAY_S
PROJECT, INDEX = ProjectId(1), SubmissionIndex(1)
OWNER, ALICE, BOB, CAROL = (Address(bytes([number]) * 20) for number in (0x01, 0xA1, 0xB0, 0xCA))
PEOPLE = {"owner": OWNER, "alice": ALICE, "bob": BOB, "carol": CAROL}
RELEASED = events.HoldoutReleased(PROJECT, bytes(32), CLAIMS_UNTIL, DAY_S)
RELEASE_UNTIL = DEADLINE + 7 * DAY_S
OFFERED = events.GuaranteeOffered(PROJECT, Wei(10**18), DEADLINE - DAY_S, RELEASE_UNTIL)
CHECK_STARTED = events.CheckStarted(PROJECT, INDEX, bytes(32))


@dataclass
class Site:
    """A notifier with one channel for each person. `rule` is the template of their rules."""

    path: Path
    rule: Rule = Rule("", "", REMINDER_NAMES)  # noqa: RUF009  a constant
    now_s: int = DEADLINE - DAY_S
    texts: list[str] = field(default_factory=list)
    fetch_token: FetchToken | None = None
    store: MemoryStore = field(default_factory=MemoryStore)

    @contextmanager
    def open(self) -> Iterator[None]:
        """Start the notifier on the same outbox file, as after a restart."""
        channels = {name: Channel(name, Secret("json://test")) for name in PEOPLE}
        rules = {name: replace(self.rule, channel=name, contributors=frozenset([one])) for name, one in PEOPLE.items()}
        with closing(open_file(self.path)) as file:
            self.outbox = Outbox(file)
            self.dispatcher = NotificationDispatcher(
                Rules(channels, rules),
                self.outbox,
                Subjects(file),
                portal_url="",
                now_ms=lambda: self.now_s * 1_000,
                fetch_token=self.fetch_token,
                artefacts=self.store,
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


@pytest.fixture
def guaranteed(tmp_path: Path) -> Iterator[Site]:
    """A competition with a guaranteed prize, whose people get all events that a rule reports by default."""
    opened = Site(tmp_path / "outbox.sqlite", Rule("", "", TOLD_NAMES))
    with opened.open():
        opened.open_competition()
        opened.hear(OFFERED)
        yield opened


def settle(index: int, outcome: Outcome) -> events.SubmissionSettled:
    return events.SubmissionSettled(PROJECT, SubmissionIndex(index), TaskId(bytes(32)), outcome, *[Micro(0)] * 3)


def end_claim(number: int, author: Address, outcome: Outcome, *, is_winner: bool = False) -> events.ClaimEnded:
    return events.ClaimEnded(PROJECT, number, author, outcome, is_winner, Wei(0 if is_winner else 10**17))


def test_owner_is_reminded_of_an_unreleased_test_set_every_day(site: Site) -> None:
    assert site.take(RELEASE_FROM - 1) == []
    assert site.take(RELEASE_FROM) == [("owner", "ReleaseDue")]
    assert "`zarathustra project release-test-set 1`" in site.texts[0]
    assert [day for day in range(60) if site.take(RELEASE_FROM + day * DAY_S + 1)] == list(range(1, RELEASE_DAYS))


async def test_lost_file_is_rebuilt_once_from_the_events_on_kafka(tmp_path: Path) -> None:
    opened = events.CompetitionOpened(PROJECT, bytes(32), DEADLINE, RELEASE_FROM)
    facts = (events.ProjectCreated(PROJECT, OWNER, build_params()), opened, events.ProjectClosed(PROJECT))
    history = [events.ChainEvent(1, BlockNumber(1), BlockHash(bytes(32)), bytes(32), 0, PROJECT, one) for one in facts]
    outcomes = [Retry(Reason.BUS_UNREACHABLE, "read topic"), None]

    async def iter_history() -> AsyncIterator[Delivery]:
        yield deliver(Record(Topic.CHAIN_EVENTS, b"", b"malformed"))
        for one in (*history, events.Retracted(history[-1])):
            yield deliver(Record(Topic.CHAIN_EVENTS, b"", encode(one), {Header.TYPE: record_type(one).encode()}))
        if error := outcomes.pop(0):  # a third read fails the test
            raise error

    site = Site(tmp_path / "outbox.sqlite")
    with closing(open_file(site.path)) as file:
        with pytest.raises(Retry):
            await restore_history(file, Subjects(file), iter_history)
        await restore_history(file, Subjects(file), iter_history)
        await restore_history(file, Subjects(file), iter_history)
    with site.open():
        assert site.take(RELEASE_FROM) == [("owner", "ReleaseDue")]
    assert not outcomes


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
        site.hear(settle(INDEX, Outcome.NOT_IMPROVED))
        site.hear(end_claim(1, ALICE, Outcome.NOT_IMPROVED))
        assert [name for name, _ in site.take(site.now_s)] == ["alice"] * 3
    assert site.texts[1] == "Submission 1 of project 1 is settled: NOT_IMPROVED."  # not "the bond comes back"
    assert site.texts[2].endswith("the operators did not confirm the claimed gain. 0.1 ETH of its bond is lost.")


def test_owner_is_reminded_daily_of_what_it_forfeits_until_the_release_period_ends(guaranteed: Site) -> None:
    assert guaranteed.take(RELEASE_FROM) == [("owner", "ReleaseDue")]
    assert guaranteed.texts[0].endswith("release-test-set 1` by 2027-02-08 00:00 UTC, or you forfeit 1 ETH.")
    assert [day for day in range(20) if guaranteed.take(RELEASE_FROM + day * DAY_S + 1)] == [1, 2, 3, 4, 5, 6]
    guaranteed.hear(events.CompetitionEnded(PROJECT, Ending.WITHHELD, Wei(10**18)))
    assert guaranteed.take(guaranteed.now_s) == [(name, "CompetitionEnded") for name in PEOPLE]
    assert guaranteed.texts[0].endswith("did not get the test set in time. The host forfeits 1 ETH.")


def test_owner_is_not_reminded_until_somebody_has_registered(tmp_path: Path) -> None:
    site = Site(tmp_path / "outbox.sqlite")
    with site.open():
        site.hear(events.ProjectCreated(PROJECT, OWNER, build_params()))
        site.hear(events.CompetitionOpened(PROJECT, bytes(32), DEADLINE, RELEASE_FROM))
        site.hear(OFFERED)
        assert site.take(RELEASE_FROM) == []
        site.hear(events.ModelRegistered(PROJECT, ALICE, bytes(32)), at=DEADLINE - 1)  # it reaches the notifier late
        assert site.take(RELEASE_FROM + HOUR_S) == [("owner", "ReleaseDue")]


def test_check_pauses_the_reminders_and_its_failure_asks_the_owner_to_release_again(guaranteed: Site) -> None:
    site = guaranteed
    site.hear(events.SubmissionCommitted(PROJECT, INDEX, OWNER, bytes(32)), at=RELEASE_FROM)
    site.hear(CHECK_STARTED)
    assert site.take(RELEASE_FROM + 6 * DAY_S + 12 * HOUR_S) == []
    site.hear(settle(INDEX, Outcome.UNAVAILABLE))
    site.hear(events.CheckEnded(PROJECT, INDEX, Outcome.UNAVAILABLE, RELEASE_UNTIL + DAY_S))
    assert site.take(site.now_s) == [("owner", "CheckEnded")]
    assert "run `zarathustra project release-test-set 1` again by 2027-02-09 00:00 UTC" in site.texts[0]
    assert site.take(site.now_s + DAY_S) == [("owner", "ReleaseDue")]
    assert "by 2027-02-09 00:00 UTC" in site.texts[0]


def test_extended_deadline_is_announced_and_moves_the_release_reminder(guaranteed: Site) -> None:
    deadline, start, until = (time + 30 * DAY_S for time in (DEADLINE, RELEASE_FROM, RELEASE_UNTIL))
    guaranteed.hear(events.DeadlineExtended(PROJECT, deadline, start, until), at=DEADLINE)
    assert guaranteed.take(RELEASE_FROM) == [(name, "DeadlineExtended") for name in ("alice", "bob", "carol")]
    assert guaranteed.take(start - 1) == []
    assert guaranteed.take(start) == [("owner", "ReleaseDue")]


def test_prolonged_periods_move_the_reminders(site: Site) -> None:
    site.hear(OFFERED)
    site.hear(RELEASED, at=RELEASE_FROM)
    site.claim(1, ALICE, 5)
    until = CLAIMS_UNTIL + 2 * DAY_S
    site.hear(events.PeriodProlonged(PROJECT, Phase.CLAIMS, until), at=CLAIMS_UNTIL - 1)
    assert site.take(CLAIMS_UNTIL + HOUR_S) == []
    assert site.take(until - DAY_S) == [("bob", "ClaimDue"), ("carol", "ClaimDue")]
    assert site.take(until + INDEXING_S) == [("alice", "TurnStarted")]
    site.hear(events.PeriodProlonged(PROJECT, Phase.TURN, until + 2 * DAY_S + HOUR_S), at=until + HOUR_S)
    assert site.take(site.now_s) == [("alice", "TurnStarted")]
    assert "by 2027-02-08 02:00 UTC" in site.texts[0]


def test_claimant_is_asked_to_extend_on_day_five_and_in_each_last_prepaid_task(site: Site) -> None:
    index = SubmissionIndex(2)
    for fact in (OFFERED, CHECK_STARTED, events.SubmissionReopened(PROJECT, INDEX), RELEASED):
        site.hear(fact, at=RELEASE_FROM)
    site.claim(1, ALICE, 5)
    site.hear(events.ClaimEntered(PROJECT, 1, index), at=CLAIMS_UNTIL)
    reminded = []
    for day in range(2, 9):
        site.hear(events.SubmissionReopened(PROJECT, index), at=CLAIMS_UNTIL + (day - 1) * DAY_S)
        if due := site.take(site.now_s):
            assert due == [("alice", "ExtensionDue")]
            reminded.append(day)
            site.hear(events.SubmissionExtended(PROJECT, index, 1), at=site.now_s + 1)
    assert reminded == [5, 7, 8]
    site.hear(events.SubmissionReopened(PROJECT, index), at=site.now_s + DAY_S)
    site.hear(settle(index, Outcome.IMPROVED))
    assert site.take(site.now_s) == []


async def test_amounts_are_named_in_their_token_and_no_message_waits_for_a_node(tmp_path: Path) -> None:
    usdc, is_up = Token(Address(b"\x05" * 20), "USDC", 6), False

    async def fetch_token(address: Address) -> Token:
        if not is_up:
            raise Retry(Reason.RPC_UNREACHABLE, "no node responds")
        return replace(usdc, address=address)

    site = Site(tmp_path / "outbox.sqlite", fetch_token=fetch_token)
    with site.open():
        site.open_competition()
        site.hear(events.ProjectCreated(PROJECT, OWNER, build_params(token=usdc.address)))
        site.hear(replace(OFFERED, guaranteed=Wei(2_500 * usdc.unit)))
        for at, amount in ((RELEASE_FROM, "2500000000 units"), (RELEASE_FROM + DAY_S, "2,500 USDC")):
            site.now_s = at
            await site.dispatcher.on_tick()
            assert site.take(at) == [("owner", "ReleaseDue")]
            assert site.texts[0].endswith(f"you forfeit {amount}.")
            is_up = True


def test_turn_goes_to_the_last_author_of_a_moved_claim_until_the_move_is_retracted(site: Site) -> None:
    site.hear(RELEASED, at=RELEASE_FROM)
    site.claim(1, CAROL, 5)
    site.hear(events.ClaimPaidFor(PROJECT, 1, OWNER))
    moves = [events.ClaimMoved(PROJECT, 1, author, bytes(32), Micro(7), OWNER) for author in (ALICE, BOB)]
    for move in moves:  # in one block; Bob registered first
        site.hear(move)
    assert site.take(CLAIMS_UNTIL - DAY_S) == [(name, "ClaimDue") for name in ("alice", "bob", "carol")]
    assert site.take(CLAIMS_UNTIL + INDEXING_S) == [("owner", "TurnStarted"), ("bob", "TurnStarted")]
    site.hear(moves[1], at=RELEASE_FROM, is_retracted=True)
    assert site.take(site.now_s + HOUR_S) == [("owner", "TurnStarted"), ("alice", "TurnStarted")]


def test_notifications_follow_a_move_to_the_new_author(guaranteed: Site) -> None:
    site = guaranteed
    site.claim(1, ALICE, 5)
    site.hear(events.ClaimMoved(PROJECT, 1, BOB, bytes(32), Micro(7), OWNER))
    assert site.take(site.now_s) == [(name, "ClaimMoved") for name in ("owner", "alice", "bob")]
    site.hear(events.PayeeSet(PROJECT, BOB, CAROL, 2))
    site.hear(events.PayeeSet(PROJECT, BOB, ALICE, 1))
    site.hear(end_claim(1, BOB, Outcome.IMPROVED, is_winner=True))
    assert site.take(site.now_s) == [(name, "ClaimEnded") for name in ("owner", "bob", "carol")]
    assert site.texts[0].endswith(f"has won. The prize is credited to 0x{CAROL.hex()}.")


@pytest.mark.parametrize(
    ("host_grades", "prize", "is_stored", "needs_release"),
    [(True, 0, True, False), (False, 0, True, True), (True, 1, True, True), (True, 0, False, True)],
)
async def test_only_a_class_that_its_host_grades_needs_no_release(
    guaranteed: Site, host_grades: bool, prize: int, is_stored: bool, needs_release: bool
) -> None:
    metadata = set_host_grades(b'{"format": "metadata/1", "title": "Houses"}', host_grades=host_grades)
    cid = await (guaranteed.store if is_stored else MemoryStore()).add(metadata)
    guaranteed.hear(events.ProjectCreated(PROJECT, OWNER, build_params(max_reward=prize, pool=prize, metadata_cid=cid)))
    await guaranteed.dispatcher.on_tick()
    assert guaranteed.take(RELEASE_FROM) == [("owner", "ReleaseDue")] * needs_release
    guaranteed.hear(events.CompetitionEnded(PROJECT, Ending.WITHHELD, Wei(0)), at=RELEASE_UNTIL)
    guaranteed.take(RELEASE_UNTIL)
    assert ("did not get the test set" if needs_release else "is over") in guaranteed.texts[0]


def test_class_without_a_prize_is_never_asked_to_claim(guaranteed: Site) -> None:
    guaranteed.hear(events.ProjectCreated(PROJECT, OWNER, build_params(max_reward=0, pool=0)))
    guaranteed.hear(RELEASED, at=RELEASE_FROM)
    assert len(guaranteed.take(RELEASE_FROM)) == 3
    assert "relayers are ranking" in guaranteed.texts[0]
    assert guaranteed.take(CLAIMS_UNTIL - HOUR_S) == []
