"""Tests of entering a continuous project with a browser wallet. Contracts, upload service and portal are real."""

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec
import numpy as np
import pytest
import pytest_asyncio
import torch
from safetensors.numpy import load, save

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from devnet.token import RESET_FIRST
from services.gateway.handlers import Quotas
from services.portal.artefacts import describe_architecture
from services.portal.projection.actions import KEY_PATIENCE_BLOCKS
from tests.kit.bases import write_tiny_base
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, IMPROVED, OPERATOR_KEYS, OWNER, WORSE, TestMarket
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.drop_box import FREE, serve_drop_box
from tests.kit.line_project import LINE_TERMS, create_artefacts
from tests.kit.portal.browser import list_errors, open_tab
from tests.kit.portal.live import open_live_site
from tests.kit.portal.visitor import Visitor
from tests.kit.simnet.connections import OperatorStore
from tests.kit.waiting import until
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import KEY_BLOCKS, RewardRule, SubmissionStatus
from zarathustra.core.sealing import Seller
from zarathustra.core.types import ProjectId, SubmissionIndex, Wei
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.files.lora import build_empty_adapter
from zarathustra.files.state_dicts import encode_state
from zarathustra.formats.language_model import PinnedModel, encode_language_architecture
from zarathustra.formats.parameters import parse_trained
from zarathustra.formats.sealed_model import derive_operator_key, find_model_key, open_model, read_header
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.sdk.bases import pin_base
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal
from zarathustra.sdk.submissions.tickets import parse_ticket
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL = build_random_parameters(load_artefacts().architecture, seed=7)
OTHER_MODEL = build_random_parameters(load_artefacts().architecture, seed=8)
RIVAL_MODEL = build_random_parameters(load_artefacts().architecture, seed=9)
ACCEPT_PLAIN = "Accept unsealed-model"
PROJECT = ProjectId(1)
LINEAR = replace(TERMS, reward_rule=RewardRule.LINEAR, reward_rate=Wei(ETHER // IMPROVED.gain_lower_bound))


@dataclass
class Scene:
    """An open project and a contributor on its Enter page. `client` is the same account in the SDK."""

    market: TestMarket
    client: Client
    user: Visitor

    async def enter_rival(self, *, is_revealed: bool = True) -> None:
        rival = open_account(self.market, ACCOUNTS[OWNER])
        ticket = await create_ticket(rival, PROJECT, await self.market.artefacts.add(RIVAL_MODEL))
        index = await commit(rival, ticket)
        if is_revealed:
            await reveal(rival, ticket, index)

    async def queue(self) -> None:
        """Pay the bond for a submission that queues behind another, and go to the account page."""
        await self.user.submit(MODEL)
        await self.user.finish(ACCEPT_PLAIN, "Pay the bond", result="waiting for its turn, with 1 ahead")
        await self.user.open_todo("waiting for its turn")

    def read_ticket(self):
        """Parse the latest ticket that the browser has downloaded, as the command line does."""
        return parse_ticket([path for path in self.user.saved if path.suffix == ".json"][-1].read_text())

    async def name_price(self, price: str, model: bytes = MODEL) -> None:
        await self.user.tab.get_by_label("Your price: the lowest reward that you accept, in ETH").fill(price)
        await self.user.submit(model)

    async def fetch_outcome(self, index: int) -> tuple[SubmissionStatus, Outcome]:
        submission = await self.client.reader.market.fetch_submission(PROJECT, SubmissionIndex(index))
        return submission.status, submission.outcome


@asynccontextmanager
async def open_scene(
    market: TestMarket,
    anvil: Anvil,
    folder: Path,
    terms: Terms = TERMS,
    *,
    quotas: Quotas = FREE,
    width: int = 1440,
    artefacts=None,
) -> AsyncIterator[Scene]:
    """Set up a project without its own upload service, so that the page must use the network's."""
    rpc, client, node = market.rpc, open_account(market, ACCOUNTS[CONTRIBUTOR]), OperatorStore(market.artefacts)
    async with (
        open_tab(viewport={"width": width, "height": 900}) as tab,
        serve_drop_box(rpc, market.deployment, node, node, quotas=quotas) as (url, _runtime),
        open_live_site(
            folder, rpc, market.deployment, market.artefacts, public_rpc_urls=(anvil.url,), public_upload_url=url
        ) as site,
    ):
        await publish(market, terms, artefacts=artefacts)
        await site.wait_for("/v1/projects/1/parameters", "tensors")
        await site.wait_for("/projects/1/enter", 'data-action="enter"')
        user = await Visitor.create(tab, site, client.address, anvil.url, folder)
        await user.open("/projects/1/enter")
        yield Scene(market, client, user)
        assert await list_errors(tab) == []


@pytest_asyncio.fixture
async def scene(market: TestMarket, anvil: Anvil, tmp_path: Path) -> AsyncIterator[Scene]:
    async with open_scene(market, anvil, tmp_path) as opened:
        yield opened


async def test_author_of_an_adapter_is_sent_to_the_command_line_before_paying(scene: Scene, tmp_path: Path) -> None:
    base, source = pin_base(write_tiny_base(tmp_path / "tiny"))
    model = PinnedModel(base, (source / "config.json").read_bytes(), rank=4, max_work=10**9)
    form = msgspec.json.encode(describe_architecture(encode_language_architecture(model)))
    await scene.user.tab.route("**/v1/projects/1/parameters", lambda route: route.fulfill(body=form))
    await scene.user.submit(build_empty_adapter(model))
    await scene.user.is_told("takes a LoRA adapter")
    await scene.user.finish(result="zarathustra submission submit 1 adapter")
    assert (await scene.client.reader.market.fetch_project(PROJECT)).submission_count == 1  # the baseline


async def test_state_dict_of_the_owners_class_is_converted_and_its_small_size_must_be_accepted(market, anvil, tmp_path):
    module = torch.nn.Sequential(torch.nn.Linear(1, 2), torch.nn.BatchNorm1d(2), torch.nn.Linear(2, 1)).eval()
    module[0].requires_grad_(False)
    module[2].register_buffer("scale", torch.tensor(2.0))
    artefacts = create_artefacts(module)
    state = {name: tensor.numpy() for name, tensor in module.state_dict().items()}
    state["2.weight"] = state["2.weight"] + 1
    async with open_scene(market, anvil, tmp_path, LINE_TERMS, artefacts=artefacts) as scene:
        await scene.user.submit(save(state | {"0.weight": state["0.weight"] + 1}))
        await scene.user.finish(result="0.weight differs from the project's, which contributors cannot change")
        await scene.user.submit(save(state))
        await scene.user.is_told("could leak it through the public scores")
        await scene.user.confirm("Cancel")
        assert not await market.reader.fetch_indexes_of(PROJECT, scene.client.address)

        await scene.user.submit(save(state))
        await scene.user.finish("Accept model-fits-in-scores", "Pay the bond", "Offer the entry", result="is offered")
        ticket = scene.read_ticket()
        file = await market.artefacts.fetch(ticket.parameters_cid, max_bytes=1 << 20)
        architecture = artefacts.spec.fixed_architecture
        expected = load(encode_state(state, architecture, artefacts.base, {}))
        np.testing.assert_equal(parse_trained(architecture, open_model(file, ticket.seal.key)), expected)


async def test_sealed_model_misses_below_its_price_and_becomes_public_only_when_it_wins(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    async with open_scene(market, anvil, tmp_path, LINEAR) as scene:
        user, site = scene.user, scene.user.site
        await user.inspect("Below your price, worse, invalid, or not offered in time loses 0.05 ETH")
        await scene.name_price("2.5")
        await user.finish(result="Even a perfect model earns at most 2 ETH now")
        await scene.name_price("0.15")
        await user.confirm("Pay the bond")
        await user.is_told("Your price 0.15 ETH")
        await user.confirm("Cancel")
        await scene.name_price("1.5")
        await user.finish("Offer the entry", result="Submission 1 is offered")
        await scene.name_price("1.2")
        await user.finish(result="offered already, so it keeps its price of 1.5 ETH")
        ticket = scene.read_ticket()
        file = await market.artefacts.fetch(ticket.parameters_cid, max_bytes=2 * len(MODEL))
        operator = derive_operator_key(OPERATOR_KEYS[0].ecdsa.reveal())
        assert open_model(file, find_model_key(file, operator)) == MODEL
        assert read_header(file).seller == Seller(ticket.market, PROJECT, scene.client.address)
        with pytest.raises(ZarathustraError):
            await market.artefacts.fetch(compute_cid(MODEL), max_bytes=len(MODEL))

        await market.certify(IMPROVED)
        reason = "below your price: it earns at most 1 ETH, and the lowest reward that you accept is 1.5 ETH"
        await site.wait_for("/projects/1/submissions/1", reason)
        for path in ("/projects/1/submissions/1", f"/accounts/0x{scene.client.address.hex()}"):
            await user.open(path)
            await user.inspect(reason)
            assert not re.search("(?i)not improve|owner pays|revealed", await user.tab.inner_text("main"))
        await user.open("/projects/1/leaderboard")
        await user.inspect("below its price")
        await user.open("/projects/1/enter")
        assert (await site.ask("/projects/1/submissions/1/model.safetensors"))[0] == 404

        await scene.name_price("1")
        await user.finish("Pay the bond", "Offer the entry", result="Submission 2 is offered")
        await market.certify(IMPROVED)
        await site.wait_for("/v1/projects/1", '"is_champion_secret":true')
        for name in ("files/champion.safetensors", "files/champion.onnx", "submissions/2/model.safetensors"):
            assert (await site.ask(f"/projects/1/{name}"))[0] == 503
        await mine(market.rpc, KEY_PATIENCE_BLOCKS)
        await user.open_todo("operators have not published")
        await user.press("Publish the key")
        await user.finish("Publish the key", result="The key is published")

        project = json.loads(await site.wait_for("/v1/projects/1", f'"paid":"{ETHER}"'))
        assert (project["pool_left"], project["withheld"]) == (str(LINEAR.pool - ETHER), "0")
        for name in ("files/champion.safetensors", "submissions/2/model.safetensors"):
            assert (await site.ask(f"/projects/1/{name}"))[2] == MODEL
        assert (await site.ask("/projects/1/files/champion.onnx"))[0] == 200
        await user.press("Withdraw")
        await user.finish("Withdraw", result="1.35 ETH is now in your wallet")
        await user.open("/projects/1/enter")
        await scene.name_price("0")
        await user.finish(result="This model is already the champion")
        await market.win_sealed(PROJECT, OTHER_MODEL)
        await site.wait_for("/v1/projects/1", '"champion_index":3')
        await scene.name_price("0", save(load(MODEL), {"saved": "again"}))
        await user.finish(result="This model was the champion as submission 2")


async def test_overtaken_offer_names_the_winner_and_a_price_above_the_remainder_is_refused(market, anvil, tmp_path):
    terms = replace(LINEAR, reward_rule=RewardRule.CAPPED, pool=LINEAR.max_reward)
    async with open_scene(market, anvil, tmp_path, terms, width=375) as scene:
        user = scene.user
        rival = await market.commit_and_offer(PROJECT, OTHER_MODEL)
        await scene.name_price("1.5")
        await user.finish("Pay the bond", "Offer the entry", result="Submission 2 is offered")
        await user.site.wait_for("/projects/1/submissions", ">offered</span>")
        await market.certify(IMPROVED)
        await market.contributor_market.publish_key(PROJECT, rival.index, rival.key)
        await market.owner_market.advance(PROJECT, 1)
        reason = "Submission 1 won first, so only 1 ETH of the reward is left, which is below your price of 1.5 ETH"
        await user.site.wait_for("/projects/1/submissions/2", reason)
        for path in ("/projects/1/submissions/2", f"/accounts/0x{scene.client.address.hex()}"):
            await user.open(path)
            await user.inspect(reason)
        await user.open("/projects/1/enter")
        await scene.name_price("1.5")
        await user.finish(result="Even a perfect model earns at most 1 ETH now")
        await scene.name_price("", RIVAL_MODEL)
        await user.finish(result="The pool has only 1 ETH left, which may be less than your model is worth")


async def test_closed_dialog_returns_for_the_offer_and_a_worse_model_gets_no_second_bond(scene: Scene) -> None:
    user = scene.user
    await user.submit(MODEL)
    async with user.wallet.signing:
        await user.finish("Pay the bond", result="Confirm the transaction in your wallet")
    await user.finish("Offer the entry", result="Submission 1 is offered")

    await scene.market.certify(WORSE)
    await user.submit(MODEL)
    await user.finish(result="found this model clearly worse than the champion as submission 1")
    assert len(user.wallet.sent) == 2


@pytest.mark.slow
async def test_interrupted_offer_is_sent_from_another_browser_behind_an_absent_rival(scene: Scene) -> None:
    user, market = scene.user, scene.market
    await market.contributor_market.commit(PROJECT, bytes(range(32)), value=TERMS.bond)
    await user.submit(MODEL)
    await user.confirm("Pay the bond")
    await user.is_told("This uploads your encrypted entry")
    ticket = next(path for path in user.saved if path.suffix == ".json").read_bytes()
    await user.tab.evaluate("localStorage.clear()")  # as in another browser
    await user.open_todo("Offer submission 2")
    await user.tab.locator("[data-action=offer][data-index='2']").click()
    await user.choose("Ticket file", ticket)
    await user.choose("Entry file", MODEL)
    await user.finish("Offer the entry", result="Submission 2 is offered")
    assert (await scene.fetch_outcome(2))[0] is SubmissionStatus.REVEALED


@pytest.mark.slow
async def test_undone_win_returns_its_reward_and_stays_secret(scene: Scene) -> None:
    market, site = scene.market, scene.user.site
    sealed = await market.win_sealed(PROJECT, MODEL, publishes_key=False)
    await mine(market.rpc, KEY_BLOCKS + 1)
    await market.owner_market.undo_win(PROJECT, sealed.index)
    await site.wait_for("/projects/1/submissions/1", "win was undone")
    project = json.loads(await site.wait_for("/v1/projects/1", '"champion_index":0'))
    assert (project["pool_left"], project["withheld"]) == (str(TERMS.pool), "0")
    assert (await site.ask("/projects/1/files/champion.safetensors"))[2] == load_artefacts().parameters


@on_unsealed_contracts
async def test_better_model_is_revealed_once_and_its_reward_withdrawn(scene: Scene) -> None:
    user = scene.user
    await user.inspect("Invalid, or not revealed in time loses 0.2 ETH")
    await user.sees("dry-run 1 model.safetensors --save entry.safetensors")
    for frozen_size in (1, 1 << 19):  # the second is above the limit on a file's size
        await user.submit(save({**load(MODEL), "frozen": np.zeros(frozen_size, np.float32)}))
        await user.finish(result="zarathustra submission dry-run 1 file --save entry.safetensors")
    await user.submit(MODEL)
    await user.inspect("Anybody can read it, even if it earns nothing")
    await user.confirm(ACCEPT_PLAIN)
    await user.is_told("zarathustra submission dry-run 1")
    await user.inspect("You lose the whole bond if")
    assert not user.wallet.sent
    await user.finish("Pay the bond", "Reveal the entry", result="Submission 1 is revealed")
    assert await scene.market.artefacts.fetch(compute_cid(MODEL), max_bytes=len(MODEL)) == MODEL

    await scene.market.certify(IMPROVED)
    await user.site.wait_for("/v1/projects/1", '"champion_index":1')
    await user.submit(MODEL)
    await user.finish(result="already entered, as submission 1")
    await user.open_account()
    await user.press("Withdraw")
    await user.finish("Withdraw", result="2.2 ETH is now in your wallet")
    assert len(user.wallet.sent) == 3


@pytest.mark.slow
async def test_wrong_wallet_or_file_is_explained_and_nothing_is_paid(scene: Scene) -> None:
    user, wallet = scene.user, scene.user.wallet
    wallet.knows_chain = wallet.is_willing = False
    await user.submit(MODEL)
    await user.finish(result="Your wallet is on chain 1. Switch it to chain 31337")
    wallet.is_willing = True
    for model, error in ((MODEL[:-4], "truncated"), (load_artefacts().parameters, "the project's baseline")):
        await user.submit(model)
        await user.finish(result=error)
    assert [(one["chainId"], one["rpcUrls"]) for one in wallet.added] == [(hex(31337), [wallet.node_url])]

    wallet.is_willing = False
    await user.submit(MODEL)
    await user.finish("Pay the bond", result="You rejected the request in your wallet")
    wallet.is_willing = True
    await user.submit(MODEL)
    await user.is_told("Network fee")
    await until(lambda: any(path.suffix == ".json" for path in user.saved))
    await commit(scene.client, scene.read_ticket())  # the command line pays first
    await user.finish("Pay the bond", result="The bond is already paid")

    await scene.market.rpc.call("anvil_setBalance", f"0x{wallet.account.hex()}", "0x0")
    await user.submit(OTHER_MODEL)
    await user.finish(result="Your account has 0 ETH, but needs 0.2 ETH plus the network fee")
    assert not wallet.sent


@pytest.mark.slow
@on_unsealed_contracts
async def test_downloaded_ticket_reveals_in_a_closed_project_with_a_blocked_queue(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    async with open_scene(market, anvil, tmp_path, width=375) as scene:
        user = scene.user
        await scene.enter_rival(is_revealed=False)
        await scene.queue()
        await market.owner_market.close_project(PROJECT)
        await mine(market.rpc, 11)
        await market.owner_market.advance(PROJECT, 1)  # starts the rival's countdown
        await mine(market.rpc, TERMS.reveal_blocks + 1)
        await user.open_todo("Submission 1 was not revealed in time")
        await user.inspect("Unblock the queue")
        await user.press("Unblock")
        await user.finish("Unblock the queue", result="The overdue step has ended")

        await user.tab.evaluate("localStorage.clear()")  # as in another browser
        await user.press("Reveal")
        await user.choose("Ticket file", user.saved[0].read_bytes())
        await user.choose("Entry file", MODEL)
        await user.finish("Reveal the entry", result="Submission 2 is revealed")
        assert (await scene.fetch_outcome(2))[0] is SubmissionStatus.EVALUATING


@pytest.mark.slow
async def test_token_project_charges_and_pays_only_in_its_token(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    token = await market.offer_token(market.owner, name=RESET_FIRST)
    held = TokenContract(market.rpc, market.contributor, token.address)
    await held.approve(market.deployment.model_submission, Wei(1))  # an allowance left over from another project
    terms = replace(TERMS, token=token.address, dispute_blocks=5)
    async with open_scene(market, anvil, tmp_path, terms, width=375) as scene:
        user = scene.user
        await user.submit(MODEL)
        await user.finish(result="Your account has 0 RESET")
        await token.give(scene.client.address, TERMS.bond)
        await user.submit(MODEL)
        await user.confirm("Reset the approval", "Approve")
        await user.inspect("You lose one fee of")
        await user.finish("Pay the bond", "Offer the entry", result="Submission 1 is offered")
        assert await held.fetch_balance(scene.client.address) == 0

        await market.certify(IMPROVED)
        await market.contributor_market.publish_key(PROJECT, SubmissionIndex(1), scene.read_ticket().seal.key)
        await mine(market.rpc, terms.dispute_blocks)
        await user.open_todo("The dispute period is over")
        await user.inspect("On hold")
        await user.press("Unlock")
        await user.finish("Unlock the reward", result="ready to withdraw")
        await user.press("Withdraw")
        await user.finish("Withdraw", result="2.2 RESET is now in your wallet")
        assert await held.fetch_balance(scene.client.address) == TERMS.bond + TERMS.max_reward
        assert not any(int(transaction.get("value", "0x0"), 16) for transaction in user.wallet.sent)


@pytest.mark.slow
@on_unsealed_contracts
async def test_account_page_forfeits_an_overtaken_submission_for_one_fee(scene: Scene) -> None:
    await scene.enter_rival()
    await scene.queue()
    await scene.market.certify(IMPROVED)
    await scene.user.inspect("Or forfeit submission 2")
    await scene.user.press("Forfeit")
    await scene.user.finish("Forfeit", result="Submission 2 is forfeited")
    await scene.user.sees("Ready to withdraw 0.15 ETH")


@pytest.mark.slow
@on_unsealed_contracts
async def test_account_page_expires_an_unanswered_task_and_prepays_another(scene: Scene) -> None:
    user, market = scene.user, scene.market
    await user.submit(MODEL)
    await user.finish(ACCEPT_PLAIN, "Pay the bond", "Reveal the entry", result="Submission 1 is revealed")
    await market.open_task()
    await mine(market.rpc, 2 * TERMS.max_attempts * TERMS.attempt_blocks)
    await user.open_todo("The evaluation of submission 1 timed out")
    await user.press("Unblock")
    await user.finish("Unblock the queue", result="The overdue step has ended")
    await user.press("Extend")
    await user.finish("Prepay an evaluation", result="keeps its place")
    assert int(user.wallet.sent[-1]["value"], 16) == TERMS.fee
    await user.press("Upload again")
    await user.choose("Entry file", MODEL)
    await user.finish(result="The entry is uploaded")


@pytest.mark.slow
@on_unsealed_contracts
async def test_exhausted_pool_refunds_the_bond_and_accepts_no_new_one(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    async with open_scene(market, anvil, tmp_path, replace(TERMS, pool=TERMS.max_reward)) as scene:
        user = scene.user
        await scene.enter_rival()
        await user.submit(MODEL)
        await user.finish(ACCEPT_PLAIN, "Pay the bond", result="waiting for its turn")
        await market.certify(IMPROVED)
        await user.submit(OTHER_MODEL)
        await user.finish(result="the pool cannot pay another reward")
        await user.open_todo("Cancel submission 2")
        await user.press("Get the bond back")
        await user.finish("Cancel the submission", result="Submission 2 is cancelled")
        assert await scene.fetch_outcome(2) == (SubmissionStatus.FINAL, Outcome.CANCELLED)


@pytest.mark.slow
@on_unsealed_contracts
async def test_waiting_dialog_reports_a_cancellation_by_a_keeper(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    async with open_scene(market, anvil, tmp_path, replace(TERMS, pool=TERMS.max_reward)) as scene:
        await scene.enter_rival()
        await scene.user.submit(MODEL)
        await scene.user.confirm(ACCEPT_PLAIN, "Pay the bond")
        await scene.user.is_told("waiting for its turn")
        async with scene.user.wallet.lock:  # or the page might offer to cancel before the keeper does
            await market.certify(IMPROVED)
            await market.owner_market.advance(PROJECT, 1)
        await scene.user.is_told(
            "is cancelled, because the project can no longer pay for it. The whole bond of 0.2 ETH"
        )


@pytest.mark.slow
async def test_no_bond_is_paid_when_the_upload_quota_is_exhausted(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    quotas = replace(FREE, project_bytes=RateLimiter(len(MODEL) - 1))
    async with open_scene(market, anvil, tmp_path, quotas=quotas) as scene:
        await scene.user.submit(MODEL)
        await scene.user.finish(result="refused the request")
        assert not scene.user.wallet.sent
        await scene.user.tab.clear_console_messages()  # Chromium logs the rejected request
