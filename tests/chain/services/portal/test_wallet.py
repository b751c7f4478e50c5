"""A contributor enters a model with a browser and a wallet alone; the contracts, drop box and portal are real."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest_asyncio
from playwright.async_api import Download, Page

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from devnet.token import RESET_FIRST
from services.dropbox.handlers import Quotas
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, TestMarket
from tests.kit.drop_box import FREE, serve_drop_box
from tests.kit.portal.browser import list_errors, open_tab, wait_for_text
from tests.kit.portal.live import Wallet, open_live_site
from tests.kit.simnet.connections import OperatorStore
from tests.kit.waiting import until
from zarathustra.chain.tokens import Token
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex, Wei
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.sdk.client import Client
from zarathustra.sdk.contributing.contributor import commit, draw_ticket, find_submission, reveal
from zarathustra.sdk.contributing.tickets import TicketFolder, load_ticket
from zarathustra.sdk.project.definition import Terms
from zarathustra.sdk.project.initial import build_random_parameters
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PARAMETERS = build_random_parameters(load_artefacts().architecture, seed=7)
FIRST = SubmissionIndex(1)


@dataclass
class Place:
    """An open project, and a contributor's browser on the page where models are entered."""

    market: TestMarket
    client: Client
    project_id: ProjectId
    wallet: Wallet
    tab: Page
    page: str
    folder: Path
    tickets: list[Path] = field(default_factory=list)  # the files that the browser saved

    @property
    def downloads(self) -> TicketFolder:
        return TicketFolder(self.folder / "downloads")

    async def save(self, download: Download) -> None:
        """Save what the page offers for download, as browsers do without asking."""
        path = self.folder / "downloads" / download.suggested_filename
        await download.save_as(path)
        self.tickets.append(path)

    async def see(self, text: str) -> None:
        await wait_for_text(self.tab, text)

    async def choose_parameters(self) -> None:
        """Open the page, connect the wallet and choose the parameters."""
        await self.connect()
        await self.choose_file()

    async def connect(self) -> None:
        """Open the page and connect the wallet."""
        await self.tab.goto(self.page)
        await self.see("Use Stand-in")
        await self.tab.click("#wallets button")
        await self.see("Connected: ")
        assert not await self.tab.is_visible("#wallets")

    async def choose_file(self) -> None:
        await self.tab.set_input_files("#file", self.folder / "model.safetensors")

    async def fetch_status(self) -> SubmissionStatus:
        return (await self.client.reader.market.fetch_submission(self.project_id, FIRST)).status


@pytest_asyncio.fixture
async def place(market: TestMarket, anvil: Anvil, tmp_path: Path) -> AsyncIterator[Place]:
    async with open_place(market, anvil, tmp_path, TERMS) as opened:
        yield opened


@asynccontextmanager
async def open_place(
    market: TestMarket, anvil: Anvil, folder: Path, terms: Terms, *, quotas: Quotas = FREE
) -> AsyncIterator[Place]:
    """Publish a project, let its baseline pass, and open a browser with a wallet."""
    rpc, client, node = market.rpc, open_account(market, ACCOUNTS[CONTRIBUTOR]), OperatorStore(market.artefacts)
    (folder / "model.safetensors").write_bytes(PARAMETERS)
    async with (
        open_tab() as tab,
        serve_drop_box(rpc, market.deployment, node, node, quotas=quotas) as (url, _runtime),
        open_live_site(folder, rpc, market.deployment, market.artefacts, public_rpc_urls=(anvil.url,)) as site,
    ):
        project_id = await publish(market, terms, drop_box=url)
        await site.wait_for(f"/v1/projects/{project_id}/parameters", "tensors")
        await site.wait_for(f"/projects/{project_id}/enter", url)
        wallet = Wallet(client.address, anvil.url, site.session)
        await wallet.inject(tab)
        page = f"{site.url}/projects/{project_id}/enter"
        place = Place(market, client, project_id, wallet, tab, page, folder)
        tab.on("download", place.save)
        yield place
        assert await list_errors(tab) == []


async def test_entry__wallet_and_file__enters_the_model_and_takes_out_the_reward(place: Place) -> None:
    await place.choose_parameters()
    await place.see("Look at the costs")
    assert "The bond\n0.2 ETH" in await place.tab.inner_text("#quote")
    await until(lambda: bool(place.tickets))
    assert not place.wallet.sent  # the ticket is kept, and the costs are shown, before anything is paid

    await place.tab.click("#pay")
    await place.see("Reveal the model")
    assert await place.market.artefacts.fetch(compute_cid(PARAMETERS), max_bytes=len(PARAMETERS)) == PARAMETERS
    await place.tab.click("#pay")
    await place.see("Submission 1 is entered")
    assert await place.fetch_status() is SubmissionStatus.EVALUATING

    await place.market.certify(IMPROVED)
    await place.tab.click("#withdraw")
    await place.see("You get\n2.2 ETH")
    await place.tab.click("#pay")
    await place.see("The credit is in your account")
    assert len(place.wallet.sent) == 3

    await place.tab.set_input_files("#file", place.folder / "model.safetensors")  # once more: another submission
    await place.see("Pay the bond")
    await until(lambda: len(place.tickets) == 2)


async def test_entry__project_in_a_token__takes_and_pays_only_that(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    token = await market.offer_token(market.owner, name=RESET_FIRST)
    held = Token(market.rpc, market.contributor, token.address)
    await held.approve(market.deployment.model_submission, Wei(1))  # left from another project
    async with open_place(market, anvil, tmp_path, replace(TERMS, token=token.address)) as place:
        await place.choose_parameters()
        await place.see("Your account holds 0 ")
        await token.give(place.client.address, TERMS.bond)
        await place.tab.set_input_files("#file", tmp_path / "model.safetensors")
        for question in ("may take\n0 RESET", "may take\n0.2 RESET", "Pay the bond", "Reveal the model"):
            await place.see(question)
            await place.tab.click("#pay")
        await place.see("Submission 1 is entered")
        assert await held.fetch_balance(place.client.address) == 0

        await market.certify(IMPROVED)
        await place.tab.click("#withdraw")
        await place.see("You get\n")
        await place.tab.click("#pay")
        await place.see("The credit is in your account")
        assert await held.fetch_balance(place.client.address) == TERMS.bond + TERMS.max_reward
        assert not any(int(transaction.get("value", "0x0"), 16) for transaction in place.wallet.sent)


async def test_entry__page_closed_after_the_commit__is_finished_and_pays_nothing_twice(place: Place) -> None:
    await place.choose_parameters()
    await place.see("Pay the bond")
    await place.tab.click("#pay")
    await place.see("Reveal the model")

    await place.connect()  # the page was closed: nothing but this tells that the time runs
    await place.see("Submission 1 waits for its reveal")
    await place.see("choose the same file")
    await place.choose_file()
    await place.see("Reveal the model")
    assert len(place.wallet.sent) == 1

    (path,) = place.tickets  # the command line goes on with the same file
    path.with_suffix(".safetensors").write_bytes(PARAMETERS)
    ((_, ticket),) = place.downloads.list_open(place.client.reader.deployment, place.client.address).tickets
    assert await find_submission(place.client.reader, ticket) == FIRST
    await reveal(place.client, ticket, FIRST, place.downloads.find_parameters(ticket))
    assert await place.fetch_status() is SubmissionStatus.EVALUATING


async def test_entry__committed_elsewhere_while_the_page_asks__is_not_paid_twice(place: Place) -> None:
    await place.choose_parameters()
    await place.see("Pay the bond")
    await until(lambda: bool(place.tickets))
    (path,) = place.tickets
    await commit(place.client, load_ticket(path))
    await place.tab.click("#pay")
    await place.see("The bond is paid already")
    assert not place.wallet.sent


async def test_entry__wallet_or_file_refuses__pays_nothing_and_says_why(place: Place) -> None:
    place.wallet.is_willing = False
    await place.choose_parameters()
    await place.see("Pay the bond")
    await place.tab.click("#pay")
    await place.see("User rejected the request")

    (place.folder / "model.safetensors").write_bytes(PARAMETERS[:-4])
    await place.tab.set_input_files("#file", place.folder / "model.safetensors")
    await place.see("longer or shorter than its tensors")
    assert not place.wallet.sent


async def test_entry__project_could_not_pay_a_winner__takes_no_bond(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    terms = replace(TERMS, pool=TERMS.max_reward)
    async with open_place(market, anvil, tmp_path, terms) as place:
        first = await draw_ticket(place.client, place.project_id, Cid("bafkfirst"))
        await reveal(place.client, first, await commit(place.client, first))
        await place.market.certify(IMPROVED)
        await place.choose_parameters()
        await place.see("the pool cannot pay one more reward")
        assert not place.wallet.sent
        assert not place.tickets


async def test_entry__drop_box_has_no_room_for_the_file__takes_no_bond(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    quotas = replace(FREE, project_bytes=RateLimiter(len(PARAMETERS) - 1))
    async with open_place(market, anvil, tmp_path, TERMS, quotas=quotas) as place:
        await place.choose_parameters()
        await place.see("Share is used up")
        assert not place.wallet.sent
        await place.tab.clear_console_messages()  # the refusal is one


async def test_entry__chain_is_unknown_to_the_wallet__is_offered_to_it(place: Place) -> None:
    place.wallet.knows_chain = False
    await place.connect()
    (added,) = place.wallet.added
    assert int(added["chainId"], 16) == place.client.reader.deployment.chain_id
    assert added["rpcUrls"] == [place.wallet.node_url]
