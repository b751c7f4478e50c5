"""Tests of the routes that serve the manual."""

import shutil
from base64 import b64encode
from collections.abc import AsyncIterator
from hashlib import sha256
from pathlib import Path
from zipfile import ZipFile

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer
from playwright.async_api import expect
from yarl import URL

from services.portal.api.responses import build_middlewares
from services.portal.client_wheel import WHEEL_PATH
from services.portal.manual import HIDDEN_WEBSITE_LINK, Manual
from tests.kit.portal.browser import DEADLINE_MS, list_errors, open_tab
from tools.manual.__main__ import ARCHIVE, update_manual
from tools.manual.programs import hold_lock
from tools.paths import ROOT

HEADER = (ROOT / "tools/manual/theme/partials/header.html").read_text()
FILES = {"index.html": f"<script>start()</script>{HEADER}", "guides/host.html": "Host", "assets/search.js": "search()"}

ANSWERS = {
    "where do I get test ETH": "install.html#set-up-an-account",
    "mac": "install.html#operating-systems",
    "can I use a GPU": "guides/contribute.html#3-train",
    "why was my model rejected": "guides/contribute.html#why-submit-stops",
    "how much does it cost to submit": "guides/contribute.html#outcomes",
    "what price should I ask": "guides/contribute.html#your-price",
    "how do I get my money out": "guides/contribute.html#6-withdraw",
    "how long does a verdict take": "guides/contribute.html#how-long-a-verdict-takes",
    "can I use TensorFlow or JAX": "guides/model-formats.html#tensorflow-keras-and-jax",
}


@pytest.fixture
async def client(tmp_path: Path) -> AsyncIterator[TestClient]:
    with ZipFile(tmp_path / "manual.zip", "w") as archive:
        for name, text in FILES.items():
            archive.writestr(name, text)
    (tmp_path / "secret.txt").write_text("secret")
    app = web.Application(middlewares=build_middlewares(lambda _: None, lambda problem: problem.detail.encode()))
    app.add_routes(Manual(lambda request: str(request.url.origin()), tmp_path / "manual.zip").build_routes())
    async with TestClient(TestServer(app)) as client:
        yield client


@pytest.mark.parametrize("path", ["/docs", "/docs/", "/docs/README.md", "/docs/index.html"])
async def test_home_page_links_back_to_the_website(client: TestClient, path: str) -> None:
    assert HIDDEN_WEBSITE_LINK.decode() in HEADER
    assert '<a class="manual-website" href="/">' in await (await client.get(path)).text()


@pytest.mark.parametrize("encoding", ["gzip", "identity"])
async def test_cited_path_leads_to_its_page(client: TestClient, encoding: str) -> None:
    response = await client.get("/docs/guides/host.md", headers={"Accept-Encoding": encoding})
    assert (response.url.path, await response.text()) == ("/docs/guides/host.html", "Host")
    assert response.headers.get("Content-Encoding", "identity") == encoding
    assert (await client.get(response.url.path, headers={"If-None-Match": response.headers["ETag"]})).status == 304


async def test_policy_allows_only_the_pages_own_inline_scripts(client: TestClient) -> None:
    policy = (await client.get("/docs/")).headers["Content-Security-Policy"]
    digest = b64encode(sha256(b"start()").digest()).decode()
    assert policy.startswith(f"default-src 'none'; script-src 'self' 'sha256-{digest}';")


@pytest.mark.parametrize("name", ["no.html", "no.md", "../secret.txt", "%2e%2e%2fsecret.txt", "/index.html", "a%00.js"])
async def test_name_outside_the_archive_is_not_found(client: TestClient, name: str) -> None:
    response = await client.session.get(URL(f"{client.make_url('/docs/')}{name}", encoded=True))
    assert (response.status, "no such page" in await response.text()) == (404, True)


async def test_manual_can_be_built_while_the_portal_runs(client: TestClient, tmp_path: Path) -> None:
    (tmp_path / "manual.zip").rename(tmp_path / "later.zip")
    response = await client.get("/docs/")
    assert (response.status, "make docs" in await response.text()) == (404, True)
    (tmp_path / "later.zip").rename(tmp_path / "manual.zip")
    assert (await client.get("/docs/")).status == 200


async def test_browser_searches_and_draws_diagrams_without_another_server(client: TestClient, tmp_path: Path) -> None:
    with hold_lock():
        update_manual()
        shutil.copy(ARCHIVE, tmp_path / "manual.zip")
    website = str(client.make_url("/"))
    requested: list[str] = []
    async with open_tab() as tab:
        tab.on("request", lambda request: requested.append(request.url))
        await tab.goto(f"{website}docs/source/index.html")
        await expect(tab.locator("div.mermaid")).to_be_visible(timeout=DEADLINE_MS)  # it replaces a <pre>
        await tab.get_by_label("Search the manual").fill("upgrading my operator")
        await tab.keyboard.press("Enter")
        await tab.locator("#search-results a").first.click()
        await tab.wait_for_url("**/guides/maintenance.html#upgrade-an-operator")
        await tab.goto(f"{website}docs/search.html")
        found = {}
        for question in ANSWERS:
            await tab.get_by_label("Search the manual").fill(question)
            found[question] = await tab.locator("#search-results a").first.get_attribute("href")
        assert found == ANSWERS

        await tab.goto(f"{website}docs/install.html")
        commands = await tab.inner_text("article")
        assert f"pip install {website.rstrip('/')}{WHEEL_PATH}\n" in commands
        assert "example.org" not in commands

        await tab.set_viewport_size({"width": 390, "height": 900})
        await tab.goto(f"{website}docs/guides/contribute.html#outcomes")
        await tab.screenshot(path=tmp_path / "outcomes.png")
        cell = tab.locator('td[data-label="meaning"]', has_text="the proven gain is too small")
        assert 300 < (await cell.bounding_box())["width"] < 390
        assert await tab.evaluate("document.documentElement.scrollWidth") <= 390
        assert await list_errors(tab) == []
    assert [url for url in requested if not url.startswith(website)] == []
