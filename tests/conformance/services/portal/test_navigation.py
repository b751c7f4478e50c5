"""Browser tests of what a visitor finds on the website, and of the next steps that its pages offer."""

import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from playwright.async_api import Page, expect

from tests.kit.portal.browser import DEADLINE_MS, list_errors, open_tab, wait_for_text
from tests.kit.portal.market import CONTRIBUTOR, OWNER, Facts, MarketChain, enter, publish
from tests.kit.portal.relayer import serve_relayer, sign_name
from tests.kit.portal.site import Site, open_site
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.relaying.responses import Names
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.memory import MemoryStore

RIVAL = b"\x07" * 20
CUT_LABELS = """(labels) => labels.filter((label) => {
  const [box, frame] = [label, label.ownerSVGElement].map((one) => one.getBoundingClientRect());
  return box.left < frame.left || box.right > frame.right;
}).map((label) => label.textContent)"""


@dataclass
class Scene:
    """A phone on a site with one project. Submission 1 has won, 2 and 3 missed with higher scores, and 4 is worse."""

    site: Site
    chain: MarketChain
    tab: Page

    def mine(self, facts: Facts) -> None:
        self.chain.records.clear()
        self.chain.mine(facts)
        self.site.publish(self.chain.records)

    async def open(self, path: str, text: str) -> None:
        await self.site.wait_for(path, text)
        await self.tab.goto(self.site.url + path)


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    chain, store = MarketChain(), MemoryStore()
    metadata = await store.add(json.dumps({"format": "metadata/1", "title": "Kepler's equation solver"}).encode())
    chain.mine(*publish(metadata_cid=metadata, worse_tolerance=123_456_789_000_000, min_gain=12))
    chain.mine(*enter(1, 1, Outcome.IMPROVED, 700_000, parameters_cid="bafkwinner"))
    chain.mine(*enter(1, 2, Outcome.NOT_IMPROVED, 700_001, parameters_cid="bafkcopy", contributor=RIVAL))
    chain.mine(*enter(1, 3, Outcome.NOT_IMPROVED, 700_002, parameters_cid="bafkown"))
    chain.mine(*enter(1, 4, Outcome.WORSE, 300_000))
    async with (
        serve_relayer() as relayer,
        open_site(tmp_path, chain, store=store, public_relayer_urls=(relayer.url,)) as site,
        open_tab(viewport={"width": 390, "height": 900}) as tab,
    ):
        relayer.responses["names"] = Names((sign_name(EcdsaSecretKey.from_int(7), "Ada Lovelace"),))
        await site.wait_for("/v1/projects/1/submissions", '"outcome":"WORSE"')
        yield Scene(site, chain, tab)
        assert await list_errors(tab) == []


async def test_champion_stays_first_and_money_that_waits_has_a_next_step(scene: Scene) -> None:
    tab = scene.tab
    await scene.open("/projects/1/leaderboard", "champion")
    links = await tab.locator("#leaders a.score").evaluate_all("(links) => links.map((link) => link.href.at(-1))")
    assert links == ["1", "2", "0"]

    scene.mine([events.Credited(CONTRIBUTOR, ZERO_ADDRESS, 200)])
    await scene.open("/projects/1/submissions/1", "to withdraw")
    assert "paid" not in await tab.inner_text("#figures")
    await tab.get_by_role("link", name="withdraw it on your account page").click()
    await expect(tab.get_by_role("button", name="Withdraw", exact=True)).to_be_visible(timeout=DEADLINE_MS)

    await tab.goto(f"{scene.site.url}/projects/1")
    await expect(tab.locator("#start")).to_be_visible()
    scene.mine([events.ProjectClosed(1)])
    await wait_for_text(tab, "Nothing can be won now")
    assert "Get started" not in await tab.inner_text("main")

    scene.mine([events.EscrowReturned(1, OWNER, 10**6), events.Credited(OWNER, ZERO_ADDRESS, 10**6)])
    await scene.open("/projects/1/manage", "Withdraw your balance")
    await expect(tab.locator("#todo").get_by_role("button")).to_have_text("Withdraw")


@pytest.mark.slow
async def test_visitor_finds_projects_and_accounts_and_reads_a_verdict_on_a_phone(scene: Scene, tmp_path: Path) -> None:
    tab = scene.tab
    await scene.site.wait_for("/?text=kepler", "equation solver")
    await scene.site.wait_for("/?text=ada", "Ada Lovelace")
    searches = {"solver  kepler": "equation solver", "“Kepler’s”": "equation solver", "lovelace ada": "Ada Lovelace"}
    for query, result in (searches | {"kepler ada": "No project matches"}).items():
        await tab.goto(f"{scene.site.url}/?text={query}")
        await wait_for_text(tab, result)

    await tab.goto(f"{scene.site.url}/projects/1/submissions/4/#scores")
    assert tab.url == f"{scene.site.url}/projects/1/submissions/4#scores"
    assert "Zarathustra 0.3" not in await tab.inner_text("main")
    assert await tab.locator(".verdict.narrow text").evaluate_all(CUT_LABELS) == []
    await tab.screenshot(path=tmp_path / "verdict.png", full_page=True)

    await tab.goto(f"{scene.site.url}/projects/1/brief")
    outcomes = tab.locator("table", has_text="NOT_IMPROVED")
    await outcomes.screenshot(path=tmp_path / "outcomes.png")
    cell = await outcomes.get_by_role("cell", name="clearly worse").bounding_box()
    assert 300 < cell["width"] < 390


async def test_trailing_slash_never_leads_to_another_host(tmp_path: Path) -> None:
    async with open_site(tmp_path, MarketChain()) as site:
        for path, target in {"/models/?after=3": "/models?after=3", "//models/": "/models"}.items():
            status, headers, _ = await site.ask(path, allow_redirects=False)
            assert (status, headers["Location"]) == (308, target)
