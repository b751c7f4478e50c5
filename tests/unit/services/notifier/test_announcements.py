"""Tests for the notifier's messages about announcements and edits."""

from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from services.notifier.announcements import WAIT_MS, Announcements
from services.notifier.dispatch import NotificationDispatcher
from services.notifier.outbox import Outbox, open_file
from services.notifier.rules import Channel, Rule, Rules
from services.notifier.subjects import Subjects
from services.notifier.wiring import TOLD_NAMES
from tests.kit.posts import MARKUP, build_update
from zarathustra.core import events
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

ADA, NOW_MS = bytes([0xA1]) * 20, 1_800_000_000_000
ENTERED = events.ModelRegistered(1, ADA, bytes(32))
RULE = Rule("mine", "chat", TOLD_NAMES, contributors=frozenset([ADA]))
RULES = Rules({"chat": Channel("chat", Secret("json://chat"))}, {"mine": RULE})
PLAIN = "Project 1 was updated: see `zarathustra project updates 1`."


@dataclass
class Scene:
    folder: Path
    store: MemoryStore = field(default_factory=MemoryStore)

    async def run(self, *facts, now_ms=NOW_MS, denylist="", is_retracted=False) -> list[str]:
        """Restart the notifier, give it these events, and return the new messages for the entrant."""
        runtime, listed = Runtime("notifier", now_ms=lambda: now_ms), self.folder / "denylist"
        listed.write_text(denylist)
        with closing(open_file(self.folder / "outbox")) as file:
            outbox = Outbox(file)
            dispatcher = NotificationDispatcher(RULES, outbox, Subjects(file), portal_url="", now_ms=runtime.now_ms)
            posts = Announcements(file, self.store, DenylistFile(listed), dispatcher.on_event, runtime)
            for fact in facts:
                await posts.on_event(
                    Notification(f"{fact} {is_retracted}", type(fact).__name__, is_retracted, {}), fact, NOW_MS
                )
            await posts.report_waiting()
            outbox.end(due := outbox.list_due("chat", now_ms))
            return [one.text for one in due]


async def test_entrant_gets_an_announcement_once_and_an_edit_without_it(tmp_path):
    scene = Scene(tmp_path)
    posted, edited = [await build_update(scene.store, MARKUP, description=text) for text in "ab"]
    [text] = await scene.run(ENTERED, posted)
    assert "data(.)example" in text
    assert not set("<*@") & set(text)
    assert await scene.run(posted, edited) == [PLAIN]
    assert await scene.run(edited, is_retracted=True) == [f"No longer true, because the chain was reorganised: {PLAIN}"]


async def test_event_waits_for_its_file_but_not_forever(tmp_path):
    scene = Scene(tmp_path)
    late, lost, undone = [await build_update(MemoryStore(), text) for text in ("late", "lost", "undone")]
    assert await scene.run(ENTERED, late, undone, lost) == []
    assert await scene.run(undone, is_retracted=True) == []
    await build_update(scene.store, "late")
    assert "“late”" in (await scene.run())[0]
    assert [await scene.run(now_ms=NOW_MS + WAIT_MS) for _ in range(2)] == [[PLAIN], []]


async def test_listed_text_is_not_quoted(tmp_path):
    scene = Scene(tmp_path)
    for text, line in (("a", f"file {compute_cid(b'a')}"), ("b", "project 1")):
        assert await scene.run(ENTERED, await build_update(scene.store, text), denylist=line) == [PLAIN]
