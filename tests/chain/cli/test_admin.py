"""Tests of every `zarathustra admin` command on deployed contracts, with authorized and unauthorized keys."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar

import pytest
import pytest_asyncio

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from tests.kit.chain.market import (
    ACCOUNTS,
    DEV_KEYS,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    Verdict,
    deploy_release,
    make_params,
    make_sender,
    open_market,
)
from tests.kit.paths import ROOT
from zarathustra.chain.abi import Contract, load_abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_views
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import parse_parameters
from zarathustra.chain.deployments.deployment import DeploymentRecord, load_record, to_document
from zarathustra.chain.deployments.releases import SECOND
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.stored import OperatorStatus
from zarathustra.cli.errors import FAILED
from zarathustra.cli.main import main
from zarathustra.core.types import ZERO_ADDRESS, Address, OperatorId, TaskId
from zarathustra.formats.versions import KNOWN_FORMATS, STANDARD_FORMATS
from zarathustra.sdk.network.config import NetworkFile, load_network_file, save_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DELAY_S = 3_600
PASSWORD = "correct horse"
WRONG_USAGE = 2
ETHER = 10**18
ADMINISTRATOR, GUARDIAN, RESOLVER, STRANGER = (EcdsaSecretKey.from_int(0xAD0 + number) for number in range(4))
IPFS_API_URL = "http://127.0.0.1:5001"

T = TypeVar("T")


def hex_of(key: EcdsaSecretKey) -> str:
    return format_address(compute_address(key))


PARAMETERS = {
    "guardian": hex_of(GUARDIAN),
    "resolver": hex_of(RESOLVER),
    "treasury": "0x" + "7e" * 20,
    "is_registration_open": False,
    "epoch_blocks": 1,
    "activation_delay": 0,
    "min_dispute_blocks": 0,
    "timelock": {"delay_s": DELAY_S, "proposers": [hex_of(ADMINISTRATOR)], "executors": ["0x" + "00" * 20]},
}
PARAMETERS_TOML = f"""
guardian = "{PARAMETERS["guardian"]}"
resolver = "{PARAMETERS["resolver"]}"
treasury = "{PARAMETERS["treasury"]}"
min_stake = "2000000000000000000"

[timelock]
delay_s = {DELAY_S}
proposers = ["{hex_of(ADMINISTRATOR)}"]
executors = ["0x{"00" * 20}"]
"""


@dataclass(frozen=True)
class Run:
    """The exit status and output of a command."""

    status: int
    out: str
    err: str

    @property
    def document(self) -> Any:
        return json.loads(self.out)


@dataclass(frozen=True)
class Shell:
    """Runs commands in one folder, on one chain."""

    url: str
    folder: Path
    capture: pytest.CaptureFixture[str]

    @property
    def network(self) -> Path:
        return self.folder / "network.json"

    @property
    def record(self) -> DeploymentRecord:
        return load_network_file(self.network).record

    def run(self, *arguments: str) -> Run:
        """Run a `zarathustra` command in this process, through the console script's entry point."""
        with pytest.raises(SystemExit) as ended:
            main(arguments)
        out, err = self.capture.readouterr()
        return Run(int(ended.value.code or 0), out, err)

    def show(self, *arguments: str) -> Run:
        """Run an `admin` command that needs no account."""
        return self.run("admin", *arguments, "--network", str(self.network))

    def act(self, key: EcdsaSecretKey, *arguments: str) -> Run:
        """Run an `admin` command with an account."""
        return self.run("admin", *arguments, "--network", str(self.network), *self.account_of(key))

    def carry_out(self, *arguments: str) -> None:
        """Run an `admin` command through the timelock: schedule it, skip the delay, and execute it from any account."""
        assert self.act(ADMINISTRATOR, *arguments).status == 0
        self.pass_time(DELAY_S)
        assert self.act(STRANGER, *arguments, "--execute").status == 0

    def account_of(self, key: EcdsaSecretKey) -> tuple[str, ...]:
        """Return the command-line options that select a key."""
        path, password = self.folder / f"{hex_of(key)}.json", self.folder / "password"
        if not path.exists():
            password.write_text(PASSWORD)
            save_ecdsa_keystore(path, key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
        return "--key-file", str(path), "--password-file", str(password)

    def on_chain(self, act: Callable[[HttpRpc], Awaitable[T]]) -> T:
        """Run a function against the chain directly, without the CLI."""

        async def connect() -> T:
            async with HttpRpc([self.url]) as rpc:
                return await act(rpc)

        return asyncio.run(connect())

    def pass_time(self, seconds: int) -> None:
        async def move(rpc: HttpRpc) -> None:
            await rpc.call("evm_increaseTime", seconds)
            await rpc.call("evm_mine")

        self.on_chain(move)

    def read(self, contract: str, getter: str, *arguments: object) -> Any:
        """Call a view function at the latest block."""
        view = ViewCall(Contract(load_abi(contract), self.record.addresses[contract]), getter, arguments)

        async def fetch(rpc: HttpRpc) -> Any:
            answers = await fetch_views(rpc, (await fetch_head(rpc)).block_hash, [view])
            return view.parse(answers[0])[0]

        return self.on_chain(fetch)


@pytest_asyncio.fixture
async def funded(anvil: Anvil) -> Anvil:
    async with HttpRpc([anvil.url]) as rpc:
        for key in (ADMINISTRATOR, GUARDIAN, RESOLVER, STRANGER):
            await rpc.call("anvil_setBalance", hex_of(key), hex(100 * ETHER))
    return anvil


@pytest.fixture
def bare(funded: Anvil, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Shell:
    """A chain without contracts."""
    return Shell(funded.url, tmp_path, capsys)


@pytest.fixture
def shell(bare: Shell) -> Shell:
    """A chain with a deployment whose admin is a timelock."""

    async def deploy_all(rpc: HttpRpc) -> DeploymentRecord:
        sender = make_sender(rpc, DEV_KEYS[OWNER])
        return await deploy(sender, rpc, parse_parameters(PARAMETERS), chain_id=DEFAULT_CHAIN_ID)

    record = bare.on_chain(deploy_all)
    save_network(NetworkFile((bare.url,), IPFS_API_URL, record), bare.network)
    return bare


def open_to_anyone(shell: Shell) -> None:
    """Open registration through the timelock, and register all operators."""
    shell.carry_out("open-registration")
    record = shell.record

    async def register(rpc: HttpRpc) -> None:
        await open_market(rpc, record).register_operators()

    shell.on_chain(register)


# ---- deploy


def deploy_arguments(shell: Shell, *more: str, parameters: str = PARAMETERS_TOML) -> tuple[str, ...]:
    file = shell.folder / "parameters.toml"
    file.write_text(parameters)
    options = ("--rpc-url", shell.url, "--out", str(shell.folder / "deployment.json"))
    return "admin", "deploy", str(file), *options, *more, *shell.account_of(ACCOUNTS[OWNER])


def count_transactions(shell: Shell) -> int:
    async def count(rpc: HttpRpc) -> int:
        return int(await rpc.call("eth_getTransactionCount", hex_of(ACCOUNTS[OWNER]), "latest"), 16)

    return shell.on_chain(count)


def test_deploy_with_a_timelock_writes_files_that_match_the_chain(bare: Shell) -> None:
    outputs = ("--network-out", str(bare.network), "--ipfs-api-url", IPFS_API_URL)
    competitions = ("--format", "evaluator/2", "--upload-url", "https://upload.example", "--engine", "float32")
    ended = bare.run(*deploy_arguments(bare, "--chain-id", str(DEFAULT_CHAIN_ID), *outputs, *competitions))
    assert ended.status == 0, ended.err
    network = load_network_file(bare.network).network
    assert (network.formats, network.upload_url) == (STANDARD_FORMATS, "https://upload.example")
    assert network.engines == ("float32",)
    record = load_record(bare.folder / "deployment.json")
    assert bare.record == record
    assert record.deployed_at == 2  # after its factory
    assert record.parameters.min_stake == 2 * ETHER
    assert ended.out.startswith("DeploymentFactory ")
    assert all(format_address(address) in ended.out for address in record.addresses.values())
    assert f"GUARDIAN        {hex_of(GUARDIAN)}" in ended.out

    checked = bare.show("check")
    assert checked.status == 0
    assert checked.out.count("as in the file") == len(record.listed_contracts)
    assert "changed" not in checked.out
    roles = bare.show("roles", "--json").document["roles"]
    timelock = format_address(record.addresses["Timelock"])
    assert roles["ADMISSION"] == {"now": [timelock], "at_deployment": [timelock]}
    assert roles["PROPOSER"]["now"] == [hex_of(ADMINISTRATOR)]


def test_deploy_with_json_prints_the_deployment_file(bare: Shell) -> None:
    ended = bare.run(*deploy_arguments(bare, "--chain-id", str(DEFAULT_CHAIN_ID), "--json"))
    assert ended.document == json.loads((bare.folder / "deployment.json").read_text())
    assert "ModelSubmission" in ended.err


@pytest.mark.parametrize(
    "chain_id, parameters, expected",
    [
        (1, PARAMETERS_TOML, "another chain"),
        (DEFAULT_CHAIN_ID, "min_operators = 0\n" + PARAMETERS_TOML, "min_operators must be 1 to 128"),
        (DEFAULT_CHAIN_ID, "max_pending = 4294967296\n" + PARAMETERS_TOML, "4294967295"),
        (DEFAULT_CHAIN_ID, PARAMETERS_TOML.replace("guardian", "gardian"), "missing accounts: guardian"),
        (DEFAULT_CHAIN_ID, "guardian = ", "parameters.toml"),
    ],
)
def test_deploy_with_an_invalid_setting_sends_and_writes_nothing(
    bare: Shell, chain_id: int, parameters: str, expected: str
) -> None:
    ended = bare.run(*deploy_arguments(bare, "--chain-id", str(chain_id), parameters=parameters))
    assert (ended.status, count_transactions(bare)) == (FAILED, 0)
    assert "bad_setting" in ended.err
    assert expected in ended.err
    assert not (bare.folder / "deployment.json").exists()


def test_deploy_needs_force_to_overwrite_a_file(bare: Shell) -> None:
    (bare.folder / "deployment.json").write_text("kept")
    arguments = deploy_arguments(bare, "--chain-id", str(DEFAULT_CHAIN_ID))
    refused = bare.run(*arguments)
    assert (refused.status, count_transactions(bare)) == (FAILED, 0)
    assert "file exists" in refused.err
    assert (bare.folder / "deployment.json").read_text() == "kept"
    assert bare.run(*arguments, "--force").status == 0
    assert load_record(bare.folder / "deployment.json").chain_id == DEFAULT_CHAIN_ID


# ---- calls through the timelock


def test_admit_takes_effect_only_after_the_timelock_delay(shell: Shell) -> None:
    owner = hex_of(STRANGER)
    scheduled = shell.act(ADMINISTRATOR, "admit", owner, "--json").document
    assert scheduled["scheduled"] == f"AvsGovernance.admit({owner})"
    operation = scheduled["operation"]
    again = shell.act(ADMINISTRATOR, "admit", owner)
    assert operation in again.out
    assert f"zarathustra admin execute {operation}" in again.out

    (waiting,) = shell.show("operations", "--json").document["operations"]
    assert (waiting["operation"], waiting["state"]) == (operation, "waiting")
    assert waiting["calls"] == [f"AvsGovernance.admit({owner})"]
    early = shell.act(STRANGER, "execute", operation)
    assert early.status == FAILED
    assert "too_early" in early.err
    assert shell.read("AvsGovernance", "isAdmitted", compute_address(STRANGER)) is False

    shell.pass_time(DELAY_S)
    assert "possible   now" in shell.show("operations").out
    assert shell.act(STRANGER, "admit", owner, "--execute").status == 0
    assert shell.read("AvsGovernance", "isAdmitted", compute_address(STRANGER)) is True
    assert shell.show("operations").out == "no operations\n"
    assert "done" in shell.show("operations", "--all").out
    late = shell.act(STRANGER, "execute", operation)
    assert late.status == FAILED
    assert "not_scheduled" in late.err

    shell.carry_out("expel", owner)
    assert shell.read("AvsGovernance", "isAdmitted", compute_address(STRANGER)) is False


def test_admit_is_rejected_without_the_proposer_role_or_scheduling(shell: Shell) -> None:
    for key, more, problem in ((STRANGER, (), "missing_role"), (ADMINISTRATOR, ("--execute",), "not_scheduled")):
        ended = shell.act(key, "admit", hex_of(STRANGER), *more)
        assert (ended.status, problem in ended.err) == (FAILED, True)
    assert "not_scheduled" in shell.act(ADMINISTRATOR, "execute", "0x" + "11" * 32).err


def test_cancelled_operation_is_removed_and_can_be_rescheduled(shell: Shell) -> None:
    first = shell.act(ADMINISTRATOR, "admit", hex_of(STRANGER), "--json").document["operation"]
    refused = shell.act(STRANGER, "cancel", first)
    assert "role=CANCELLER" in refused.err
    assert shell.act(ADMINISTRATOR, "cancel", first).status == 0
    assert shell.show("operations").out == "no operations\n"
    assert "not_scheduled" in shell.act(ADMINISTRATOR, "execute", first).err
    second = shell.act(ADMINISTRATOR, "admit", hex_of(STRANGER), "--json").document["operation"]
    assert second != first


def test_setting_a_parameter_through_the_timelock_keeps_the_others(shell: Shell) -> None:
    change = ("params", "set", "--turn-blocks", "9", "--guilty-slash-bps", "250")
    shell.carry_out(*change)
    shown = shell.show("params", "show", "--json").document["settings"]["center"]
    assert (shown["turn_blocks"], shown["guilty_slash_bps"], shown["min_operators"]) == (9, 250, 3)
    assert "turn blocks" in shell.show("params", "show").out
    assert "AttestationCenter.parameters" in shell.show("check").out

    token = "0x" + "70" * 20
    shell.carry_out("params", "set-token", token, "5")
    assert shell.show("params", "show", "--token", token, "--json").document["token_min_fees"] == {token: 5}
    nothing = shell.act(ADMINISTRATOR, "params", "set")
    assert nothing.status == WRONG_USAGE


def test_stake_source_can_be_set_and_removed_through_the_timelock(shell: Shell) -> None:
    for source in (Address(b"\x50" * 20), ZERO_ADDRESS):
        name = "0x" + source.hex()
        assert "role=PROPOSER" in shell.act(STRANGER, "set-stake-source", name).err
        shell.carry_out("set-stake-source", name)
        assert shell.read("AvsGovernance", "stakeSource") == source


def test_market_deployed_by_anyone_is_admitted_after_the_delay(shell: Shell) -> None:
    assert shell.act(ADMINISTRATOR, "admit-market", "2").status == FAILED  # the network file has no market 2
    extended = shell.folder / "extended.json"
    deployed = shell.act(STRANGER, "deploy-market", "2", "--out", str(extended))
    assert (deployed.status, "admit-market 2" in deployed.out) == (0, True), deployed.err
    extended.replace(shell.network)
    (market,) = shell.record.markets
    first_project = 2 * 2**32 + 1
    assert shell.read("AttestationCenter", "marketOf", first_project) == ZERO_ADDRESS

    shell.carry_out("admit-market", "2")
    assert shell.read("AttestationCenter", "marketOf", first_project) == market.addresses["ModelSubmission"]
    assert shell.show("check").status == 0


def test_market_added_to_a_second_release_deployment_has_a_holdout_contract(bare: Shell) -> None:
    old = bare.on_chain(lambda rpc: deploy_release(rpc, SECOND))
    save_network(NetworkFile((bare.url,), IPFS_API_URL, old), bare.network)
    assert "Holdout" not in bare.show("check", "--json").document["contracts"]

    extended = bare.folder / "extended.json"
    assert bare.act(STRANGER, "deploy-market", "1", "--out", str(extended)).status == 0
    extended.replace(bare.network)
    bare.on_chain(lambda rpc: open_market(rpc, bare.record).register_operators(publishes_keys=False))
    refused = bare.act(ACCOUNTS[OWNER], "admit-market", "1")
    assert (refused.status, "too few operators have published a key" in refused.err) == (FAILED, True)
    bare.on_chain(lambda rpc: open_market(rpc, bare.record).publish_operator_keys())
    assert bare.act(ACCOUNTS[OWNER], "admit-market", "1").status == 0
    deployment = bare.record.deployment
    assert (deployment.release, list(deployment.holdouts)) == (SECOND, [1])
    checked = bare.show("check", "--json").document["contracts"]
    assert checked["Holdout of market 1"] == format_address(deployment.holdouts[1].address)


def test_eject_removes_a_registered_operator_and_rejects_an_unknown_address(shell: Shell) -> None:
    unknown = shell.act(ADMINISTRATOR, "eject", hex_of(STRANGER))
    assert unknown.status == FAILED
    assert "OperatorNotActive" in unknown.err
    assert "not registered, or has left" in unknown.err  # the explanation of the contract's error

    open_to_anyone(shell)
    operator = OPERATOR_KEYS[0].operator_id
    shell.carry_out("eject", "0x" + operator.hex())
    record = shell.record

    async def fetch_status(rpc: HttpRpc) -> OperatorStatus:
        return (await MarketReader(rpc, record.deployment).fetch_operator(OperatorId(operator))).status

    assert shell.on_chain(fetch_status) is OperatorStatus.EJECTED


# ---- direct calls


def test_guardian_pauses_immediately_but_not_twice_in_a_week(shell: Shell) -> None:
    refused = shell.act(STRANGER, "pause")
    assert "missing_role" in refused.err
    assert "role=GUARDIAN" in refused.err
    paused = shell.act(GUARDIAN, "pause", "--json").document
    assert paused["done"] == "Administration.pause()"
    assert shell.show("params", "show").out.startswith("paused")
    assert shell.read("Administration", "isPaused") is True

    assert shell.act(GUARDIAN, "unpause").status == 0
    assert shell.read("Administration", "isPaused") is False
    again = shell.act(GUARDIAN, "pause")
    assert again.status == FAILED
    assert "PausedTooRecently" in again.err
    assert "Seven days must pass" in again.err


def test_default_admin_unpauses_through_the_timelock(shell: Shell) -> None:
    assert shell.act(GUARDIAN, "pause").status == 0
    shell.carry_out("unpause")
    assert shell.read("Administration", "isPaused") is False


def test_resolver_overturns_a_disputed_verdict(shell: Shell) -> None:
    unknown = "0x" + "11" * 32
    assert "role=RESOLVER" in shell.act(ADMINISTRATOR, "resolve", unknown, "--upheld").err
    no_ruling = shell.act(RESOLVER, "resolve", unknown)
    assert no_ruling.status == WRONG_USAGE
    early = shell.act(RESOLVER, "resolve", unknown, "--upheld")
    assert early.status == FAILED
    assert "TaskNotSettled" in early.err

    open_to_anyone(shell)
    record = shell.record

    async def play(rpc: HttpRpc) -> TaskId:
        """Settle a false verdict and dispute it."""
        market = open_market(rpc, record)
        await market.owner_market.create_project(replace(make_params(), dispute_blocks=10))
        await market.certify(Verdict())
        (project_id,) = await MarketReader(rpc, record.deployment).fetch_project_ids()
        await market.commit_and_reveal(project_id, "bafkfalse")
        task = await market.open_task()
        await market.post(await market.build_certificate(task, IMPROVED))
        bond = (await MarketReader(rpc, record.deployment).fetch_limits()).dispute_bond
        await market.center.dispute(task.task_id, bond=bond)
        return task.task_id

    task_id = "0x" + shell.on_chain(play).hex()
    assert shell.act(RESOLVER, "resolve", task_id, "--overturned").status == 0
    assert shell.act(RESOLVER, "resolve", task_id, "--overturned").status == FAILED  # already resolved

    async def fetch_stake(rpc: HttpRpc) -> int:
        return (await MarketReader(rpc, record.deployment).fetch_operator(OPERATOR_KEYS[0].operator_id)).stake

    informer_reward = shell.read("AvsGovernance", "informerReward")
    assert shell.on_chain(fetch_stake) == 9 * ETHER - informer_reward  # 10% slashed, plus the informer's reward


# ---- a deployment file that does not match the chain


def test_check_reports_a_deployment_file_that_differs_from_the_chain(shell: Shell) -> None:
    text, contracts = shell.network.read_text(), to_document(shell.record)["contracts"]
    other_address = contracts["ModelSubmission"] | {"address": "0x" + "ab" * 20}
    exchanged = {"AvsLogic": contracts["Administration"], "Administration": contracts["AvsLogic"]}
    for part, change, problem in (
        (
            "contracts",
            {"AvsLogic": contracts["AvsLogic"] | {"code_hash": "0x" + "ab" * 32}},
            "code differs (contract=Avs",
        ),
        ("contracts", exchanged, ""),  # the code hashes match, but two contracts are swapped
        ("parameters", {"min_stake": "1"}, "the contracts match no release that this version knows (known=0.1.0"),
        ("contracts", {"ModelSubmission": other_address}, "address has no code (contract=ModelSubmission"),
    ):
        document = json.loads(text)
        document["deployment"][part] |= change
        shell.network.write_text(json.dumps(document))
        ended = shell.show("check")
        assert (ended.status, f"wrong_deployment: {problem}" in ended.err) == (FAILED, True), ended.err
    for ended in (shell.show("roles"), shell.act(GUARDIAN, "pause")):
        assert (ended.status, "wrong_deployment" in ended.err) == (FAILED, True)


def test_example_parameter_file_deploys_as_written(bare: Shell) -> None:
    """`contracts/deployments/example.toml` must deploy as written, apart from its placeholder accounts."""
    example = (ROOT / "contracts" / "deployments" / "example.toml").read_text()
    ended = bare.run(*deploy_arguments(bare, "--chain-id", str(DEFAULT_CHAIN_ID), parameters=example))
    assert ended.status == 0, ended.err


def test_founders_tokens_and_caps_need_no_timelock_operation(bare: Shell) -> None:
    token = b"\x11" * 20
    parameters = f'founders = ["{hex_of(STRANGER)}"]\ncoin_prize_cap = "7"{PARAMETERS_TOML}'
    parameters += f'[[tokens]]\naddress = "0x{token.hex()}"\nmin_fee = "3"\nprize_cap = 9\n'
    options = "--chain-id", str(DEFAULT_CHAIN_ID), "--network-out", str(bare.network)
    ended = bare.run(*deploy_arguments(bare, *options, parameters=parameters))
    assert ended.status == 0
    network = load_network_file(bare.network)
    assert (network.formats, network.engines) == (KNOWN_FORMATS, ("float32", "exact"))
    assert bare.read("AvsGovernance", "isAdmitted", compute_address(STRANGER))
    assert bare.read("ModelSubmission", "minFeeOf", token) == 3
    assert [bare.read("ModelSubmission", "prizeCapOf", one) for one in (ZERO_ADDRESS, token)] == [7, 9]
