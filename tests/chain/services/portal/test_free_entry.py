"""Browser tests of an entrant who has no ETH, with a real relayer on the real contracts."""

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import BEST, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket
from tests.kit.portal.browser import open_tab
from tests.kit.portal.live import open_live_site
from tests.kit.portal.visitor import Visitor
from tests.kit.relayer import (
    BOARD_ARTEFACTS,
    RunningRelayer,
    add_release_key,
    fetch_balance,
    let_the_relayer_win,
    release_with_real_check,
    run_relayer,
)
from tests.kit.store.stores import serve_store
from tests.kit.waiting import until
from zarathustra.core.types import Address, Micro
from zarathustra.runtime.lifecycle import now_ms
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.submissions.tickets import load_ticket
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]
pytestmark = pytest.mark.slow

KEY = EcdsaSecretKey.from_int(0xF4EE)
SPARE_KEY = EcdsaSecretKey.from_int(0x7E1B)
ELSEWHERE = Address(bytes([0x42]) * 20)
SKIP_PAUSES = """(count) => {
  const original = setTimeout;
  window.setTimeout = (callback, ms) => original(callback, ms === 2000 && count-- > 0 ? 0 : ms);
}"""


@dataclass(frozen=True)
class Scene:
    contest: Contest
    relayer: RunningRelayer
    entrant: Visitor


@pytest_asyncio.fixture
async def scene(
    request: pytest.FixtureRequest, anvil: Anvil, market: TestMarket, tmp_path: Path
) -> AsyncIterator[Scene]:
    """A published competition with a relayer and a portal. The parameter is the width of the screen."""
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record)
        async with open_client(network.network, ACCOUNTS[OWNER]) as client:
            store = client.reader.artefacts
            client.writer.fetch = store.fetch  # the test market reads and writes through one object
            async with prepare_contest(replace(market, artefacts=client.writer), tmp_path) as prepared:
                contest = await add_release_key(replace(prepared, artefacts=BOARD_ARTEFACTS)).publish(PRIZE_TERMS)
                async with (
                    run_relayer(contest, in_background=True, poll_seconds=0.3) as relayer,
                    run_relayer(
                        contest, in_background=True, poll_seconds=0.3, key=SPARE_KEY, data_dir=tmp_path / "spare"
                    ) as spare,
                    open_live_site(
                        tmp_path, market.rpc, market.deployment, store, public_relayer_urls=(relayer.url, spare.url)
                    ) as site,
                    open_tab(viewport={"width": request.param, "height": 900}) as tab,
                ):
                    entrant = await Visitor.create(tab, site, compute_address(KEY), anvil.url, tmp_path / "entrant")
                    entrant.wallet.key = KEY
                    await site.wait_for("/v1/projects/1/parameters", "tensors")
                    await site.wait_for("/projects/1/enter", "Leave the entry with the relayers")
                    yield Scene(contest, relayer, entrant)


@pytest.mark.parametrize("scene", [1_440], indirect=True)
async def test_entrant_without_eth_registers_takes_a_name_and_has_its_prize_sent_elsewhere(scene: Scene) -> None:
    contest, entrant = scene.contest, scene.entrant
    await entrant.open("/projects/1")
    await entrant.inspect("You need no ETH")
    await entrant.follow("register with a browser wallet")
    await entrant.tab.get_by_label("Leave the entry with the relayers").uncheck()
    await entrant.submit(BEST)
    await entrant.inspect("Pay the network fee myself")
    await entrant.finish("Register for free", result="Your entry is registered")
    await until(lambda: len(entrant.saved) == 2)

    await entrant.open_account()
    await entrant.press("Choose a name")
    await entrant.tab.locator("dialog").get_by_label("Name").fill("Ada Lovelace")
    await entrant.inspect("Leaderboards show this name")
    await entrant.finish("Save the name", result="Your name is now Ada Lovelace")

    await release_with_real_check(contest)
    (ticket,) = map(load_ticket, (entrant.folder / "downloads").glob("*.json"))
    account = await scene.relayer.sign_in(KEY)
    await account.put_claim(contest.project_id, BEST, ticket.parameters_cid, ticket.salt, Micro(1))
    await let_the_relayer_win(contest)
    await entrant.open_todo("Withdraw for free")
    await entrant.inspect("Rank #1")
    await entrant.press("Withdraw for free")
    await entrant.tab.get_by_label("Send to").fill("0x42")
    await entrant.confirm("Withdraw")
    await entrant.inspect("This is not an address")
    await entrant.tab.get_by_label("Send to").fill(f"0x{ELSEWHERE.hex()}")
    # The first relayer accepts the withdrawal and never sends it.
    await entrant.tab.route(f"{scene.relayer.url}/**/withdrawals", lambda route: route.fulfill(json={}))
    await entrant.tab.evaluate(SKIP_PAUSES, 90)
    await entrant.finish("Withdraw", result="was sent to 0x4242")
    assert not scene.relayer.relayer.context.database.read("SELECT 1 FROM withdrawals")
    assert await fetch_balance(contest, ELSEWHERE) > PRIZE_TERMS.guaranteed
    assert (entrant.wallet.sent, await entrant.fetch_balance()) == ([], 0)
    await entrant.open("/projects/1/leaderboard")
    await entrant.inspect("Winner: Ada Lovelace")


@pytest.mark.parametrize("scene", [375], indirect=True)
async def test_entrant_who_leaves_its_model_with_the_relayer_is_paid_without_coming_back(scene: Scene) -> None:
    entrant = scene.entrant
    await entrant.open("/projects/1/enter")
    await entrant.inspect("It is encrypted until")
    await entrant.submit(BEST)
    await entrant.finish("Register for free", result="the relayer has it")
    (stored,) = scene.relayer.list_stored_models()
    assert BEST[-32:] not in stored
    await (await scene.relayer.sign_in(KEY)).set_payee(scene.contest.project_id, ELSEWHERE, now_ms())
    await entrant.submit(BEST)
    await entrant.is_told(f"A prize goes to 0x{ELSEWHERE.hex()} now")
    await entrant.finish("Change the wallet", result="the relayer has it")
    await release_with_real_check(scene.contest)
    await let_the_relayer_win(scene.contest)

    async def is_paid() -> bool:
        return await entrant.fetch_balance() > PRIZE_TERMS.guaranteed

    await until(is_paid)
    assert entrant.wallet.sent == []
