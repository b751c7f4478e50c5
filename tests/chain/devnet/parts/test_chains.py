"""One test suite for every chain that the devnet can run. The geth cases are skipped if geth is not installed."""

import itertools
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.bootstrap import ETHER, deploy_contracts, in_a_hurry, offer_tokens
from devnet.keys import create_administrator_key
from devnet.parts.chain import DevelopmentChain
from devnet.parts.chains import CHAINS, build_chain
from devnet.parts.geth import BINARY_VARIABLE, GethError, find_geth
from devnet.token import MIN_FEE, USDC_MIN_FEE
from services.chain.genesis import build_genesis
from tests.kit.chain.geth import skip_without_geth
from tests.kit.chain.market import DEV_KEYS, deploy_market
from tests.kit.sizes import slow_except
from tests.kit.waiting import until
from zarathustra.chain.abi import ATTESTATION_CENTER
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.headers import fetch_seed_header
from zarathustra.chain.nodes.quantities import parse_quantity
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Wei
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

DEEP_BLOCKS = 260  # beyond the range of BLOCKHASH, so the contract uses EIP-2935's history contract
ACCOUNT = Address(b"\xac" * 20)


@pytest_asyncio.fixture(params=slow_except(CHAINS, "anvil"))
async def chain(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[DevelopmentChain]:
    if request.param != "anvil":
        skip_without_geth()
    async with build_chain(request.param, tmp_path) as started:
        yield started


@pytest_asyncio.fixture
async def rpc(chain: DevelopmentChain) -> AsyncIterator[HttpRpc]:
    async with HttpRpc([chain.url]) as client:
        yield client


async def fetch_balance(rpc: Rpc, account: Address) -> int:
    return parse_quantity(await rpc.call("eth_getBalance", "0x" + account.hex(), "latest"))


async def test_started_chain_returns_its_id_and_mines_automatically(chain: DevelopmentChain, rpc: HttpRpc) -> None:
    assert parse_quantity(await rpc.call("eth_chainId")) == chain.chain_id

    async def has_mined() -> bool:
        return (await fetch_head(rpc)).number > 1

    await until(has_mined)


async def test_account_funded_twice_has_the_requested_amount(chain: DevelopmentChain, rpc: HttpRpc) -> None:
    await chain.fund(rpc, ACCOUNT, Wei(3 * ETHER))
    assert await fetch_balance(rpc, ACCOUNT) == 3 * ETHER
    await chain.fund(rpc, ACCOUNT, Wei(5 * ETHER))
    assert await fetch_balance(rpc, ACCOUNT) == 5 * ETHER


async def test_blocks_mined_at_once_all_exist_with_increasing_timestamps(chain: DevelopmentChain, rpc: HttpRpc) -> None:
    heads = [await fetch_head(rpc)]
    for _ in range(5):
        await chain.mine(rpc)
        heads.append(await fetch_head(rpc))
    for earlier, later in itertools.pairwise(heads):
        assert later.number > earlier.number
        assert later.timestamp_s > earlier.timestamp_s


async def test_seed_header_matches_the_contract_for_new_and_old_blocks(chain: DevelopmentChain, rpc: HttpRpc) -> None:
    for key in DEV_KEYS:
        await chain.fund(rpc, compute_address(EcdsaSecretKey(key)), Wei(100 * ETHER))
    async with in_a_hurry(chain, rpc):
        market = await deploy_market(rpc)
    center = SendingContract(market.owner, market.deployment.get_contract(ATTESTATION_CENTER))
    for _ in range(DEEP_BLOCKS):
        await chain.mine(rpc)

    head = (await fetch_head(rpc)).number
    for number in (market.deployment.deployed_at, market.deployment.deployed_at + 1, head - 1):
        header = await fetch_seed_header(rpc, BlockNumber(number))
        assert await center.simulate("randomnessOf", number, header.encoded) == (header.prev_randao,)


async def test_seed_header_of_the_first_block_has_no_randomness(rpc: HttpRpc) -> None:
    with pytest.raises(Invalid) as caught:
        await fetch_seed_header(rpc, BlockNumber(0))
    assert caught.value.reason is Reason.NO_RANDOMNESS


async def test_projects_can_use_a_token_allowed_by_the_timelock(
    chain: DevelopmentChain, rpc: HttpRpc, tmp_path: Path
) -> None:
    administrator = create_administrator_key(tmp_path / "administrator")
    async with in_a_hurry(chain, rpc):
        record = await deploy_contracts(chain, rpc, administrator, ACCOUNT, operator_count=3)
        reader = MarketReader(rpc, record.deployment)
        token, usdc = await offer_tokens(chain, rpc, NetworkFile((chain.url,), "", record), administrator)
        await token.give(ACCOUNT, Wei(7))
    assert await reader.fetch_min_fee(token.address) == MIN_FEE
    assert await reader.fetch_min_fee(usdc.address) == USDC_MIN_FEE
    assert await reader.fetch_min_fee(ACCOUNT) == 0
    assert await token.faucet.fetch_balance(ACCOUNT) == 7


# ---- geth


def test_missing_geth_error_explains_how_to_install_it(tmp_path: Path) -> None:
    with pytest.raises(GethError, match="go install"):
        find_geth({"PATH": str(tmp_path)})
    with pytest.raises(GethError, match=f"{BINARY_VARIABLE} names no program"):
        find_geth({BINARY_VARIABLE: str(tmp_path / "geth"), "PATH": str(tmp_path)})


def test_genesis_omits_draft_forks() -> None:
    dumped = {
        "config": {"osakaTime": 0, "draftTime": 0, "londonBlock": 0, "blobSchedule": {"prague": {"max": 9}}},
        "alloc": {"01": {"balance": "0x1"}},
    }
    genesis = build_genesis(dumped, chain_id=7, funded=[ACCOUNT])
    assert genesis["config"].keys() == {"osakaTime", "londonBlock", "chainId", "blobSchedule"}
    assert genesis["config"]["blobSchedule"] == {"prague": {"max": 9}, "osaka": {"max": 9}}
    assert genesis["alloc"].keys() == {"01", ACCOUNT.hex()}


@pytest.mark.parametrize("name", slow_except(CHAINS, "anvil"))
async def test_kept_chain_resumes_after_a_stop_but_not_after_a_kill(name: str, tmp_path: Path) -> None:
    if name != "anvil":
        skip_without_geth()
    first, second = (build_chain(name, tmp_path) for _ in range(2))
    first.kept_in = second.kept_in = tmp_path / "chain"
    async with first, HttpRpc([first.url]) as rpc:
        await first.fund(rpc, ACCOUNT, ETHER)
        if name == "anvil":
            await rpc.call("evm_increaseTime", 86_400)
        await first.mine(rpc)
        before = await fetch_head(rpc)
    second.port = first.port
    async with second, HttpRpc([first.url]) as rpc:
        assert await fetch_balance(rpc, ACCOUNT) == ETHER
        await second.mine(rpc)
        assert (await fetch_head(rpc)).timestamp_s >= before.timestamp_s
        await second.kill()
    assert not second.is_saved
