"""Tests of the restaking commands: `admin deploy`, `operator register --restake`, `status` and `doctor`."""

import asyncio
import json
from collections.abc import Iterator
from typing import Any

import pytest

from services.performer.restaking import RestakingWatcher
from tests.kit.paths import ROOT
from tests.kit.portal.market import MarketChain
from tests.kit.portal.site import open_site
from tests.kit.restaking import ADMIN, RECIPIENT, RESTAKED, Folder, build_account, get_address, open_folder
from zarathustra.chain.deployments.deploy_parameters import load_parameters
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.restaking.deploy import _validate_delay
from zarathustra.chain.sending.transactions import Mined, Sender, Transaction
from zarathustra.cli.errors import FAILED, TRY_LATER
from zarathustra.cli.operator.checks import CHECKS
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.sdk.network.config import load_network_file
from zarathustra.signing.ecdsa import compute_address
from zarathustra.telemetry.metrics import Metrics

WHOLE = 10**18  # an operator's total magnitude in EigenLayer
ONLY_RESTAKING = [word for check in CHECKS if check.name != "restaking" for word in ("--skip", check.name)]


@pytest.fixture(scope="module")
def opened(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Folder]:
    with open_folder(tmp_path_factory.mktemp("restaking")) as folder:
        yield folder


@pytest.fixture
def folder(opened: Folder, monkeypatch: pytest.MonkeyPatch) -> Iterator[Folder]:
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:1")
    snapshot = ask(opened, "evm_snapshot")
    yield opened
    ask(opened, "evm_revert", snapshot)


def ask(folder: Folder, method: str, *parameters: object) -> Any:
    return folder.eigenlayer.w3.manager.request_blocking(method, list(parameters))


def count_transactions(folder: Folder, number: int) -> int:
    return int(folder.eigenlayer.w3.eth.get_transaction_count(get_address(number)))


def test_deploy_with_an_invalid_config_table_gives_the_cause_and_sends_nothing(folder: Folder) -> None:
    token, before = folder.eigenlayer.token.address, count_transactions(folder, 0)
    cases: list[tuple[str, dict[str, Any], str]] = [
        ("", {"allocation_manager": RECIPIENT}, "is not EigenLayer's AllocationManager"),
        ("", {"strategy": token}, "is not an ERC-20 strategy"),
        ("", {"recipient": "0x" + "0e16e4".zfill(40)}, "burn address"),
        ("", {"strategies": token}, "must have exactly"),
        ("unbonding_blocks = 200000", {}, "could leave before it is slashed"),
        ("unbonding_blocks = 200000", {}, "set allow_short_delays = true"),
        ("", {"allow_short_delays": "yes"}, "must be true or false"),
        ("", {"rewards_coordinator": token}, "is not this EigenLayer's RewardsCoordinator"),
        ("", {"weth": token}, "is not wrapped ETH"),
        (f'stake_token = "{RECIPIENT}"', {}, "must be the stake_token"),
    ]
    for line, changes, message in cases:
        assert message in str(folder.deploy(f'admin = "{ADMIN}"', line, status=FAILED, **changes))
    assert count_transactions(folder, 0) == before


@pytest.mark.parametrize(
    "admin",
    [
        pytest.param(f'admin = "{ADMIN}"', id="account", marks=pytest.mark.slow),
        pytest.param(f'[timelock]\ndelay_s = 60\nproposers = ["{ADMIN}"]\nexecutors = ["{ADMIN}"]', id="timelock"),
    ],
)
def test_deploy_that_loses_the_receipts_for_its_adapter_pays_nothing_twice(
    folder: Folder, admin: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def lose_receipt(sender: Sender, transaction: Transaction, **options: Any) -> Mined:
        mined = await send(sender, transaction, **options)
        if count_transactions(folder, 0) > before_adapter:
            raise Retry(Reason.RPC_UNREACHABLE, "the connection is lost")
        return mined

    send, before_adapter = Sender.send, count_transactions(folder, 0) + 12 + ("timelock" in admin)
    monkeypatch.setattr(Sender, "send", lose_receipt)
    (folder.path / "deployment.json").unlink(missing_ok=True)
    for _ in ("factory", "adapter", "stake source"):
        folder.deploy(admin, status=TRY_LATER)
        assert not (folder.path / "deployment.json").exists()
    assert folder.deploy(admin)["eigenlayer"]["is_stake_source"] == ("timelock" not in admin)
    assert count_transactions(folder, 0) == before_adapter + 3


@pytest.mark.slow
def test_proposer_schedules_the_adapter_once_if_the_deployer_has_no_role(folder: Folder) -> None:
    timelock = ("[timelock]", "delay_s = 60", f'proposers = ["{ADMIN}"]', f'executors = ["{ADMIN}"]')
    installed = folder.deploy(*timelock, by=1)["eigenlayer"]
    assert not installed["is_stake_source"]
    assert "takes no restaked stake" in folder.join(1, "--restake", 100, status=FAILED)["error"]["message"]

    operation = folder.run("admin", "set-stake-source", installed["adapter"], by=0)["operation"]
    again = ("admin", "deploy-adapter", folder.path / "parameters.toml")
    assert folder.run(*again, by=0)["operation"] == operation
    ask(folder, "evm_increaseTime", 60)
    ask(folder, "evm_mine")
    folder.run("admin", "execute", operation, by=0)
    assert folder.run(*again, by=0) == {"adapter": installed["adapter"], "is_stake_source": True}
    assert folder.run("admin", "check")["adapter"]["recipient"] == RECIPIENT.lower()


def test_restaking_registers_once_when_nothing_blocks_it(folder: Folder) -> None:
    eigenlayer, account, keys = folder.eigenlayer, get_address(1), folder.operators[0].directory
    manager, strategies = eigenlayer.allocation_manager.functions, [eigenlayer.strategy.address]
    unused = folder.deploy(f'admin = "{ADMIN}"', "activation_delay = 20")["eigenlayer"]["adapter"]
    folder.run("admin", "set-stake-source", "0x" + "00" * 20, by=0)  # the first adapter now acts as another AVS
    parameters = folder.path / "parameters.toml"
    parameters.write_text(parameters.read_text().replace("avs.json", "other.json"))  # or the first would be reused
    used = folder.run("admin", "deploy-adapter", parameters, by=0)["adapter"]
    other, adapter = ((eigenlayer.w3.to_checksum_address(one), 0) for one in (unused, used))

    def refuse(number: int, percent: int) -> str:
        before = count_transactions(folder, 1)
        message: str = folder.join(number, "--restake", percent, by=1, status=FAILED)["error"]["message"]
        assert count_transactions(folder, 1) == before
        return message

    def diagnose(*, status: int = FAILED) -> str:
        return str(folder.run("operator", "doctor", keys, *ONLY_RESTAKING, status=status)[0]["message"])

    assert "as an operator in EigenLayer" in refuse(1, 100)
    eigenlayer.restake(compute_address(build_account(1)), RESTAKED, allocation_delay=10)
    eigenlayer.send(account, manager.modifyAllocations(account, [(other, strategies, [WHOLE // 4])]))
    assert "only 75 % is available" in refuse(1, 100)
    eigenlayer.set_paused(True)
    assert "paused" in refuse(1, 50)
    eigenlayer.set_paused(False)

    folder.join(1, "--stake", "2 ETH")
    assert diagnose(status=0) == "not used"
    start = eigenlayer.w3.eth.block_number
    joined = folder.join(1, "--restake", 50)
    assert joined["restaking"]["more_votes_from"] == start + 1 + 10 + 20
    assert folder.join(1, "--restake", 50) == folder.join(1, "--restake", 10) == joined
    assert eigenlayer.w3.eth.block_number == start + 3
    assert "wait for block" in refuse(1, 60)
    assert "stake counts only once" in refuse(2, 10)

    ask(folder, "anvil_mine", 10)
    assert "stale" in diagnose()
    assert "after block" in folder.run("operator", "read-backing", keys, by=1)["restaked votes"]
    ask(folder, "anvil_mine", 20)
    folder.run("operator", "seal", by=1)
    assert int(folder.run("operator", "status", keys)["sealed_stake"]) == 2 * WHOLE + RESTAKED // 2
    assert diagnose(status=0).startswith("50 ETH")
    asyncio.run(check_portal(folder))

    eigenlayer.send(account, manager.deregisterFromOperatorSets((account, adapter[0], [0])))
    assert "not registered in EigenLayer's operator set" in diagnose()
    assert "left the operator set" in refuse(1, 50)
    eigenlayer.send(account, manager.modifyAllocations(account, [(adapter, strategies, [0])]))
    assert "being deallocated" in diagnose()
    ask(folder, "anvil_setCode", eigenlayer.allocation_manager.address, "0x5b5f56")  # an endless loop
    assert "the stake source fails" in diagnose()


async def check_portal(folder: Folder) -> None:
    deployment = load_network_file(folder.path / "network.json").record.deployment
    async with (
        HttpRpc([folder.anvil.url]) as rpc,
        open_site(folder.path, MarketChain(), deployment=deployment, rpc=rpc) as site,
    ):
        await site.wait_for("/v1/restaking", f'"votes":"{RESTAKED // 2}"')


def test_waiver_is_refused_on_mainnet() -> None:
    parameters = load_parameters(ROOT / "contracts" / "deployments" / "example.toml")
    with pytest.raises(Invalid, match="only for Sepolia, Hoodi"):
        _validate_delay(100_800, parameters, 1, is_waived=True)


def test_test_network_with_a_waiver_shares_fees_and_updates_its_metadata(folder: Folder) -> None:
    folder.deploy(f'admin = "{ADMIN}"', "unbonding_blocks = 200000", allow_short_delays=True)
    assert folder.run("admin", "check")["adapter"]["allows_short_delays"]
    updated = folder.run("admin", "set-avs-metadata", "https://example.org/new.json", by=0)
    receipt = folder.eigenlayer.w3.eth.get_transaction_receipt(updated["transaction"])
    assert b"https://example.org/new.json" in receipt["logs"][0]["data"]

    keys = folder.operators[0].directory
    folder.join(1, "--stake", "1 ETH")
    assert "--restake" in folder.run("operator", "share-fees", keys, by=1, status=FAILED)["error"]["message"]
    folder.eigenlayer.restake(compute_address(build_account(1)), RESTAKED)
    folder.join(1, "--restake", 100)
    shared = folder.run("operator", "share-fees", keys, by=1)
    assert folder.run("operator", "status", keys)["record"]["rewards_receiver"] == shared["vault"]
    vault, eigenlayer = folder.eigenlayer.w3.to_checksum_address(shared["vault"]), folder.eigenlayer
    ask(folder, "anvil_setBalance", vault, hex(WHOLE))
    assert "claim again in two days" in folder.run("operator", "claim", keys, by=2)["still in the vault"]
    ask(folder, "evm_increaseTime", 2 * eigenlayer.rewards.functions.CALCULATION_INTERVAL_SECONDS().call() + 1)
    ask(folder, "evm_mine")
    assert folder.run("operator", "claim", keys, by=2)["sent to EigenLayer"] == "1 ETH"
    assert eigenlayer.weth.functions.balanceOf(eigenlayer.rewards.address).call() == WHOLE


def test_keeper_plans_to_remove_a_member_only_once_its_operator_has_exited(folder: Folder) -> None:
    async def plan_calls() -> list[tuple[str, object]]:
        deployment = load_network_file(folder.path / "network.json").record.deployment
        async with HttpRpc([folder.anvil.url], chain_id=folder.anvil.chain_id) as rpc:
            calls = await RestakingWatcher(rpc, deployment, None, Metrics("performer")).find_slash_calls()
        return [(call.view.function, *call.view.arguments) for call in calls]

    account, keys = compute_address(build_account(1)), folder.operators[0].directory
    folder.deploy(f'admin = "{ADMIN}"')
    folder.eigenlayer.restake(account, RESTAKED)
    folder.join(1, "--restake", 100)
    folder.run("operator", "deregister", keys, by=1)
    assert asyncio.run(plan_calls()) == []
    folder.run("operator", "withdraw-stake", keys, by=1)  # at once, because no set was ever sealed
    assert asyncio.run(plan_calls()) == [("removeMember", account)]


def test_adapter_of_release_0_3_0_is_recognized_and_can_be_joined(folder: Folder) -> None:
    folder.deploy(f'admin = "{ADMIN}"')
    record, eigenlayer = load_network_file(folder.path / "network.json").record, folder.eigenlayer
    built = json.loads((ROOT / "zarathustra/chain/abi/0.3.0/EigenLayerAdapter.json").read_text())
    governance = eigenlayer.w3.to_checksum_address(record.deployment.governance)
    arguments = (governance, eigenlayer.allocation_manager.address, eigenlayer.strategy.address, RECIPIENT, "")
    creation = eigenlayer.w3.eth.contract(abi=built["abi"], bytecode=built["bytecode"]).constructor(*arguments)
    adapter = eigenlayer.send(RECIPIENT, creation)["contractAddress"]
    folder.run("admin", "set-stake-source", adapter, by=0)
    eigenlayer.restake(compute_address(build_account(1)), RESTAKED)

    assert folder.join(1, "--restake", 100)["restaking"]["stake"] == str(RESTAKED)
    assert folder.run("admin", "check")["adapter"]["release"] == "0.3.0"
