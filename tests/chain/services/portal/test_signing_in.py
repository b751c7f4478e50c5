"""Browser tests of a class in which students share a computer, or one student uses two."""

import asyncio
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from urllib.parse import quote
from zoneinfo import ZoneInfo

import pytest
from playwright.async_api import Page, Route, expect

from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import open_account
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket
from tests.kit.portal.browser import DEADLINE_MS
from tests.kit.portal.classroom import COUNTS, SOLUTION
from tests.kit.portal.uploads import DROP, UploadScene, open_upload_scene, submit_form
from tests.kit.prediction_files import build
from tests.kit.waiting import within
from zarathustra.formats.metadata import set_host_grades
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.signing.account_secret import format_secret
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.join_codes import JoinCode, parse_join_code
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

ADA, BEN = "Ada Okafor", "Bến O'Tran & <b>, Jr."
NOBODY, UNNAMED = "Submit predictions", re.compile(r"Submit predictions as 0x\w{4}…\w{4}")
FILLED_FIELDS = """[...new FormData(document.getElementById("upload"))]
  .filter(([, value]) => value.name ?? value).map(([name]) => name)"""


@dataclass
class Lab:
    scene: UploadScene
    codes: dict[str, JoinCode]

    def get_link(self, name: str) -> str:
        return self.codes[name].to_link(self.scene.visitor.site.url, name)

    async def fetch_counting(self, name: str) -> tuple[bytes, ...]:
        return tuple((await self.scene.contest.reader.holdout.fetch_choice(1, self.codes[name].address)).commitments)


@pytest.fixture
async def lab(anvil: Anvil, market: TestMarket, tmp_path: Path) -> AsyncIterator[Lab]:
    draft = build(tmp_path, SOLUTION, metric="rmse", is_invited=True)
    metadata = set_host_grades(draft.artefacts.metadata, host_grades=True)
    draft = replace(draft, artefacts=replace(draft.artefacts, metadata=metadata))
    terms = parse_terms(draft.terms.decode(), await open_account(market, ACCOUNTS[OWNER]).reader.market.fetch_limits())
    async with open_upload_scene(market, anvil.url, tmp_path, draft, terms, 375) as scene:
        ada, ben = await invite(replace(scene.contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER])), 1, 2)
        yield Lab(scene, {ADA: parse_join_code(ada.code), BEN: parse_join_code(ben.code)})


async def shows(tab: Page, label: str | re.Pattern[str]) -> None:
    await expect(tab.locator("#upload button")).to_have_text(label, timeout=DEADLINE_MS)


async def submit(tab: Page, rmse: int, **fields: str) -> str:
    await tab.evaluate(DROP, SOLUTION.assign(price=SOLUTION.price + rmse).to_csv(index=False))
    return await submit_form(tab, **fields)


async def test_any_link_signs_everybody_else_out_and_loses_no_secret(
    lab: Lab, capfd: pytest.CaptureFixture[str]
) -> None:
    left_open = await lab.scene.open_device()
    tab, link = await left_open.context.new_page(), lab.get_link(BEN)
    page, _, fragment = link.partition("#")
    secret = format_secret(EcdsaSecretKey.from_int(7))
    await tab.goto(page)
    stored = {"account-secret": secret, "join-link-2": replace(lab.codes[ADA], project_id=2).encode()}  # by 0.6.0
    await tab.evaluate("stored => void Object.assign(localStorage, stored)", stored)
    labels = {
        f"{link}).": f"Submit as {BEN}",
        link.partition("&")[0]: UNNAMED,
        link[:-2]: f"Submit as {BEN[:-1]}",
        link[: len(page) + 60]: NOBODY,
        f"{page}#jo": NOBODY,
        link.replace("/projects/1/", "/projects/9/"): NOBODY,  # an error page
        f"{page}%23{fragment[:60]}": NOBODY,
        f"{page}%23{fragment}": f"Submit as {BEN}",
        f"{page}%23{quote(fragment)}": f"Submit as {BEN}",
        f"{page}?from=mail%23{fragment}": f"Submit as {BEN}",
    }
    for opened, label in labels.items():
        await left_open.goto(lab.get_link(ADA))
        await shows(left_open, f"Submit as {ADA}")
        await tab.goto(opened)
        await shows(left_open, label)
    assert "join" not in tab.url
    assert fragment[:40] not in "".join(capfd.readouterr())

    await tab.goto(page.replace("/enter", "/rules"))
    assert await tab.inner_text("#signed-in strong") == f"Signed in to competition 1 as {BEN}."
    await tab.get_by_role("button", name="Sign out").click()
    await shows(left_open, NOBODY)
    assert "open your join link" in await submit(left_open, 2_000)
    assert await tab.evaluate("Object.values(localStorage)") == [secret]
    await left_open.get_by_role("button", name="Sign in as 0x").click()
    await shows(left_open, UNNAMED)
    assert await left_open.evaluate("localStorage['account-secret']") == secret

    assert COUNTS in await submit(left_open, 2_000, joinCode=link)
    assert [len(await lab.fetch_counting(name)) for name in (ADA, BEN)] == [0, 1]

    await tab.goto(page)
    file = {"name": "ben.csv", "mimeType": "text/csv", "buffer": b"id,price"}
    await tab.set_input_files("#upload [name=predictions]", file)
    await tab.fill("#upload [name=note]", "Ben")
    await tab.check("#upload [name=isPicked]")
    await tab.goto(page.replace("/enter", "/rules"))
    await tab.get_by_role("button", name="Sign out").click()
    await tab.go_back()
    await shows(tab, NOBODY)
    assert await tab.evaluate(FILLED_FIELDS) == []
    await tab.fill("#upload [name=note]", "Ben")  # and leaves without signing in
    await tab.goto(lab.get_link(ADA))
    await shows(tab, f"Submit as {ADA}")
    assert await tab.evaluate(FILLED_FIELDS) == []


async def test_student_submits_by_name_until_the_local_time_that_she_sees(lab: Lab) -> None:
    tab, sent = await lab.scene.open_device(timezone_id="Asia/Kolkata"), []
    tab.on("request", lambda one: sent.append((one.url, one.headers, one.post_data_buffer)))
    await tab.goto(lab.get_link(ADA))
    await shows(tab, f"Submit as {ADA}")
    assert "the host can read" in await tab.inner_text("li:has(#upload)")
    time = tab.locator("p", has_text="Submit by").locator("time")
    shown = datetime.fromisoformat(await time.get_attribute("datetime"))
    assert await time.inner_text() == f"{shown.astimezone(ZoneInfo('Asia/Kolkata')):%-d %b %Y, %H:%M} GMT+5:30"

    rpc = lab.scene.contest.market.rpc
    await rpc.call("anvil_setBlockTimestampInterval", 1)  # so that a slow machine does not miss the deadline
    try:
        await lab.scene.contest.warp(int(shown.timestamp()) - 2)
        assert COUNTS in await submit(tab, 9_000)
        await lab.scene.contest.warp(int(shown.timestamp()) + 5)
        await lab.scene.visitor.site.wait_for("/projects/1/enter", "The deadline passed")
        assert "It is too late" in await submit(tab, 2_000)
    finally:
        await rpc.call("anvil_removeBlockTimestampInterval")
    assert "Okafor" not in str(sent)


async def test_better_entry_counts_if_two_devices_choose_at_once(lab: Lab) -> None:
    """One device's choice is held back until the other has finished. The worse entry's clock is ahead."""
    better, worse = await lab.scene.open_device(), await lab.scene.open_device()
    await worse.clock.set_system_time(datetime.now(ZoneInfo("UTC")).timestamp() + 3_600)
    for name, slow, fast in (ADA, worse, better), (BEN, better, worse):
        is_signed, may_arrive = asyncio.Event(), asyncio.Event()

        async def hold(signed: asyncio.Event, arrive: asyncio.Event, route: Route) -> None:
            signed.set()
            await arrive.wait()
            await route.continue_()

        for tab in (slow, fast):
            await tab.goto(lab.get_link(name))
            await shows(tab, f"Submit as {name}")
        await slow.route("**/choices", partial(hold, is_signed, may_arrive))
        errors = {better: 2_000, worse: 9_000}
        async with better.expect_request("**/choices") as choice:
            waiting = asyncio.create_task(submit(slow, errors[slow]))
            await within(is_signed.wait())
            told = {fast: await submit(fast, errors[fast])}
            may_arrive.set()
            told[slow] = await waiting
        assert COUNTS in told[better]
        assert "This entry does not count" in told[worse]
        wanted = (await choice.value).post_data_json["choice"]["commitments"]
        assert [f"0x{one.hex()}" for one in await lab.fetch_counting(name)] == wanted
