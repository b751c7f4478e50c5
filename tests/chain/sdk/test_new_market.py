"""Tests of the step that gives a network of earlier contracts the newest market."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from yarl import URL

from devnet.keys import create_administrator_key, create_operator_keys
from devnet.parts.anvil import Anvil
from devnet.testnet import Parts, add_requested_market
from devnet.token import allow_tokens, deploy_token
from tests.kit.chain.earlier_releases import deploy_earlier
from tests.kit.chain.market import (
    DEV_KEYS,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    TestMarket,
    Verdict,
    build_parameters,
    make_params,
    make_sender,
    open_market,
)
from tests.kit.chain.releases import on_released_contracts
from tests.kit.paths import ROOT
from zarathustra.chain.contract_releases import EIGHTH, FIRST, MARKET_CONTRACTS, NEWEST, RELEASES, SEVENTH, SIXTH
from zarathustra.chain.deployments.deploy_parameters import TimelockParameters
from zarathustra.chain.deployments.deployment import dump_record, load_record, parse_record
from zarathustra.chain.governing.administration import fetch_min_fee
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.chain.sending.wallet import UserAccountSender
from zarathustra.core.errors import Invalid
from zarathustra.core.project import RewardRule
from zarathustra.sdk.administration.folder_release import RELEASE_FILE
from zarathustra.sdk.administration.new_market import add_newest_market
from zarathustra.sdk.administration.private_chain import add_market
from zarathustra.sdk.administration.private_network import PrivateFolder
from zarathustra.sdk.network.config import NetworkFile, load_network_file, save_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

KEY = EcdsaSecretKey(DEV_KEYS[OWNER])
POLL_SECONDS = 0.01


class KilledError(Exception):
    """The process has died."""


async def found(anvil: Anvil, rpc: HttpRpc, key: EcdsaSecretKey, folder: Path, **changes: object) -> NetworkFile:
    await anvil.fund(rpc, compute_address(key), 10**24)
    parameters = replace(build_parameters(compute_address(key)), **changes)
    sender = make_sender(rpc, key.reveal())
    record = await deploy_earlier(sender, rpc, parameters, chain_id=anvil.chain_id, release=SIXTH)
    file = NetworkFile((anvil.url,), "http://127.0.0.1:5001", record, formats=("evaluator/7",))
    save_network(file, folder / "network.json")
    (folder / "deployment.json").write_text(dump_record(record))
    return file


async def test_step_that_dies_after_every_transaction_sends_each_only_once(
    anvil: Anvil, rpc: HttpRpc, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    address, send = compute_address(KEY), UserAccountSender.send
    file = await found(anvil, rpc, KEY, tmp_path, admin=TimelockParameters((address,), (address,), 10))

    async def send_and_die(*arguments, **options) -> None:
        await send(*arguments, **options)
        await rpc.call("evm_increaseTime", 10)
        await anvil.mine(rpc)
        raise KilledError

    monkeypatch.setattr(UserAccountSender, "send", send_and_die)
    for _ in ("factory", "OperatorKeys", "factory", *MARKET_CONTRACTS, "schedule", "execute"):
        with pytest.raises(KilledError):
            await add_newest_market(file, KEY, poll_seconds=POLL_SECONDS)
    deployment = (await add_newest_market(file, KEY)).deployment
    assert deployment.release is SIXTH
    assert [(market.number, market.release) for market in deployment.later_markets] == [(1, NEWEST)]
    await MarketReader(rpc, deployment).validate_newest_market()


@pytest.mark.parametrize("market", [SIXTH], ids=["0.6.0"], indirect=True)
async def test_tokens_keep_their_fees_even_if_those_changed_after_an_abandoned_run(
    anvil: Anvil, market: TestMarket
) -> None:
    file = NetworkFile((anvil.url,), "", market.record)
    add = partial(add_newest_market, file, KEY, signing_keys=[keys.ecdsa for keys in OPERATOR_KEYS])
    await add(poll_seconds=POLL_SECONDS)
    allowed, forbidden = [(await deploy_token(market.rpc, market.contributor)).address for _ in range(2)]
    for min_fees in ({allowed: 7, forbidden: 8}, {forbidden: 0}):
        await allow_tokens(file, KEY, min_fees, poll_seconds=POLL_SECONDS)
    record = await add(poll_seconds=POLL_SECONDS)
    assert record.deployment.newest_market == 2
    assert [await fetch_min_fee(market.rpc, record, token) for token in (allowed, forbidden)] == [7, 0]


@pytest.mark.parametrize(
    "market",
    [
        pytest.param(release, id=release.name, marks=[] if release is SEVENTH else [pytest.mark.slow])
        for release in RELEASES[1:]
        if not release.seals_models
    ],
    indirect=True,
)
async def test_market_waits_for_a_quorum_of_keys_and_then_pays_a_sealed_model(anvil: Anvil, market: TestMarket) -> None:
    file, saved = NetworkFile((anvil.url,), "", market.record), []
    own_keys = [keys.ecdsa for keys in OPERATOR_KEYS[:2]]
    with pytest.raises(Invalid, match="restart its services") as refusal:
        await add_newest_market(file, KEY, signing_keys=own_keys, save=saved.append, poll_seconds=POLL_SECONDS)
    assert [keys.operator_id.hex() in str(refusal.value) for keys in OPERATOR_KEYS] == [False, False, True, True]
    (record,) = saved
    assert await market.reader.fetch_unlisted_markets() == [] == list(record.markets)

    await open_market(market.rpc, record).publish_operator_keys(OPERATOR_KEYS[2:3])
    added = await add_newest_market(replace(file, record=record), KEY, poll_seconds=POLL_SECONDS)

    market = open_market(market.rpc, parse_record(dump_record(added)))
    assert (market.record.operator_keys, market.deployment.sealing_markets) == (record.operator_keys, {1})
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    await market.win_sealed(project_id, b"weights", IMPROVED)
    assert await market.reader.fetch_credit(market.contributor.address, bytes(20)) > make_params().max_reward


@on_released_contracts
async def test_upgraded_network_pays_a_remainder_only_in_its_new_market(anvil: Anvil, market: TestMarket) -> None:
    one_reward = make_params().max_reward
    rate = one_reward // IMPROVED.gain_lower_bound // 2
    params = replace(make_params(), reward_rule=RewardRule.CAPPED, reward_rate=rate, pool=one_reward)
    old = await market.owner_market.create_project(params)
    await market.certify(Verdict())

    added = await add_newest_market(NetworkFile((anvil.url,), "", market.record), KEY, poll_seconds=POLL_SECONDS)
    market = open_market(market.rpc, parse_record(dump_record(added)))
    new = await market.owner_market.create_project(params)
    await market.certify(Verdict())

    assert [market.deployment.get_release(project_id) for project_id in (old, new)] == [EIGHTH, NEWEST]
    for project_id in (old, new):
        await market.win_sealed(project_id, b"weights", IMPROVED)
    assert [await market.reader.fetch_covered_entries(project_id) > 0 for project_id in (old, new)] == [False, True]


@pytest.mark.parametrize("market", [FIRST], ids=["0.1.0"], indirect=True)
async def test_network_that_takes_no_market_pays_for_nothing(anvil: Anvil, market: TestMarket) -> None:
    height = await market.rpc.call("eth_blockNumber")
    with pytest.raises(Invalid, match="earlier_contracts"):
        await add_newest_market(NetworkFile((anvil.url,), "", market.record), KEY)
    assert await market.rpc.call("eth_blockNumber") == height


async def test_network_of_the_newest_contracts_gets_no_market(anvil: Anvil, market: TestMarket) -> None:
    assert await add_newest_market(NetworkFile((anvil.url,), "", market.record), KEY) == market.record


async def test_one_server_needs_the_upgrade_and_resumes_after_a_kill(
    anvil: Anvil, rpc: HttpRpc, tmp_path: Path
) -> None:
    folder = PrivateFolder(tmp_path / "lab")
    folder.create(URL("http://lab:8080"), ROOT / "deploy" / "compose", {}, image="image:1")
    old = await found(anvil, rpc, folder.load_administrator_key(), folder.network_file.parent)
    hidden = (folder.path / RELEASE_FILE).rename(tmp_path / RELEASE_FILE)
    with pytest.raises(Invalid, match="first run `zarathustra network upgrade"):
        await add_market(folder)
    hidden.rename(folder.path / RELEASE_FILE)

    record = await add_market(folder)
    assert await OperatorKeysReader(rpc, record.deployment).fetch_key(folder.operator.operator_id)
    height = await rpc.call("eth_blockNumber")
    save_network(old, folder.network_file)  # as after a kill before the last file
    for _ in range(2):
        assert await add_market(folder) == record == load_record(folder.deployment_file)
        assert load_network_file(folder.network_file) == replace(old, record=record) != old
    assert await rpc.call("eth_blockNumber") == height


async def test_test_network_adds_only_the_market_that_is_named(anvil: Anvil, rpc: HttpRpc, tmp_path: Path) -> None:
    await found(anvil, rpc, create_administrator_key(tmp_path / "administrator").key, tmp_path)
    operator = create_operator_keys(1, tmp_path / "operator-1")

    async def request(name: str) -> int:
        await add_requested_market(Parts(anvil.url, "", "", operators=1, market=name), tmp_path, None)
        return load_network_file(tmp_path / "network.json").record.deployment.newest_market

    with pytest.raises(Invalid, match=f"can add the market {NEWEST.name}, but not true"):
        await request("true")
    assert [await request(release.name) for release in (SIXTH, NEWEST, NEWEST, SEVENTH)] == [0, 1, 1, 1]
    deployment = load_record(tmp_path / "deployment.json").deployment
    assert await OperatorKeysReader(rpc, deployment).fetch_key(operator.operator_id)
