"""Tests of sponsored submissions: another account pays the bond and reveals, and the author gets the reward."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, TestMarket, deploy_first_release, open_market
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.dry_runs import UNTRIED
from zarathustra.chain.contracts import COIN
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, SubmissionIndex
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.signed_reveals import (
    SignedReveal,
    encode_reveal,
    load_reveal,
    send_reveal,
    sign_reveal,
)
from zarathustra.sdk.submissions.sponsored import (
    build_entry,
    load_entry,
    pack_entry,
    pay_entry,
    prepare_entry,
    sign_entry,
)
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

AUTHOR = EcdsaSecretKey.from_int(0xA17403)  # has no ETH
WALLET = Address(b"\x1a" * 20)
ACCEPTS_ALL = "0x631626ba7e60e01b5f5260205ff3"  # returns ERC-1271's magic value for every call


@dataclass(frozen=True)
class Scene:
    """An open project, a model's author who has no ETH, and the account that pays."""

    market: TestMarket
    author: Client
    payer: Client
    project_id: ProjectId
    tickets: TicketFolder

    async def prepare(self) -> Ticket:
        return await prepare_entry(self.author, self.tickets, self.project_id, load_artefacts().parameters, **UNTRIED)


@pytest_asyncio.fixture
async def scene(market: TestMarket, tmp_path: Path) -> Scene:
    author, payer = open_account(market, AUTHOR), open_account(market, ACCOUNTS[CONTRIBUTOR])
    return Scene(market, author, payer, await publish(market), TicketFolder(tmp_path / "tickets"))


@on_unsealed_contracts
async def test_author_without_eth_gets_the_reward_and_the_payer_gets_the_bond(scene: Scene, tmp_path: Path) -> None:
    path = tmp_path / "entry.json"
    ticket = await scene.prepare()
    assert await scene.prepare() == ticket  # the same weights reuse their ticket
    path.write_bytes(pack_entry(sign_entry(AUTHOR, ticket, scene.payer.address)))
    assert ticket.salt.hex() not in path.read_text()
    index = await pay_entry(scene.payer, load_entry(path))
    assert await pay_entry(scene.payer, load_entry(path)) == index  # repeating it pays nothing

    path.write_text(encode_reveal(sign_reveal(AUTHOR, ticket, index)))
    await send_reveal(scene.payer, load_reveal(path))
    await scene.market.certify(IMPROVED)
    reader = scene.payer.reader.market
    assert await reader.fetch_credit(scene.author.address, COIN) == TERMS.max_reward
    assert await reader.fetch_credit(scene.payer.address, COIN) == TERMS.bond


async def test_contract_author_validates_the_entry_signature_itself(scene: Scene) -> None:
    await scene.market.rpc.call("anvil_setCode", format_data(WALLET), ACCEPTS_ALL)
    prepared = await scene.prepare()
    ticket = replace(prepared, contributor=WALLET, seal=None)
    index = await pay_entry(scene.payer, build_entry(ticket, scene.payer.address, signature=b"whatever"))
    await send_reveal(scene.payer, SignedReveal(ticket, index, b"whatever"))  # type: ignore[arg-type]
    await scene.market.certify(IMPROVED)
    await scene.payer.market.publish_key(scene.project_id, index, prepared.key)
    assert await scene.payer.reader.market.fetch_credit(WALLET, COIN) == TERMS.max_reward


async def test_entry_signed_by_another_account_is_rejected_with_a_named_error(scene: Scene) -> None:
    ticket = await scene.prepare()
    with pytest.raises(Invalid) as caught:
        await pay_entry(scene.payer, sign_entry(EcdsaSecretKey.from_int(7), ticket, scene.payer.address))
    assert caught.value.details["error"] == "BadSignature"


async def test_entry_for_another_payer_is_rejected_before_sending(scene: Scene) -> None:
    entry = sign_entry(AUTHOR, await scene.prepare(), Address(b"\x01" * 20))
    with pytest.raises(Invalid) as caught:
        await pay_entry(scene.payer, entry)
    assert caught.value.reason is Reason.BAD_TICKET


async def test_sponsor_can_pay_for_more_pending_submissions_than_other_accounts(scene: Scene) -> None:
    limits = await scene.payer.reader.market.fetch_limits()

    async def enter(number: int) -> SubmissionIndex:
        key = EcdsaSecretKey.from_int(0xBEEF + number)
        client = open_account(scene.market, key)
        ticket = await prepare_entry(client, scene.tickets, scene.project_id, load_artefacts().parameters, **UNTRIED)
        return await pay_entry(scene.payer, sign_entry(key, ticket, scene.payer.address))

    for number in range(limits.max_pending_per_account):
        await enter(number)
    with pytest.raises(Invalid) as caught:
        await enter(limits.max_pending_per_account)
    assert caught.value.details["error"] == "TooManyPendingOfAccount"
    places = limits.max_pending_per_account + 1
    await scene.market.owner_market.set_sponsor(scene.project_id, scene.payer.address, places)
    assert await enter(limits.max_pending_per_account) == places


async def test_paying_for_an_entry_is_unsupported_on_first_release_contracts(rpc: HttpRpc) -> None:
    market = open_market(rpc, await deploy_first_release(rpc))
    client = open_account(market, ACCOUNTS[CONTRIBUTOR])
    with pytest.raises(Invalid) as caught:
        await client.market.commit_for(ProjectId(1), bytes(32), WALLET, b"", value=TERMS.bond)
    assert caught.value.reason is Reason.EARLIER_CONTRACTS
