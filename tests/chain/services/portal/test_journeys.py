"""Browser tests of a whole competition, as seen by its owner, its winner and a losing entrant."""

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import onnx
import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from devnet.token import USDC_MIN_FEE, DevelopmentUsdc, deploy_usdc
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import (
    ARTEFACTS,
    BASELINE,
    BEST,
    ENTRANTS,
    GOOD,
    PRIZE_ARTEFACTS,
    PRIZE_TERMS,
    TERMS,
    Contest,
    prepare_contest,
)
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.chain.releases import on_old_contracts
from tests.kit.command_line import PASSWORD, run_command
from tests.kit.portal.browser import open_tab
from tests.kit.portal.live import open_live_site
from tests.kit.portal.visitor import Visitor
from tests.kit.store.stores import serve_store
from tests.kit.waiting import until
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core.competition import Stage
from zarathustra.core.formatting.amounts import Token
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

STILL_RUNNING = 4  # exit status
KEYS = {"owner": ACCOUNTS[OWNER], "winner": ENTRANTS[0], "loser": ENTRANTS[1]}


@dataclass(frozen=True)
class Cast:
    contest: Contest
    terms: Terms
    usdc: DevelopmentUsdc | None  # None if the prize is in ETH
    owner: Visitor
    winner: Visitor
    loser: Visitor

    def show(self, amount: int) -> str:
        return self.terms.currency.format(amount)


@pytest_asyncio.fixture
async def cast(request: pytest.FixtureRequest, anvil: Anvil, market: TestMarket, tmp_path: Path) -> AsyncIterator[Cast]:
    """A published competition on real contracts, with a store, an upload service and a portal.

    Its parameter is the width of the screen and the symbol of the prize's token.
    """
    width, symbol = getattr(request, "param", (1440, "ETH"))
    (tmp_path / "password").write_text(PASSWORD)
    save_ecdsa_keystore(tmp_path / "winner.json", KEYS["winner"], PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    screen = {"viewport": {"width": width, "height": 900}}
    has_guarantees = market.deployment.release.has_guarantees
    terms, usdc = PRIZE_TERMS if has_guarantees else TERMS, None
    if symbol == "USDC":
        terms, usdc = await offer_usdc(market, terms)
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record, engines=("exact",), formats=OPT_IN_FORMATS)
        async with open_client(network.network, KEYS["owner"]) as client:
            store = client.reader.artefacts
            client.writer.fetch = store.fetch  # the test market reads and writes through one object
            public = {"record": market.record}
            async with (
                prepare_contest(replace(market, artefacts=client.writer), tmp_path) as contest,
                open_live_site(
                    tmp_path, market.rpc, market.deployment, store, public_upload_url=contest.upload_url, **public
                ) as site,
                open_tab(**screen) as tab,
            ):
                save_network(replace(network, upload_url=contest.upload_url), tmp_path / "network.json")
                published = await replace(contest, artefacts=PRIZE_ARTEFACTS if has_guarantees else ARTEFACTS).publish(
                    terms
                )
                tabs = [tab, *[await tab.context.browser.new_page(**screen) for _ in range(2)]]
                visitors = [
                    await Visitor.create(one, site, compute_address(key), anvil.url, tmp_path / name)
                    for one, (name, key) in zip(tabs, KEYS.items(), strict=True)
                ]
                await site.wait_for("/v1/projects/1/parameters", "tensors")
                await site.wait_for("/projects/1/enter", 'data-action="register"')
                yield Cast(published, terms, usdc, *visitors)


async def offer_usdc(market: TestMarket, terms: Terms) -> tuple[Terms, DevelopmentUsdc]:
    """Deploy the mock USDC, give everybody some, and convert the terms at 1,000 USDC for 1 ETH."""
    usdc = await deploy_usdc(market.owner)
    contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
    await contract.send("setToken", usdc.address, USDC_MIN_FEE)
    for key in KEYS.values():
        await usdc.give(compute_address(key))
    names = ("pool", "budget", "max_reward", "reward_rate", "bond", "fee", "guaranteed")
    amounts = {name: getattr(terms, name) // 10**9 for name in names}
    return replace(terms, token=usdc.address, read_in=Token(usdc.address, "USDC", 6), **amounts), usdc


@pytest.mark.slow
@pytest.mark.parametrize("cast", [(1440, "ETH"), (375, "USDC")], ids=str, indirect=True)
async def test_competition_owner_winner_and_loser_each_get_their_money(cast: Cast) -> None:
    await prepare(cast)
    await register(cast)
    await cast.contest.warp((await cast.contest.fetch()).release_from)
    await release(cast.owner, cast.contest)
    await check(cast)
    await claim(cast)
    await cast.contest.end_claims()
    await win(cast)
    await lose(cast)
    await wind_up(cast)
    market = cast.contest.reader.market
    project = await market.fetch_stored_project(1)
    assert (project.pool_free, project.budget_free) == (0, 0)
    assert project.rewards_paid > cast.terms.guaranteed
    assert [claim.bond for claim in await cast.contest.reader.holdout.fetch_claims(1)] == [0, 0]
    assert [await market.fetch_credit(one.wallet.account, project.token) for one in (cast.owner, cast.winner)] == [0, 0]


@pytest.mark.slow
@on_old_contracts
async def test_next_entrant_of_a_0_3_0_competition_unblocks_it_and_takes_its_turn(cast: Cast) -> None:
    contest, entrant = cast.contest, cast.loser
    await entrant.open("/projects/1")
    await entrant.inspect("even after you have revealed your entry")
    tickets = [await contest.register(number, model) for number, model in enumerate((BEST, GOOD))]
    await contest.warp((await contest.fetch()).release_from)
    await release(cast.owner, contest)
    for number, gain in enumerate((500_000, 1_000)):
        await contest.claim(number, tickets[number], gain)
    await contest.end_claims()
    await contest.warp((await contest.fetch()).turn_until)
    await entrant.open_todo("The entry of claim 1 was not revealed in time")
    await entrant.press("Unblock")
    await entrant.finish("Unblock the queue", result="The overdue step has ended")
    await entrant.sees("It is your turn")
    await choose_files(entrant, contest, 1, GOOD)
    await entrant.finish("Start the verification", "Reveal the entry", result="Submission 1 is revealed")
    await contest.verify()
    await entrant.site.wait_for("/projects/1/submissions/1", "and won")
    await entrant.open("/projects/1/submissions/1")
    await entrant.inspect("No prize")


@pytest.mark.slow
@pytest.mark.parametrize("cast", [(1440, "USDC")], ids=str, indirect=True)
async def test_claimant_prolongs_its_turn_while_the_token_is_paused_and_extends_on_day_five(cast: Cast) -> None:
    contest, entrant, market = cast.contest, cast.winner, cast.contest.market
    ticket = await contest.register(0, BEST)
    await contest.release()
    await contest.claim(0, ticket, 1_000)
    await contest.end_claims()
    turn_until = (await contest.fetch()).turn_until
    await cast.usdc.set_paused(True)
    await contest.warp(turn_until - 100)
    await entrant.open_todo("It is your turn")
    await choose_files(entrant, contest, 0, BEST)
    await entrant.is_told("has paused all transfers")
    await entrant.finish("Extend the deadline", result="The deadline has moved")
    assert (await contest.fetch()).turn_until > turn_until
    await cast.usdc.set_paused(False)
    await choose_files(entrant, contest, 0, BEST)
    await entrant.finish("Reveal the entry", result="Your entry is revealed")

    for _ in range(4):
        task = await market.open_task()
        await mine(market.rpc, task.deadline + 1 - (await fetch_head(market.rpc)).number)
        await entrant.open_todo("timed out")
        assert "Extend submission" not in await entrant.tab.inner_text("main")
        await entrant.press("Unblock")
        await entrant.finish("Unblock the queue", result="The overdue step has ended")
        await market.owner_market.advance_if_due(1)
    await entrant.inspect("no verdict for days")
    await entrant.press("Extend")
    await entrant.finish("Approve", "Prepay an evaluation", result="keeps its place")
    await entrant.sees("Nothing is due")


@pytest.mark.slow
@pytest.mark.parametrize("cast", [(1440, "USDC")], ids=str, indirect=True)
async def test_claimant_adds_a_bond_on_day_twelve_and_has_both_refunded_elsewhere(cast: Cast) -> None:
    contest, entrant, market, elsewhere = cast.contest, cast.winner, cast.contest.market, b"\x42" * 20
    await contest.register(0, BEST)
    await contest.release()
    await contest.resume(0)
    await contest.end_claims()
    index, client = (await contest.resume(0)).competition.index, contest.entrant(0)
    await prepare_payment(client, cast.usdc.address, 6 * cast.terms.fee, to=market.deployment.model_submission)
    await client.market.extend(1, index, 6, cast.usdc.address, cast.terms.fee)
    for _ in range(11):
        task = await market.open_task()
        await mine(market.rpc, task.deadline + 1 - (await fetch_head(market.rpc)).number)
        await market.task_sender().expire_task(task.task_id)
        await market.owner_market.advance_if_due(1)
    await entrant.open_todo("no verdict for days")
    await entrant.press("Extend")
    await entrant.finish("Approve", "Add a bond", "Approve", "Prepay an evaluation", result="keeps its place")

    await contest.verify()
    await mine(market.rpc, cast.terms.dispute_blocks)
    await contest.keep("settle")
    await cast.usdc.set_paused(True)
    await entrant.open_todo("Get your bond back")
    await entrant.press("Refund")
    await entrant.tab.get_by_label("Send to").fill(f"0x{elsewhere.hex()}")
    await cast.usdc.set_paused(False)
    await entrant.finish("Continue", "Refund the bond", result="was sent to 0x4242")
    assert await fetch_token_balance(market.rpc, cast.usdc.address, elsewhere) == 2 * cast.terms.bond


async def choose_files(entrant: Visitor, contest: Contest, number: int, model: bytes) -> None:
    """Start the reveal of a model that was registered on the command line."""
    (ticket,) = (contest.folder / f"tickets of entrant {number}").glob("*.json")
    await entrant.press("Reveal")
    await entrant.choose("Ticket file", ticket.read_bytes())
    await entrant.choose("Entry file", model)


async def tour(visitor: Visitor, pages: dict[str, str]) -> None:
    """Inspect each page for its text, and return to the current page."""
    start = visitor.tab.url
    for path, text in pages.items():
        await visitor.open(path)
        await visitor.inspect(text)
    await visitor.tab.goto(start)


async def prepare(cast: Cast) -> None:
    owner, added = cast.owner, cast.terms.currency.unit * 3 // 2
    await owner.open("/host")
    await owner.inspect("Three commands")
    await owner.follow("Manage your projects")
    await owner.inspect("Look up an address")
    await owner.open_account()
    await owner.inspect("Hosted projects")
    await owner.follow("Manage")
    await owner.tab.get_by_label("Title").fill("  ")
    await owner.press("Save")
    await owner.finish(result="The title is empty. Nothing was changed.")
    await owner.tab.get_by_label("Title").fill("Noisy squares")
    await owner.tab.get_by_label("Description").fill("Predict **x²** from x.")
    await owner.press("Save")
    await owner.finish("Save the changes", result="The changes are saved")
    await owner.sees("Noisy squares")
    for text, problem in (("1,5", "is not an amount"), ("1.5 DAI", f"is not in {cast.terms.currency.symbol}")):
        await owner.tab.get_by_label("prize pool").fill(text)
        await owner.press("Top up")
        await owner.finish(result=problem)
    await owner.tab.get_by_label("prize pool").fill(cast.show(added))
    await owner.press("Top up")
    await owner.finish(*["Approve"] if cast.usdc else [], "Top up", result=f"{cast.show(added)} was added")
    await owner.inspect(f"Prize pool {cast.show(cast.terms.pool + added)}")


async def register(cast: Cast) -> None:
    for entrant in (cast.winner, cast.loser):
        await entrant.open("/")
        await entrant.follow("Noisy squares")
        await entrant.sees("Predict x² from x.")
        await entrant.sees(f"The best entry that beats the baseline wins at least {cast.show(cast.terms.guaranteed)}")
        await entrant.follow("Register a model")
    await cast.winner.inspect("You will need the command line to finish")
    await cast.loser.submit(BASELINE)
    await cast.loser.finish(result="This file is the project's baseline")
    for entrant, model in ((cast.winner, BEST), (cast.loser, GOOD)):
        await entrant.submit(model)
        await entrant.finish("Register the entry", result="Your entry is registered")
        await until(lambda entrant=entrant: len(entrant.saved) == 2)
        await entrant.open_account()
    await cast.winner.sees("Coming up 1 Score your entry and claim")
    pages = {"": "What a gain earns", "/rules": "How to win", "/leaderboard": "no scores yet", "/brief": "1. Install"}
    await tour(cast.winner, {"/": "Entries 2"} | {f"/projects/1{tab}": text for tab, text in pages.items()})


async def release(owner: Visitor, contest: Contest) -> None:
    await owner.open_todo('data-action="release_test_set"')
    await owner.press("Release the test set")
    await owner.choose("Test set file", BEST)
    await owner.inspect("not the file that was sealed")
    await owner.choose("Test set file", contest.test_set)
    await owner.finish("Release the test set", result="The test set is public")


async def check(cast: Cast) -> None:
    """Let operators check the test set. No keeper runs, so the owner records their verdict."""
    contest, owner = cast.contest, cast.owner
    await cast.winner.sees("Operators are checking the released test set")
    [scores] = await score_test_set(contest.artefacts, contest.test_set, [BASELINE])
    await contest.market.certify(Verdict(scores.code, scores.champion_score, scores.challenger_score))
    await owner.press("Record the result")
    await owner.finish("Record the result", result="The result is recorded")
    await tour(owner, {"/projects/1/manage": "cannot be called off any more", "/projects/1/submissions/1": "It passed"})


async def claim(cast: Cast) -> None:
    """Let both entrants claim using only their downloaded files. The winner runs the command shown on the page."""
    await cast.winner.inspect("Claims are open")
    arguments = ("submission", "resume", "--tickets", str(cast.winner.folder / "downloads"), "--wait", "0")
    await run_command(cast.contest.folder, "winner", *arguments, status=STILL_RUNNING)
    loser = Entrant(cast.contest.entrant(1), TicketFolder(cast.loser.folder / "downloads"), 1)
    assert (await loser.resume(seconds=0)).stage is Stage.CLAIMED
    await cast.loser.inspect("if your claim gets its turn")


async def win(cast: Cast) -> None:
    winner, contest = cast.winner, cast.contest
    await winner.open_todo("It is your turn")
    await winner.inspect("It is your turn")
    await winner.press("Reveal")
    await winner.choose("Entry file", BEST)
    await winner.finish("Reveal the entry", result="Your entry is revealed")
    await contest.verify()
    await winner.press("Record the result")
    await winner.finish("Record the result", result="The result is recorded")
    await winner.inspect("Get your bond back")
    await winner.press("Refund")
    await winner.finish("Refund the bond", result=f"{cast.show(cast.terms.bond)} is now in your wallet")
    await winner.press("Withdraw")
    await winner.inspect("You receive")
    await winner.finish("Withdraw", result="is now in your wallet")
    await winner.sees("Nothing is due")


async def lose(cast: Cast) -> None:
    loser, market = cast.loser, cast.contest.market
    await loser.inspect("Outranked")
    in_usdc = cast.usdc and partial(fetch_token_balance, market.rpc, cast.usdc.address, loser.wallet.account)
    fetch_balance = in_usdc or loser.fetch_balance
    before = await fetch_balance()
    await loser.press("Refund")
    await loser.finish("Refund the bond", result=f"{cast.show(cast.terms.bond)} is now in your wallet")
    assert await fetch_balance() - before > 0.99 * cast.terms.bond
    await loser.sees("Nothing is due")
    await loser.follow("Noisy squares")
    await loser.inspect("The winner")
    await tour(loser, {"/projects/1/leaderboard": "Verified winner", "/projects/1/submissions/2": "and won"})


async def wind_up(cast: Cast) -> None:
    owner = cast.owner
    await owner.inspect("Paid a winner 1")
    await owner.follow("Manage")
    await owner.inspect("The winning model")
    await owner.follow("Download as ONNX")
    await until(lambda: bool(owner.saved))
    onnx.checker.check_model(owner.saved[0])
    await owner.press("Close the project")
    await owner.finish("Close the project", result="The project is closed")
    await owner.press("Withdraw the escrow")
    await owner.finish("Return the escrow", "Withdraw", result="is now in your wallet")
    await owner.sees(f"Prize pool {cast.show(0)}")
