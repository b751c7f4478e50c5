"""Drives the locally installed Chromium with Playwright."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final

import pytest
from playwright.async_api import Page, async_playwright, expect

from tests.kit.portal.packages import find_package
from tests.kit.waiting import DEADLINE_S

DEADLINE_MS: Final = DEADLINE_S * 1_000
# Any of these will do. The headless shell has no user interface, and needs half the CPU time of a full browser.
BROWSERS: Final = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable")

VIOLATIONS: Final = """
() => axe.run({ resultTypes: ["violations"] }).then(({ violations }) =>
  violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).slice(0, 3)}`))
"""


@asynccontextmanager
async def open_tab(**options: Any) -> AsyncIterator[Page]:
    """Start a browser with one tab. `options` are those of `Browser.new_page`."""
    launch = {"executable_path": find_browser(), "args": ["--disable-gpu", "--disable-software-rasterizer"]}
    async with async_playwright() as playwright, await playwright.chromium.launch(**launch) as running:
        tab = await running.new_page(**options)
        tab.set_default_timeout(DEADLINE_MS)
        yield tab


def find_browser() -> str:
    """Return the browser's path; skip the test where there is none."""
    installed = next(filter(None, map(shutil.which, BROWSERS)), None)
    if installed is None:
        pytest.skip(f"no browser: none of {', '.join(BROWSERS)} is on the PATH")
    return installed


async def wait_for_text(tab: Page, text: str) -> None:
    """Wait until the page shows `text`, ignoring case and differences in whitespace."""
    body = expect(tab.locator("body"))
    await body.to_contain_text(text, ignore_case=True, use_inner_text=True, timeout=DEADLINE_MS)


async def list_errors(tab: Page) -> list[str]:
    """Return the tab's console errors and uncaught exceptions."""
    logged = [message.text for message in await tab.console_messages(filter="all") if message.type == "error"]
    return logged + [str(error) for error in await tab.page_errors(filter="all")]


async def list_violations(tab: Page) -> list[str]:
    """Return the page's accessibility violations, as reported by axe."""
    if not await tab.evaluate("'axe' in window"):
        await tab.evaluate((find_package("axe-core") / "axe.min.js").read_text())
    violations: list[str] = await tab.evaluate(VIOLATIONS)
    return violations
