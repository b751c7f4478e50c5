"""Browser tests of a whole competition, as seen by its owner, its winner and a losing entrant."""

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import onnx
import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import BASELINE, BEST, ENTRANTS, GOOD, TERMS, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER, TestMarket
from tests.kit.command_line import PASSWORD, run_command
from tests.kit.portal.browser import open_tab
from tests.kit.portal.live import open_live_site
from tests.kit.portal.visitor import Visitor, nightly
from tests.kit.store.stores import serve_store
from tests.kit.waiting import until
from zarathustra.core.entrant import Stage
from zarathustra.formats.evaluators.holdout import FORMAT
from zarathustra.sdk.competitions.entering import Entrant
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

STILL_RUNNING = 4  # exit status
KEYS = {"owner": ACCOUNTS[OWNER], "winner": ENTRANTS[0], "loser": ENTRANTS[1]}


@dataclass(frozen=True)
class Cast:
    contest: Contest
    owner: Visitor
    winner: Visitor
    loser: Visitor


@pytest_asyncio.fixture(params=[1440, pytest.param(375, marks=nightly)])
async def cast(request: pytest.FixtureRequest, anvil: Anvil, market: TestMarket, tmp_path: Path) -> AsyncIterator[Cast]:
    """A published competition on real contracts, with a store, an upload service and a portal."""
    (tmp_path / "password").write_text(PASSWORD)
    save_ecdsa_keystore(tmp_path / "winner.json", KEYS["winner"], PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    screen = {"viewport": {"width": request.param, "height": 900}}
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record, engines=("exact",), formats=(FORMAT,))
        async with open_client(network.network, KEYS["owner"]) as client:
            store = client.reader.artefacts
            client.writer.fetch = store.fetch  # the test market reads and writes through one object
            async with (
                prepare_contest(replace(market, artefacts=client.writer), tmp_path) as contest,
                open_live_site(
                    tmp_path, market.rpc, market.deployment, store, public_upload_url=contest.upload_url
                ) as site,
                open_tab(**screen) as tab,
            ):
                save_network(replace(network, upload_url=contest.upload_url), tmp_path / "network.json")
                published = await contest.publish()
                tabs = [tab, *[await tab.context.browser.new_page(**screen) for _ in range(2)]]
                visitors = [
                    await Visitor.create(one, site, compute_address(key), anvil.url, tmp_path / name)
                    for one, (name, key) in zip(tabs, KEYS.items(), strict=True)
                ]
                await site.wait_for("/v1/projects/1/parameters", "tensors")
                await site.wait_for("/projects/1/enter", 'data-action="register"')
                yield Cast(published, *visitors)


async def test_competition_owner_winner_and_loser_each_get_their_money(cast: Cast) -> None:
    await prepare(cast.owner)
    await register(cast)
    await cast.contest.warp((await cast.contest.fetch()).release_from)
    await release(cast.owner, cast.contest)
    await claim(cast)
    await cast.contest.end_claims()
    await win(cast.winner, cast.contest)
    await lose(cast.loser)
    await wind_up(cast.owner)
    market = cast.contest.reader.market
    project = await market.fetch_stored_project(1)
    assert (project.pool_free, project.budget_free) == (0, 0)
    assert [claim.bond for claim in await cast.contest.reader.holdout.fetch_claims(1)] == [0, 0]
    assert [await market.fetch_credit(one.wallet.account, project.token) for one in (cast.owner, cast.winner)] == [0, 0]


@nightly
async def test_next_entrant_unblocks_the_competition_if_the_best_claim_misses_its_turn(cast: Cast) -> None:
    contest, entrant = cast.contest, cast.loser
    tickets = [await contest.register(number, model) for number, model in enumerate((BEST, GOOD))]
    await contest.release()
    for number, gain in enumerate((500_000, 400_000)):
        await contest.claim(number, tickets[number], gain)
    await contest.end_claims()
    await contest.warp((await contest.fetch()).turn_until)
    await entrant.open_todo("The model of claim 1 was not revealed in time")
    await entrant.press("Unblock")
    await entrant.finish("Unblock the queue", result="The overdue step has ended")
    await entrant.sees("It is your turn")


async def prepare(owner: Visitor) -> None:
    await owner.open("/host")
    await owner.inspect("Three commands")
    await owner.follow("Manage your projects")
    await owner.inspect("Look up an address")
    await owner.open_account()
    await owner.inspect("Hosted projects")
    await owner.follow("Manage")
    await owner.tab.get_by_label("Title").fill("Noisy squares")
    await owner.tab.get_by_label("Description").fill("Predict **x²** from x.")
    await owner.press("Save")
    await owner.finish("Save the changes", result="The changes are saved")
    await owner.sees("Noisy squares")
    await owner.tab.get_by_label("prize pool").fill("1,5")
    await owner.press("Top up")
    await owner.finish(result="is not an amount")
    await owner.tab.get_by_label("prize pool").fill("1.5")
    await owner.press("Top up")
    await owner.finish("Top up", result="1.5 ETH was added")
    assert int(owner.wallet.sent[-1]["value"], 16) == 3 * ETHER // 2
    await owner.inspect("Prize pool 3.5 ETH")


async def register(cast: Cast) -> None:
    for entrant in (cast.winner, cast.loser):
        await entrant.open("/")
        await entrant.follow("Noisy squares")
        await entrant.sees("Predict x² from x.")
        await entrant.follow("Register a model")
    await cast.winner.inspect("You will need the command line to finish")
    await cast.loser.submit(BASELINE)
    await cast.loser.finish(result="This file is the project's baseline")
    for entrant, model in ((cast.winner, BEST), (cast.loser, GOOD)):
        await entrant.submit(model)
        await entrant.finish("Register the model", result="Your model is registered")
        await until(lambda entrant=entrant: len(entrant.saved) == 2)
        await entrant.open_account()
    await cast.winner.sees("Coming up 1 Score your model and claim")


async def release(owner: Visitor, contest: Contest) -> None:
    await owner.open_todo('data-action="release_test_set"')
    await owner.press("Release the test set")
    await owner.choose("Test set file", BEST)
    await owner.inspect("not the file that was sealed")
    await owner.choose("Test set file", contest.test_set)
    await owner.finish("Release the test set", result="The test set is public")


async def claim(cast: Cast) -> None:
    """Let both entrants claim using only their downloaded files. The winner runs the command shown on the page."""
    await cast.winner.inspect("The test set is released")
    arguments = ("submission", "resume", "--tickets", str(cast.winner.folder / "downloads"), "--wait", "0")
    await run_command(cast.contest.folder, "winner", *arguments, status=STILL_RUNNING)
    loser = Entrant(cast.contest.entrant(1), TicketFolder(cast.loser.folder / "downloads"), 1)
    assert (await loser.resume(seconds=0)).stage is Stage.CLAIMED
    await cast.loser.inspect("if your claim gets its turn")


async def win(winner: Visitor, contest: Contest) -> None:
    await winner.open_todo("It is your turn")
    await winner.inspect("It is your turn")
    await winner.press("Reveal")
    await winner.choose("Model file", BEST)
    await winner.finish("Start the verification", "Reveal the model", result="Submission 1 is revealed")
    await contest.verify()
    await winner.press("Record the result")
    await winner.finish("Record the result", result="The result is recorded")
    await winner.inspect("Get your bond back")
    await winner.press("Refund")
    await winner.finish("Refund the bond", result="0.2 ETH is now in your wallet")
    await winner.press("Withdraw")
    await winner.inspect("You receive")
    await winner.finish("Withdraw", result="is now in your wallet")
    await winner.sees("Nothing is due")


async def lose(loser: Visitor) -> None:
    await loser.inspect("Outranked")
    before = await loser.fetch_balance()
    await loser.press("Refund")
    await loser.finish("Refund the bond", result="0.2 ETH is now in your wallet")
    assert await loser.fetch_balance() - before > 0.99 * TERMS.bond
    await loser.sees("Nothing is due")
    await loser.follow("Noisy squares")
    await loser.inspect("The winner")


async def wind_up(owner: Visitor) -> None:
    await owner.follow("Manage")
    await owner.inspect("The winning model")
    await owner.follow("Download as ONNX")
    await until(lambda: bool(owner.saved))
    onnx.checker.check_model(owner.saved[0])
    await owner.press("Close the project")
    await owner.finish("Close the project", result="The project is closed")
    await owner.press("Withdraw the escrow")
    await owner.finish("Return the escrow", "Withdraw", result="is now in your wallet")
    await owner.sees("Prize pool 0 ETH")
