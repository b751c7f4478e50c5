"""A class from its join links to its grade sheet, with students who have only a browser."""

import asyncio
import csv
import json
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final, Protocol

import aiohttp
import numpy as np
import pytest
from playwright.async_api import Browser, Page, Request

from tests.kit.portal.browser import list_errors, list_violations
from tests.kit.portal.uploads import submit_form
from tests.kit.prediction_files import make_solution
from tests.kit.wording import find_chain_words
from zarathustra.core.formatting.classes import name_student
from zarathustra.formats.archives import build_archive
from zarathustra.signing.join_codes import parse_join_code, parse_join_link

ROWS: Final = 2_400
SOLUTION: Final = make_solution(ROWS, price=np.random.default_rng(0).normal(200_000, 50_000, ROWS).round())
HABITS: Final = ("resubmits", "switches", "loses its link", "needs more time", "too late", "absent", *["punctual"] * 4)
WIDTHS: Final = (375, 1_440)
HEIGHT: Final = 750
HERE: Final = "/projects/1"
TABS: Final = ("", "/data", "/leaderboard", "/entries", "/rules", "/updates", "/enter", "/brief")
COUNTS: Final = "Your entry counts"
DAY: Final = 86_400
PATIENCE_S: Final = 600
AT_ONCE: Final = 4  # students; each tab needs about 150 MiB


class Teacher(Protocol):
    """The host of project 1, a class on SOLUTION whose test set a relayer holds. Times are Unix seconds."""

    async def invite(self, roster: Path, replaced: str = "") -> Mapping[str, str]:
        """Return each name's join link."""

    async def extend(self, deadline: int) -> None: ...

    async def wait_until(self, time: int) -> None: ...

    async def release(self) -> None:
        """Make sure that the test set is released."""

    async def grade(self, roster: Path) -> list[Mapping[str, Any]]: ...


@dataclass(frozen=True)
class Student:
    number: int

    @property
    def name(self) -> str:
        return f"Müller-{self.number}, Zoë"

    @property
    def habit(self) -> str:
        return HABITS[self.number % len(HABITS)]

    @property
    def rmse(self) -> int:
        """The score of the entry that must be graded."""
        return 5_000 + 1_000 * (7 * self.number % 31)


class Classroom:
    """Runs the story against the website at `url`, and saves screenshots in `folder`."""

    def __init__(self, browser: Browser, url: str, teacher: Teacher, folder: Path, size: int) -> None:
        self._browser, self._url, self._teacher, self._folder = browser, url, teacher, folder
        self._students = [Student(number) for number in range(size)]
        graded = (one for one in self._students if one.habit not in ("too late", "absent"))
        self._graded = sorted(graded, key=lambda one: one.rmse)
        self._roster = folder / "roster.csv"
        self._links: Mapping[str, str] = {}
        self._seats = asyncio.Semaphore(AT_ONCE)
        self._flaws: list[str] = []  # of pages; they are reported at the end, because a run takes long

    async def run(self) -> None:
        rows = "".join(f"{one.name};s{one.number}@school.example\r\n" for one in self._students)
        self._roster.write_text(f"Name;Email\r\n{rows}", encoding="utf-8-sig")
        self._links = await self._teacher.invite(self._roster)
        await self._wait_for(f"{HERE}/enter", lambda page: 'id="upload"' in page)
        await asyncio.gather(*map(self._work, self._having("resubmits", "switches", "punctual")))
        for student in self._having("loses its link"):
            await self._replace_link(student)
        deadline = await self._fetch_deadline()
        await self._teacher.extend(deadline + 2 * DAY)
        await self._teacher.wait_until(deadline + DAY)
        await self._wait_for(f"{HERE}/enter", lambda page: "extended from" in page and 'id="upload"' in page)
        await asyncio.gather(*map(self._work, self._having("needs more time")))
        await self._wait_for_scores("public_score")
        await self._look_around("open")
        await self._come_too_late(deadline + 3 * DAY)
        await self._teacher.release()
        await self._check_grades()
        await self._look_around("ranked")
        assert not self._flaws, "\n".join(self._flaws)

    async def _work(self, student: Student) -> None:
        if student.habit == "switches":
            async with self._open_link(student, device=1) as tab:
                await _submit(tab, 2 * student.rmse, "draft.csv", COUNTS)
        async with self._open_link(student) as tab:
            if student.habit == "resubmits":
                await _submit(tab, 2 * student.rmse, "draft.csv", COUNTS)
            await _submit(tab, student.rmse, "final.zip", COUNTS, note="my trick")
            if student.habit == "resubmits":
                await _submit(tab, 3 * student.rmse, "worse.csv", "This entry does not count")
                await tab.locator("tr", has_text="worse.csv").get_by_text("not counted").wait_for()
                await self._inspect(tab, "submitted")
                await self._check_privacy(tab)
            if student.habit in ("switches", "resubmits"):
                await tab.locator("tr", has_text="draft.csv").get_by_text("not counted").wait_for()
                await tab.locator("tr", has_text="final.zip").get_by_text("counts").wait_for()

    async def _check_privacy(self, tab: Page) -> None:
        """The student has no field for a name, and nobody else is sent her file names and notes."""
        assert not await tab.locator("#upload [name=name]").count()
        path = f"{HERE}/entries/{await tab.get_attribute('#entries', 'data-entrant')}"
        for public in (path, f"/v1{path}"):
            assert "my trick" not in await self._wait_for(public, lambda text: "not counted" in text)

    async def _replace_link(self, student: Student) -> None:
        """Somebody else has used the link for the best entry of the class, which must not be ranked."""
        old = self._links[student.name]
        async with self._open_link(student) as tab:
            await _submit(tab, 1_000, "stolen.csv", COUNTS)
            self._links = await self._teacher.invite(self._roster, student.name)
            await _submit(tab, 900, "stolen.csv", "has replaced this join link")
            await tab.goto(old)
            await tab.locator("#joined", has_text="has replaced this join link").wait_for()
        await self._work(student)

    async def _come_too_late(self, time: int) -> None:
        """One student has left the form open over the deadline, and all of them open their links afterwards."""
        late = self._having("too late")
        async with self._open_link(late[0]) as tab:
            await self._teacher.wait_until(time)
            await _submit(tab, 1_000, "late.csv", "It is too late")
        await self._wait_for(f"{HERE}/enter", lambda page: "The deadline passed" in page)
        for student in late:
            async with self._open_link(student) as tab:
                await tab.get_by_role("link", name="your submissions").click()
                await tab.get_by_text("This account has no entries here").wait_for()

    async def _check_grades(self) -> None:
        places = list(enumerate(self._graded, 1))
        table = [(int(row["place"]), row["name"], float(row["score"])) for row in await self._wait_for_scores("score")]
        expected = [(place, self._get_pseudonym(one), pytest.approx(one.rmse, abs=1)) for place, one in places]
        assert table == expected, table
        await self._wait_for(f"/v1{HERE}/leaderboard.csv", lambda text: len(text.splitlines()) == len(places) + 1)
        sheet = {row["name"]: row for row in await self._teacher.grade(self._roster)}
        assert sheet.keys() == {one.name for one in self._students}, sheet
        for place, student in places:
            row, entries = sheet.pop(student.name), {"resubmits": 3, "switches": 2}.get(student.habit, 1)
            assert (int(row["place"]), int(row["entries"])) == (place, entries), row
            assert row["student_note"] == "final.zip: my trick", row
            assert float(row["final_score"]) == pytest.approx(student.rmse, abs=1), row
        assert not any(row["place"] or row["final_score"] for row in sheet.values()), sheet

    async def _look_around(self, phase: str) -> None:
        pseudonym = self._get_pseudonym(self._students[0])
        async with self._open_link(self._students[0]) as tab:
            for path in TABS:
                await tab.goto(self._url + HERE + path)
                if path == "/leaderboard":
                    assert pseudonym in await tab.locator("tr.mine").inner_text()
                if path in ("/entries", "/enter"):
                    await tab.get_by_role("heading", name=f"My submissions: {pseudonym}").wait_for()
                    await tab.get_by_text("final.zip: my trick").wait_for()
                if (path, phase) == ("/enter", "ranked"):
                    assert await tab.inner_text("h1") == "Your result"
                    assert not await tab.is_visible("#resend")
                await self._inspect(tab, phase + path.replace("/", "-"))
                self._flaws += [f"{path}: {one}" for one in find_chain_words(await tab.inner_text("body"))]
            for path in ("/", "/host", "/account", f"{HERE}/manage") if phase == "open" else ():
                await tab.goto(self._url + path)
                await self._inspect(tab, "other" + path.replace("/", "-"))
            self._flaws += [one for one in await list_errors(tab) if "Opener-Policy" not in one]  # ignored without TLS

    async def _inspect(self, tab: Page, name: str) -> None:
        for width in reversed(WIDTHS):
            await tab.set_viewport_size({"width": width, "height": HEIGHT})
            await tab.screenshot(path=self._folder / f"{name}-{width}.png", full_page=True)
            if await tab.evaluate("document.documentElement.scrollWidth") > width:
                self._flaws.append(f"{name} is wider than {width} pixels")
            if await tab.evaluate("document.getElementById('description')?.offsetTop ?? 0") > HEIGHT - 100:
                self._flaws.append(f"{name}: the description is not on the first screen")
        self._flaws += [f"{name}: {one}" for one in await list_violations(tab)]

    @asynccontextmanager
    async def _open_link(self, student: Student, device: int = 0) -> AsyncIterator[Page]:
        """Open a student's link in a browser with empty storage, and check that no request contains its secret."""
        link, requests = self._links[student.name], list[Request]()
        viewport = {"width": WIDTHS[(student.number + student.number // 10 + device) % 2], "height": HEIGHT}
        async with self._seats, await self._browser.new_page(viewport=viewport, reduced_motion="reduce") as tab:
            tab.set_default_timeout(1_000 * PATIENCE_S)
            tab.on("request", lambda request: requests.append(request))  # noqa: PLW0108  # it takes no builtin
            await tab.goto(link)
            assert "has signed you in" in (told := await tab.inner_text("#joined.callout")), told
            assert "#" not in tab.url
            yield tab
            code = link.partition("#")[2].partition("&")[0]
            sent = str([(one.url, one.headers, one.post_data_buffer) for one in requests])
            assert code[:40] not in sent
            assert f"ller%2D{student.number}" not in sent  # of the name in the link
            assert parse_join_code(code).key.reveal().hex() not in sent

    def _get_pseudonym(self, student: Student) -> str:
        return name_student(parse_join_link(self._links[student.name])[1].address)

    def _having(self, *habits: str) -> list[Student]:
        return [one for one in self._students if one.habit in habits]

    async def _fetch_deadline(self) -> int:
        project = json.loads(await self._wait_for(f"/v1{HERE}", bool))
        return int(datetime.fromisoformat(project["competition"]["deadline"]).timestamp())

    async def _wait_for_scores(self, column: str) -> list[dict[str, str]]:
        """Return the website's CSV once it has a name and this score for exactly the graded students."""

        def is_complete(text: str) -> bool:
            rows = list(csv.DictReader(text.splitlines()))
            return len(rows) == len(self._graded) and all(row[column] and row["name"] for row in rows)

        return list(csv.DictReader((await self._wait_for(f"/v1{HERE}/ranking.csv", is_complete)).splitlines()))

    async def _wait_for(self, path: str, is_ready: Callable[[str], bool]) -> str:
        async with aiohttp.ClientSession() as session:
            for _ in range(PATIENCE_S):  # faster polling would run into a real website's rate limit
                async with session.get(self._url + path) as response:
                    text = await response.text("utf-8-sig")
                if response.ok and is_ready(text):
                    return text
                await asyncio.sleep(1)
        raise AssertionError(f"{path} is still: {text}")


async def _submit(tab: Page, rmse: int, file: str, expected: str, **fields: str) -> None:
    """Submit predictions that are off by `rmse` in every row, so that they have this score on any of the rows."""
    content = SOLUTION.assign(price=SOLUTION.price + rmse).to_csv(index=False).encode()
    if file.endswith(".zip"):
        content = build_archive([("submission.csv", content)])
    await tab.set_input_files("[name=predictions]", {"name": file, "mimeType": "text/plain", "buffer": content})
    assert expected in (told := await submit_form(tab, **fields)), told
    assert not find_chain_words(told), told
