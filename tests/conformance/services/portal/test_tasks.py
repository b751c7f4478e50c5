"""Browser tests of five typical user journeys through the portal, on a wide screen and on a phone."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from playwright.async_api import Page

from tests.kit.chain.projects import OWNER
from tests.kit.portal.browser import list_errors, list_violations, open_tab, wait_for_text
from tests.kit.portal.market import CONTRIBUTOR, MarketChain, enter, name_operator, publish, register
from tests.kit.portal.site import open_site
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Wei
from zarathustra.store.memory import MemoryStore

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("width", [1_440, 375])]

ETHER = 10**18
MAX_PAGE_BYTES = 100_000
INVITATION = "Beat the champion's score of 0.5000 by 0.0001 and win 2 ETH."


@asynccontextmanager
async def open_market(folder: Path, width: int) -> AsyncIterator[Page]:
    """Open the home page of a market with three projects, one of which can no longer pay a reward."""
    store, chain = MemoryStore(), MarketChain()
    chain.mine(register(*map(name_operator, range(3))))
    for number, (title, rewards) in enumerate({"small prize": 2, "large prize": 3, "spent": 1}.items(), start=1):
        metadata = json.dumps({"format": "metadata/1", "title": title}).encode()
        reward = Wei(number * ETHER)
        money = {"pool": Wei(rewards * reward), "max_reward": reward, "bond": Wei(ETHER // 5), "fee": Wei(ETHER // 20)}
        chain.mine(*publish(number, metadata_cid=await store.add(metadata), budget=Wei(ETHER), **money))
    report = await store.add(json.dumps({"reason": Reason.NOT_FINITE.code}).encode())
    chain.mine(*enter(1, 1, Outcome.IMPROVED, 700_000, reward=Wei(ETHER)))
    chain.mine(*enter(1, 2, Outcome.INVALID, 0, parameters_cid="bafkbroken", report_cid=report))
    chain.mine(*enter(3, 1, Outcome.IMPROVED, 700_000, reward=Wei(3 * ETHER)))
    async with open_site(folder, chain, store=store) as site:
        await site.wait_for("/v1/projects/3", '"title":"spent"')
        await site.wait_for("/v1/projects/1/submissions/2", Reason.NOT_FINITE.code)
        async with open_tab(viewport={"width": width, "height": 900}) as tab:
            await tab.goto(site.url)
            yield tab
            assert await list_errors(tab) == []


async def arrive(tab: Page, text: str) -> None:
    """Assert that the page shows `text`, fits the screen, is small and has no accessibility violations."""
    await wait_for_text(tab, text)
    assert await list_violations(tab) == []
    assert await tab.evaluate("document.documentElement.scrollWidth - innerWidth") <= 0
    assert len(await tab.content()) < MAX_PAGE_BYTES


async def search(tab: Page, text: str) -> None:
    await tab.fill("[type=search]", text)
    await tab.press("[type=search]", "Enter")


async def test_contributor_sees_the_best_paying_project_first_and_enters_it(tmp_path: Path, width: int) -> None:
    async with open_market(tmp_path, width) as tab:
        await arrive(tab, "Paid to winners 4 ETH")
        titles = await tab.locator(".offers h3").all_inner_texts()
        assert titles == ["large prize", "small prize"]
        await tab.click("text=large prize")
        await arrive(tab, INVITATION)
        await tab.click("text=Enter a model")
        await arrive(tab, "Below your price, worse, invalid, or not offered in time loses 0.05 ETH")


async def test_contributor_finds_out_why_a_submission_was_rejected(tmp_path: Path, width: int) -> None:
    async with open_market(tmp_path, width) as tab:
        await search(tab, "0x" + CONTRIBUTOR.hex())
        await arrive(tab, Reason.NOT_FINITE.long)
        await tab.click("text=Submission 2")
        await arrive(tab, "The operators could not score this model, so the bond is lost.")
        await wait_for_text(tab, Reason.NOT_FINITE.long)


async def test_owner_sees_the_gains_and_their_cost(tmp_path: Path, width: int) -> None:
    async with open_market(tmp_path, width) as tab:
        await search(tab, "0x" + OWNER.hex())
        await arrive(tab, "Hosted projects")
        await tab.click("#history >> text=spent")
        await arrive(tab, "Nothing can be won now: the pool cannot pay one more reward.")
        record = {1440: "0.7000 0.2 3 ETH 0.015 ETH", 375: "0.7000 3 ETH"}  # a phone has room for score and reward only
        await wait_for_text(tab, f"Weights of #1 {record[width]}")
        assert not await tab.is_visible("text=Enter a model")


async def test_visitor_gets_the_command_that_verifies_a_verdict(tmp_path: Path, width: int) -> None:
    async with open_market(tmp_path, width) as tab:
        await tab.click("text=small prize")
        await tab.click("#leaders >> text=Submission 1")
        await arrive(tab, "it won 1 ETH")
        await wait_for_text(tab, "zarathustra verify 1 1")


async def test_operator_sees_the_usual_time_to_a_verdict(tmp_path: Path, width: int) -> None:
    async with open_market(tmp_path, width) as tab:
        await tab.click("nav >> text=Network")
        await arrive(tab, "Usual time to a verdict 12 s")


async def test_pages_are_complete_without_javascript(tmp_path: Path, width: int) -> None:
    async with (
        open_market(tmp_path, width) as reading,
        open_tab(viewport={"width": width, "height": 900}, java_script_enabled=False) as tab,
    ):
        await tab.goto(reading.url)
        await search(tab, "large")
        await tab.click("text=large prize")
        await wait_for_text(tab, INVITATION)
        await tab.click("#details summary")
        await wait_for_text(tab, "bafkarchitecture")
        await tab.click(".tabs >> text=Leaderboard")
        await wait_for_text(tab, "Owner's baseline")
