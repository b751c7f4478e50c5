"""Tests of `zarathustra operator` on deployed contracts, from key generation to stake withdrawal."""

import asyncio
import json
import os
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar
from wsgiref.simple_server import make_server

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    OPERATOR_KEYS,
    OWNER,
    STAKE,
    TestMarket,
    Verdict,
    deploy_record,
    make_params,
    open_market,
)
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.context import load_services_network
from zarathustra.cli.errors import FAILED, TRY_LATER
from zarathustra.cli.main import main
from zarathustra.cli.operator.checks import CHECKS
from zarathustra.core.digests import Domain
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.gateways.handshake import Handshake
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.signing.keystore import KeystoreCost, save_bls_keystore, save_ecdsa_keystore, write_private

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

ETHER = 10**18
NOWHERE = "127.0.0.1:1"
SOURCE = Address(b"\x50" * 20)
HOLDS_FIVE = "0x60055f5260205ff3"  # a stake source that returns 5 for every call

T = TypeVar("T")


@dataclass(frozen=True)
class Shell:
    """Runs commands as an operator's owner, in a folder with the network file and the owner's key."""

    url: str
    network: NetworkFile
    capture: pytest.CaptureFixture[str]

    def run(self, *arguments: str, group: str = "operator", status: int = 0) -> Any:
        """Run a command in this process, and return its JSON output."""
        with pytest.raises(SystemExit) as ended:
            main((group, *arguments, "--json"))
        out, err = self.capture.readouterr()
        assert int(ended.value.code or 0) == status, err
        return json.loads(out)

    def on_chain(self, act: Callable[[TestMarket], Awaitable[T]]) -> T:
        """Run a function against the contracts directly, without the CLI."""

        async def connect() -> T:
            async with HttpRpc([self.url]) as rpc:
                return await act(open_market(rpc, self.network.record))

        return asyncio.run(connect())


@pytest.fixture
def shell(anvil: Anvil, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Shell:
    async def deploy() -> NetworkFile:
        async with HttpRpc([anvil.url]) as rpc:
            return NetworkFile((anvil.url,), f"http://{NOWHERE}", await deploy_record(rpc))

    network = asyncio.run(deploy())
    monkeypatch.chdir(tmp_path)
    save_network(network, Path("network.json"))
    Path("password").write_text("correct horse")
    save_ecdsa_keystore(Path("owner.json"), ACCOUNTS[OWNER], "correct horse", cost=KeystoreCost.DEVELOPMENT)
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", NOWHERE)
    monkeypatch.setenv("EVALUATOR_URL", f"tcp:{NOWHERE}")
    monkeypatch.setenv("ZARATHUSTRA_NETWORK", "network.json")
    monkeypatch.setenv("ZARATHUSTRA_KEY_FILE", "owner.json")
    monkeypatch.setenv("ZARATHUSTRA_KEY_PASSWORD_FILE", "password")
    return Shell(anvil.url, network, capsys)


def test_operator_commands_work_from_key_generation_to_stake_withdrawal(shell: Shell) -> None:
    drawn = shell.run("keygen", "keys")
    assert sorted(path.name for path in Path("keys").iterdir()) == [
        "keeper.json",
        "password",
        "signing.json",
        "voting.json",
    ]
    assert {path.stat().st_mode & 0o777 for path in Path("keys").iterdir()} == {0o600}
    assert shell.run("keygen", "keys", status=FAILED)["error"]["reason"] == "file_exists"
    assert shell.run("status", "keys")["record"]["status"] == "NONE"

    assert shell.run("fund", "keys", "0.5 ETH")["funded"] == [drawn["signing"], drawn["keeper"]]
    registered = shell.run("register", "keys", "--stake", "2 ETH")
    assert registered["registered"] == drawn["signing"]
    assert shell.run("publish-key", "keys")["is_new"] is False
    assert shell.run("status", "keys")["sealed_stake"] is None
    shell.run("top-up", "keys", "1 ETH")
    status = shell.run("status", drawn["signing"])
    assert (status["record"]["status"], int(status["record"]["stake"])) == ("ACTIVE", 3 * ETHER)
    assert shell.run("claim", "keys", status=FAILED)["error"]["details"]["error"] == "NothingToClaim"

    rotated = shell.run("rotate", "keys")
    assert shell.run("status", "keys")["record"]["signing_key"] == rotated["next signing key"].lower()
    Path("keys/signing-next.json").replace("keys/signing.json")
    assert shell.run("publish-key", "keys")["is_new"] is False

    shell.run("deregister", "keys")
    shell.run("withdraw-stake", "keys")  # no delay, because the operator was never in a sealed set
    status = shell.run("status", "keys")
    assert (status["operator"], status["record"]["status"]) == (drawn["signing"], "EXITED")


def test_operator_in_a_sealed_set_claims_fees_and_waits_for_its_stake(shell: Shell) -> None:
    operator = Address(OPERATOR_KEYS[0].operator_id)
    name = format_address(operator)

    async def settle(market: TestMarket) -> None:
        await market.register_operators()
        await market.owner_market.create_project(make_params())
        await market.certify(Verdict())

    async def fetch_credit(market: TestMarket) -> int:
        return await market.reader.fetch_credit(operator, ZERO_ADDRESS)

    shell.on_chain(settle)
    status = shell.run("status", name)
    assert (status["unclaimed"], int(status["sealed_stake"])) == (1, STAKE)
    before = shell.on_chain(fetch_credit)
    assert shell.run("claim", name)["credited"].endswith(" ETH")
    assert shell.on_chain(fetch_credit) > before
    assert shell.run("status", name)["unclaimed"] == 0

    shell.run("deregister", name)
    assert shell.run("seal") == {"set_version": 2}
    assert shell.run("withdraw-stake", name, status=FAILED)["error"]["details"]["error"] == "StillUnbonding"


def test_anyone_can_release_a_departed_operators_slot_and_its_owner_is_paid(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    operator = shell.run("keygen", "keys")["signing"]
    shell.run("register", "keys", "--stake", "2 ETH")
    stays = shell.run("release-slot", "keys", status=FAILED)
    assert stays["error"]["details"]["error"] == "OperatorNotLeaving"
    shell.run("deregister", "keys")

    stranger = ACCOUNTS[CONTRIBUTOR]
    save_ecdsa_keystore(Path("stranger.json"), stranger, "correct horse", cost=KeystoreCost.DEVELOPMENT)
    with monkeypatch.context() as elsewhere:
        elsewhere.setenv("ZARATHUSTRA_KEY_FILE", "stranger.json")
        assert shell.run("release-slot", operator)["freed the slot of"] == operator
    assert shell.run("status", "keys")["record"]["status"] == "EXITED"
    assert int(shell.run("withdraw", group="account")["withdrawn"]) == 2 * ETHER


def test_external_stake_counts_as_voting_weight_after_two_readings(shell: Shell) -> None:
    name = format_address(Address(OPERATOR_KEYS[0].operator_id))

    async def open_source(market: TestMarket) -> None:
        await market.register_operators()
        await market.rpc.call("anvil_setCode", format_address(SOURCE), HOLDS_FIVE)

    shell.on_chain(open_source)
    shell.run("set-stake-source", format_address(SOURCE), group="admin")
    shell.run("back", name)
    assert [shell.run("read-backing", name)["votes of this stake"] for _ in range(2)] == ["0", "5"]
    shell.run("seal")
    assert int(shell.run("status", name)["sealed_stake"]) == STAKE + 5
    wrong = shell.run("slash-backing", name, "0x" + "11" * 32, status=FAILED)
    assert wrong["error"]["details"]["error"] == "NothingToCollect"


def test_doctor_reports_only_the_missing_services_of_a_sealed_operator(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    shell.on_chain(TestMarket.register_operators)
    keys = KeyFolder(Path("keys"))
    keys.path.mkdir()
    write_private(keys.password_file, "correct horse")
    save_ecdsa_keystore(keys.signing_file, OPERATOR_KEYS[0].ecdsa, "correct horse", cost=KeystoreCost.DEVELOPMENT)
    save_bls_keystore(keys.voting_file, OPERATOR_KEYS[0].bls, "correct horse", cost=KeystoreCost.DEVELOPMENT)

    save_network(
        replace(shell.network, formats=("evaluator/2", "evaluator/99")), Path(os.environ["ZARATHUSTRA_NETWORK"])
    )
    skipped = [word for name in ("kafka", "topics", "store", "evaluator") for word in ("--skip", name)]
    (finding,) = (one for one in shell.run("doctor", "keys", *skipped, status=FAILED) if not one["ok"])
    assert "add evaluator/99 to FORMATS" in finding["message"]

    monkeypatch.setenv("FORMATS", "evaluator/99, float32")
    findings = {one["check"]: one for one in shell.run("doctor", "keys", status=TRY_LATER)}
    wrong = {name: one["reason"] for name, one in findings.items() if not one["ok"]}
    assert wrong == {
        "kafka": "bus_unreachable",
        "topics": "bus_unreachable",
        "store": "unavailable",
        "evaluator": "evaluator_unreachable",
    }
    assert findings["sealed set"]["message"] == "version 1, slot 0"
    assert all(f"brokers={NOWHERE}" in findings[name]["message"] for name in ("kafka", "topics"))
    assert [name for name, one in findings.items() if one.get("skipped")] == ["services"]

    monkeypatch.delenv("ZARATHUSTRA_NETWORK")
    Path("deployment.json").write_text(dump_record(shell.network.record))
    settings = {"ETH_RPC_URLS": shell.url, "DEPLOYMENT_FILE": "deployment.json", "IPFS_API_URL": f"http://{NOWHERE}"}
    for name, value in settings.items():
        monkeypatch.setenv(name, value)
    assert {one["check"] for one in shell.run("doctor", "keys", *skipped)} == findings.keys() - set(skipped)
    for text, engines in (("", ()), ("float32, cpu", ("float32", "cpu"))):  # torch is never assumed
        monkeypatch.setenv("NETWORK_ENGINES", text)
        assert load_services_network() == replace(shell.network, engines=engines)

    keys.voting_file.unlink()
    save_bls_keystore(keys.voting_file, OPERATOR_KEYS[1].bls, "correct horse", cost=KeystoreCost.DEVELOPMENT)
    shell.on_chain(lambda market: market.rpc.call("anvil_setBalance", f"0x{keys.operator_id.hex()}", hex(10**9)))
    monkeypatch.setenv("SERVICE_URLS", f"http://{NOWHERE}")
    findings = {one["check"]: one for one in shell.run("doctor", "keys", status=FAILED)}
    assert "the signing account can pay for 0 of" in findings["gas"]["message"]
    assert "does not respond" in findings["services"]["message"]
    assert findings["sealed set"]["reason"] == "bad_key"


def test_doctor_notices_a_missing_key_of_the_operator_and_of_a_winner(shell: Shell) -> None:
    def diagnose(status: int) -> list[str]:
        skipped = [f"--skip={one.name}" for one in CHECKS if one.name not in {"operator key", "winners"}]
        return [one.get("reason", one["message"]) for one in shell.run("doctor", "keys", *skipped, status=status)]

    async def win_long_ago(market: TestMarket) -> None:
        await market.publish_operator_keys()
        project_id = await market.owner_market.create_project(make_params())
        await market.certify(Verdict())
        winner = await market.win_sealed(project_id, b"weights", publishes_key=False)
        await market.shorten_key_wait(project_id, winner.index, blocks_left=1_000)

    shell.on_chain(lambda market: market.register_operators(publishes_keys=False))
    keys = KeyFolder(Path("keys"))
    keys.path.mkdir()
    write_private(keys.password_file, "correct horse")
    save_ecdsa_keystore(keys.signing_file, OPERATOR_KEYS[0].ecdsa, "correct horse", cost=KeystoreCost.DEVELOPMENT)
    assert diagnose(FAILED) == ["not_recipient", "none is overdue"]
    assert shell.run("publish-key", "keys")["is_new"] is True
    assert "1 of 4 operators have one, which is too little stake" in diagnose(0)[0]
    shell.on_chain(win_long_ago)
    assert diagnose(TRY_LATER) == ["published; 4 of 4 operators have one", "no_key"]


@contextmanager
def serve_handshake(handshake: Handshake) -> Iterator[str]:
    """Answer every request with a handshake, from a thread, because commands run their own event loop."""

    def respond(_request: object, start: Any) -> list[bytes]:
        start("200 OK", [])
        return [json.dumps(handshake.to_json()).encode()]

    with make_server("127.0.0.1", 0, respond) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_gateway_is_published_only_if_it_names_the_operator_and_doctor_keeps_checking_it(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    def diagnose(status: int) -> dict[str, str]:
        skipped = [word for one in CHECKS if one.name not in {"gateway", "peers"} for word in ("--skip", one.name)]
        findings = shell.run("doctor", "keys", *skipped, status=status)
        return {one["check"]: one.get("reason", one["message"]) for one in findings}

    shell.on_chain(TestMarket.register_operators)
    keys, deployment = KeyFolder(Path("keys")), shell.network.record.deployment
    keys.path.mkdir()
    write_private(keys.password_file, "correct horse")
    save_ecdsa_keystore(keys.signing_file, OPERATOR_KEYS[0].ecdsa, "correct horse", cost=KeystoreCost.DEVELOPMENT)
    second, third = (f"0x{one.operator_id.hex()}" for one in OPERATOR_KEYS[1:3])
    assert diagnose(0) == {"gateway": "not used", "peers": "not used"}

    domain = Domain(deployment.chain_id, deployment.attestation_center)
    with serve_handshake(Handshake(domain, frozenset({keys.operator_id}))) as url:
        assert shell.run("set-gateway", second, url, status=TRY_LATER)["error"]["reason"] == "wrong_gateway"
        assert shell.run("set-gateway", "keys", "gateway.example", status=FAILED)["error"]["reason"] == "bad_argument"
        assert shell.run("set-gateway", "keys", f"{url}/")["gateway"] == url
        assert shell.run("set-gateway", "keys", url)["transaction"] is None
        assert diagnose(0) == {"gateway": url, "peers": "0 of 0 other gateways answer"}

    for operator in (second, third):
        shell.run("set-gateway", operator, f"{url}/other", "--no-check")
    assert diagnose(TRY_LATER) == {"gateway": "gateway_failed", "peers": "gateway_failed"}
    monkeypatch.setenv("PEER_NETWORKS", "10.0.0.0/8")
    assert all("not checked" in text for text in diagnose(0).values())
    shell.run("set-gateway", "keys", "--remove")
    assert diagnose(0)["gateway"] == "not used"  # as on a shared cluster
    monkeypatch.setenv("GATEWAY_URL", "http://gateway:9100")
    assert diagnose(FAILED)["gateway"] == "bad_setting"
    save_network(replace(shell.network, record=replace(shell.network.record, gateways=None)), Path("network.json"))
    assert "no Gateways contract" in diagnose(0)["gateway"]  # as in a deployment from before 0.4.0


def test_gateways_are_added_once_to_a_deployment_that_lacks_them(shell: Shell) -> None:
    refused = shell.run("deploy-gateways", "--out", "new.json", group="admin", status=FAILED)
    assert "already has" in refused["error"]["message"]
    save_network(replace(shell.network, record=replace(shell.network.record, gateways=None)), Path("network.json"))
    address = shell.run("deploy-gateways", "--out", "new.json", group="admin")["contracts"]["Gateways"]["address"]
    assert shell.run("check", "--network", "new.json", group="admin")["contracts"]["Gateways"] == address
