"""A competition on predictions with two relayers and a portal, and a visitor who has only a browser."""

import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from playwright.async_api import Page

from tests.kit.chain.competition import Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket
from tests.kit.portal.browser import DEADLINE_MS, open_tab
from tests.kit.portal.live import Wallet, open_live_site
from tests.kit.portal.visitor import Visitor
from tests.kit.relayer import RunningRelayer, run_relayer
from tests.kit.store.stores import serve_store
from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.projects.definition import Terms
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.port import ArtefactReader

DROP = """(text) => {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([text], "predictions.csv"));
  document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
}"""


@dataclass(frozen=True)
class UploadScene:
    contest: Contest
    relayers: list[RunningRelayer]
    visitor: Visitor

    async def submit(self, text: str, **fields: str) -> str:
        """Drop a file on the page, submit it with these fields, and return the result's text."""
        await self.visitor.tab.evaluate(DROP, text)
        return await submit_form(self.visitor.tab, **fields)

    async def open_device(self, **options: str) -> Page:
        """Open a tab with storage of its own. `options` are those of `Browser.new_context`."""
        device = await self.visitor.tab.context.browser.new_context(reduced_motion="reduce", **options)
        device.set_default_timeout(DEADLINE_MS)
        return await device.new_page()

    async def download(self, label: str) -> Path:
        async with self.visitor.tab.expect_download() as started:
            await self.visitor.tab.get_by_text(label, exact=True).click()
        return await (await started.value).path()


async def submit_form(tab: Page, *, answer: str = "", **fields: str) -> str:
    """Submit the chosen file with these fields, press the dialog's button `answer`, and return the result's text."""
    for name, value in fields.items():
        await tab.fill(f"#upload [name={name}]", value)
    await tab.locator("#upload").get_by_role("button", name=re.compile("^Submit")).click()
    if answer:
        await tab.locator("dialog").get_by_role("button", name=answer).click()
    await tab.locator("#upload-text.callout").wait_for()
    return await tab.inner_text("#upload-status")


@asynccontextmanager
async def open_upload_scene(
    market: TestMarket, node_url: str, folder: Path, draft: Draft, terms: Terms, width: int = 1_440, **settings: Any
) -> AsyncIterator[UploadScene]:
    """Publish a draft, and open its page in a browser. `settings` are the relayers'."""
    async with (
        publish_with_relayers(market, node_url, folder, draft, terms, **settings) as published,
        published.open_scene(width) as scene,
    ):
        yield scene


@dataclass(frozen=True)
class RelayedContest:
    """A published competition, with the store and the relayers that serve it."""

    contest: Contest
    relayers: list[RunningRelayer]
    network: NetworkFile
    node_url: str
    store: ArtefactReader

    @asynccontextmanager
    async def open_scene(self, width: int = 1_440, **settings: Any) -> AsyncIterator[UploadScene]:
        """Start a portal with these settings, and open the competition's page in a browser."""
        market, folder = self.contest.market, self.contest.folder
        urls = {"public_relayer_urls": tuple(one.url for one in self.relayers), "public_rpc_urls": (self.node_url,)}
        async with (
            open_tab(viewport={"width": width, "height": 900}, reduced_motion="reduce") as tab,
            open_live_site(folder, market.rpc, market.deployment, self.store, poll_s=1.0, **urls, **settings) as site,
        ):
            await site.wait_for("/projects/1/enter", 'id="upload"')
            visitor = Visitor(tab, Wallet(ZERO_ADDRESS, self.node_url, site.session), site, folder)  # never injected
            await visitor.open("/projects/1")
            yield UploadScene(self.contest, self.relayers, visitor)


@asynccontextmanager
async def publish_with_relayers(
    market: TestMarket, node_url: str, folder: Path, draft: Draft, terms: Terms, **settings: Any
) -> AsyncIterator[RelayedContest]:
    """Publish a draft, and start two relayers with these settings."""
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        network = NetworkFile((node_url,), await enter(serve_store(folder / "store")), market.record)
        client = await enter(open_client(network.network, ACCOUNTS[OWNER]))
        store = client.reader.artefacts
        client.writer.fetch = store.fetch  # the test market reads and writes through one object
        prepared = await enter(prepare_contest(replace(market, artefacts=client.writer), folder))
        contest = await replace(prepared, artefacts=draft.artefacts, test_set=draft.test_set).publish(terms)
        relayers, settings = [], {"poll_seconds": 1.0, "in_background": True, **settings}
        for number in range(2):
            key, data = EcdsaSecretKey.from_int(0x7E1A + number), folder / f"relayer-{number}"
            relayers.append(await enter(run_relayer(contest, key=key, data_dir=data, **settings)))
        await relayers[0].client.put_labels(contest.project_id, draft.leaderboard_labels)
        yield RelayedContest(contest, relayers, network, node_url, store)
