"""A simulated portal user with a browser and a wallet."""

import re
from dataclasses import dataclass, field
from pathlib import Path

from playwright.async_api import Download, Page, expect

from tests.kit.portal.browser import DEADLINE_MS, list_errors, list_violations, wait_for_text
from tests.kit.portal.live import Wallet
from tests.kit.portal.site import Site
from zarathustra.core.types import Address


@dataclass
class Visitor:
    """Drives the portal in a browser tab. Screenshots go to `folder`, and downloads to `folder/downloads`."""

    tab: Page
    wallet: Wallet
    site: Site
    folder: Path
    saved: list[Path] = field(default_factory=list)

    @classmethod
    async def create(cls, tab: Page, site: Site, account: Address, node_url: str, folder: Path) -> Visitor:
        """Give a tab a wallet with this account, whose transactions the anvil node at `node_url` signs."""
        visitor = cls(tab, Wallet(account, node_url, site.session), site, folder)
        await visitor.wallet.answer({"method": "anvil_impersonateAccount", "params": [f"0x{account.hex()}"]})
        await visitor.wallet.inject(tab)
        await tab.emulate_media(reduced_motion="reduce")  # a spinner would keep a CPU busy
        tab.set_default_timeout(DEADLINE_MS)
        tab.on("download", visitor._save)
        return visitor

    async def _save(self, download: Download) -> None:
        path = self.folder / "downloads" / download.suggested_filename
        await download.save_as(path)
        self.saved.append(path)

    async def fetch_balance(self) -> int:
        request = {"method": "eth_getBalance", "params": [f"0x{self.wallet.account.hex()}", "latest"]}
        return int((await self.wallet.answer(request))["result"], 16)

    async def open(self, path: str) -> None:
        await self.tab.goto(self.site.url + path)

    async def open_todo(self, text: str) -> None:
        """Load the visitor's account page once it has this text. Unlike a live update, this needs no chain event."""
        path = f"/accounts/0x{self.wallet.account.hex()}"
        await self.site.wait_for(path, text)
        await self.open(path)
        if not self.wallet.is_connected:
            await self.tab.get_by_text("Is this your account?").click()

    async def open_account(self) -> None:
        """Go to the visitor's account page through the navigation bar."""
        await self.follow("Account")
        await (self.follow("Connected") if self.wallet.is_connected else self.press("Connect wallet"))
        await self.tab.wait_for_url(f"**/accounts/0x{self.wallet.account.hex()}")

    async def follow(self, link: str) -> None:
        await self.tab.get_by_role("link", name=link).first.click()
        await self.tab.wait_for_load_state()

    async def press(self, button: str) -> None:
        """Press a button of the page, outside the dialog."""
        await self.tab.locator("main > :not(dialog)").get_by_role("button", name=button, exact=True).click()

    async def submit(self, model: bytes) -> None:
        """Submit the form on the page that enters or registers a model."""
        await self.choose("Model file", model)
        await self.tab.click("form[data-action] button")

    async def choose(self, label: str, content: bytes) -> None:
        """Choose a file, in the dialog if that is open."""
        scope = "dialog" if await self.tab.is_visible("dialog") else "main"
        file = {"name": "file", "mimeType": "application/octet-stream", "buffer": content}
        await self.tab.locator(scope).get_by_label(label).set_input_files(file)

    async def confirm(self, *buttons: str) -> None:
        """Press these buttons of the dialog, one after the other."""
        for button in buttons:
            await self.tab.locator("dialog").get_by_role("button", name=button, exact=True).click()

    async def is_told(self, text: str) -> None:
        """Wait for a text in the dialog."""
        await expect(self.tab.locator("dialog")).to_contain_text(text, use_inner_text=True, timeout=DEADLINE_MS)

    async def finish(self, *buttons: str, result: str) -> None:
        """Press the dialog's buttons, wait for its final message, and close it."""
        await self.confirm(*buttons)
        await self.is_told(result)
        await self.confirm("Close")

    async def sees(self, text: str) -> None:
        await wait_for_text(self.tab, text)

    async def inspect(self, text: str) -> None:
        """Wait for a text, then check the page's accessibility, width and console. Saves a screenshot."""
        await self.sees(text)
        name = re.sub(r"\W+", "-", text.lower())[:40]
        await self.tab.screenshot(path=self.folder / f"{name}.png", full_page=not await self.tab.is_visible("dialog"))
        assert await list_violations(self.tab) == [], text
        assert await self.tab.evaluate("document.documentElement.scrollWidth <= innerWidth"), text
        assert await list_errors(self.tab) == [], text
