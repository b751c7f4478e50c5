"""Tests for the notifier's outbox: retry backoff, and how long sent messages are kept for deduplication."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from services.notifier.outbox import FIRST_DELAY_MS, HOUR_MS, KEEP_MS, VERSION, Message, Outbox, open_file
from services.notifier.wiring import probe_file
from tests.kit.full_disk import limit_files
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.notifications.webhook import Notification

NOW_MS = 1_700_000_000_000


def build(name: str) -> Message:
    return Message(Notification(name, "Test", is_retracted=False, data={"name": name}), name)


@pytest.fixture
def outbox(tmp_path: Path) -> Iterator[Outbox]:
    with closing(open_file(tmp_path / "outbox.sqlite")) as connection:
        yield Outbox(connection)


def test_retry_delay_doubles_up_to_an_hour(outbox: Outbox) -> None:
    now_ms, delays = NOW_MS, list[int]()
    outbox.add("team", build("one"), due_ms=now_ms)
    for _ in range(11):
        outbox.put_back(outbox.list_due("team", now_ms), now_ms)
        delay_ms = min(FIRST_DELAY_MS << len(delays), HOUR_MS)
        assert not outbox.list_due("team", now_ms + delay_ms - 1)
        now_ms += delay_ms
        delays.append(delay_ms)
    assert delays[-1] == HOUR_MS


def test_requeued_digest_uses_the_delay_of_its_most_retried_message(outbox: Outbox) -> None:
    outbox.add("team", build("old"), due_ms=NOW_MS)
    outbox.put_back(outbox.list_due("team", NOW_MS), NOW_MS)
    now_ms = NOW_MS + FIRST_DELAY_MS
    outbox.add("team", build("new"), due_ms=now_ms)
    outbox.put_back(outbox.list_due("team", now_ms), now_ms)
    assert not outbox.list_due("team", now_ms + 2 * FIRST_DELAY_MS - 1)
    assert len(outbox.list_due("team", now_ms + 2 * FIRST_DELAY_MS)) == 2


@pytest.mark.parametrize(("later_ms", "count"), [(KEEP_MS, 0), (KEEP_MS + 1, 1)])
def test_message_sent_long_ago_is_forgotten_and_can_be_sent_again(outbox: Outbox, later_ms: int, count: int) -> None:
    outbox.add("team", build("one"), due_ms=NOW_MS)
    outbox.end(outbox.list_due("team", NOW_MS))
    outbox.delete_expired(NOW_MS + later_ms)
    outbox.add("team", build("one"), due_ms=NOW_MS)
    assert len(outbox.list_due("team", NOW_MS)) == count


async def test_outbox_reports_a_full_disk_and_recovers_once_space_is_free(tmp_path: Path) -> None:
    path = tmp_path / "outbox.sqlite"
    with closing(open_file(path)) as connection:
        outbox, probe = Outbox(connection), probe_file(connection)
        with limit_files(100):
            for write in (lambda: outbox.add("team", build("one"), due_ms=NOW_MS), connection.check_free_space):
                with pytest.raises(Retry, match="store_full"):
                    write()
            with pytest.raises(Retry, match="is its disk full"):
                await probe.ask()
        await probe.ask()
        outbox.add("team", build("one"), due_ms=NOW_MS)
        assert len(outbox.list_due("team", NOW_MS)) == 1
    with limit_files(100), pytest.raises(Invalid, match="is its disk full"):
        open_file(tmp_path / "new.sqlite")


def test_outbox_from_a_newer_release_is_rejected_with_recovery_steps(tmp_path: Path) -> None:
    path = tmp_path / "outbox.sqlite"
    with closing(open_file(path)) as connection:
        connection.execute(f"PRAGMA user_version = {VERSION + 1}")
    with pytest.raises(Invalid, match="Start that release again, or use a new file") as caught:
        open_file(path)
    assert caught.value.reason is Reason.BAD_SETTING


def test_unversioned_outbox_file_keeps_its_due_messages(tmp_path: Path) -> None:
    path = tmp_path / "outbox.sqlite"
    with closing(open_file(path)) as connection:
        Outbox(connection).add("team", build("one"), due_ms=NOW_MS)
        connection.execute("PRAGMA user_version = 0")
    with closing(open_file(path)) as connection:
        assert [one.text for one in Outbox(connection).list_due("team", NOW_MS)] == ["one"]


def test_outbox_ignores_columns_and_fields_added_by_a_newer_release(tmp_path: Path) -> None:
    with closing(open_file(tmp_path / "outbox.sqlite")) as connection:
        outbox = Outbox(connection)
        connection.execute("ALTER TABLE messages ADD COLUMN language TEXT")
        outbox.add("team", build("one"), due_ms=NOW_MS)
        connection.execute("UPDATE messages SET notification = json_set(notification, '$.severity', 3)")
        assert [one.notification for one in outbox.list_due("team", NOW_MS)] == [build("one").notification]


def test_missing_outbox_folder_is_a_configuration_error(tmp_path: Path) -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        open_file(tmp_path / "none" / "outbox.sqlite")


def test_polling_cost_does_not_grow_with_the_size_of_the_outbox(tmp_path: Path) -> None:
    """The outbox is polled on the event loop every two seconds, a hundred messages at a time, so it must be cheap."""
    few, many = (count_steps(tmp_path / f"{waiting}.sqlite", waiting) for waiting in (500, 2_000))
    assert many < 2 * few


def count_steps(path: Path, waiting: int) -> int:
    """Return the SQLite steps, in hundreds, for one poll of an outbox of `waiting` messages, half of them sent."""
    steps = 0

    def note_steps() -> None:
        nonlocal steps
        steps += 1

    with closing(open_file(path)) as connection:
        outbox = Outbox(connection)
        connection.execute("BEGIN")
        for number in range(waiting):
            outbox.add("team", build(str(number)), due_ms=NOW_MS)
        connection.execute("UPDATE messages SET due_ms = NULL WHERE sequence % 2")
        connection.execute("COMMIT")
        connection.set_progress_handler(note_steps, 100)
        outbox.delete_expired(NOW_MS)
        outbox.list_due("team", NOW_MS)
    return steps
