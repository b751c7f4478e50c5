"""Tests of `zarathustra operator init` on a real chain and Kafka."""

import asyncio
import json
import re
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.market import ACCOUNTS, DEV_KEYS, ETHER, OWNER, build_parameters, make_sender
from tests.kit.signing.key_folder import PASSWORD, write_key_folder
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.topics import Profile
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.main import main
from zarathustra.core.types import Wei
from zarathustra.formats.versions import STANDARD_FORMATS
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.operators import service_settings
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.bus.kafka_fixture", "tests.kit.chain.anvil_fixture"]

ACCOUNT = EcdsaSecretKey.generate()


async def reject_key(_request: web.BaseRequest) -> web.Response:
    return web.Response(status=401, text="invalid project id")


async def test_repeated_init_lists_missing_steps_then_prompts_and_pays_once(
    anvil: Anvil,
    rpc: HttpRpc,
    kafka_bootstrap: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    admin = make_sender(rpc, DEV_KEYS[OWNER])
    record = await deploy(
        admin, rpc, build_parameters(admin.address, is_registration_open=False), chain_id=anvil.chain_id
    )
    await create_topics(BusAccess(kafka_bootstrap), profile=Profile.TEST)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    save_network(NetworkFile((anvil.url,), "http://ipfs:5001", record, engines=("float32",)), tmp_path / "network.json")
    write_key_folder(tmp_path / "keys")
    for name, secret in {"admin.json": ACCOUNTS[OWNER], "owner.json": ACCOUNT}.items():
        save_ecdsa_keystore(tmp_path / name, secret, PASSWORD, cost=KeystoreCost.DEVELOPMENT)

    def run(*arguments: str, key: str = "owner.json", status: int = 0) -> Any:
        capsys.readouterr()
        with pytest.raises(SystemExit) as ended:
            main((*arguments, "--network=network.json", f"--key-file={key}", "--password-file=keys/password", "--json"))
        out, err = capsys.readouterr()
        assert (ended.value.code or 0) == status, err
        assert "API-KEY" not in out + err
        return json.loads(out or "null")

    async def fetch_balance(address: str) -> int:
        return int(await rpc.call("eth_getBalance", address, "latest"), 16)

    init = ["operator", "init", "keys", "--for=compose", "--stake=2 ETH"]
    missing = (await asyncio.to_thread(run, *init, "--yes", status=1))["error"]["details"]
    assert missing.keys() == {"ETH_RPC_URLS", "admission", "funds"}  # an operator needs no Kafka login
    owner = format_address(compute_address(ACCOUNT))
    assert missing["funds"].startswith(f"send 2.11 ETH to {owner}")

    await anvil.fund(rpc, compute_address(ACCOUNT), Wei(211 * 10**16))
    await asyncio.to_thread(run, "admin", "admit", owner, key="admin.json")
    init += (f"--kafka={kafka_bootstrap}", "--set=KAFKA_BOOTSTRAP_SERVERS=kafka:9092")
    monkeypatch.setattr(service_settings, "is_loopback", lambda _host: False)
    node = f"--set=ETH_RPC_URLS={anvil.url}/?API-KEY"
    async with RawTestServer(reject_key) as provider, Anvil(chain_id=5) as other, Anvil() as empty:
        wrong = [provider.make_url("/API-KEY"), other.url, empty.url, f"http://127.0.0.1:{find_free_port()}", "API-KEY"]
        failed = await asyncio.to_thread(run, *init, ",".join(map(str, [node, *wrong])), "--yes", status=1)
    causes = "RPC URL 2.*rejects the API key.*URL 3.*another chain.*URL 4.*URL 5.*cannot reach.*URL 6"
    assert re.match(causes, failed["error"]["details"]["ETH_RPC_URLS"])
    wrong_settings = ("--set=WORKERS=two", "--set=SSL_CERT_FILE=network.json")
    failed = await asyncio.to_thread(run, *init, node, *wrong_settings, "--yes", status=1)
    assert failed["error"]["details"].keys() == {"settings", "SSL_CERT_FILE"}
    assert "WORKERS cannot be read" in failed["error"]["details"]["settings"]
    await asyncio.to_thread(run, *init, node, status=2)  # there is no terminal to confirm in
    with monkeypatch.context() as kernel:
        kernel.setattr("zarathustra.sandbox.support.has_landlock", lambda: False)
        assert "no Landlock" in (await asyncio.to_thread(run, *init, node, "--yes", status=1))["error"]["message"]
    assert await fetch_balance(owner) == 211 * 10**16

    done = await asyncio.to_thread(run, *init, node, "--yes")
    assert (int(done["stake"]), len(done["topics"])) == (2 * ETHER, 12)
    assert await fetch_balance(done["operator"]) == ETHER // 10
    files = {path.name: path.read_text() for path in (tmp_path / "keys").iterdir()}
    assert [name for name, text in files.items() if "API-KEY" in text] == ["eth-rpc-urls"]
    assert (tmp_path / "keys" / "eth-rpc-urls").stat().st_mode & 0o777 == 0o600
    formats = f"FORMATS='{','.join(STANDARD_FORMATS)}'"
    assert {formats, "ETH_RPC_URLS_FILE='/run/zarathustra/eth-rpc-urls'"} <= {*files["compose.env"].split()}

    left = await fetch_balance(owner)
    with monkeypatch.context() as kernel:  # a run that stakes nothing only warns
        kernel.setattr("zarathustra.sandbox.support.has_landlock", lambda: False)
        again = await asyncio.to_thread(run, *init)
    assert ("stake" in again, again["topics"], await fetch_balance(owner)) == (False, [], left)
    assert {path.name: path.read_text() for path in (tmp_path / "keys").iterdir()} == files

    (tmp_path / "keys" / "compose.env").rename(tmp_path / "keys" / "values.yaml")
    assert (await asyncio.to_thread(run, *init, node, status=1))["error"]["details"].keys() == {"move"}

    (tmp_path / "keys" / "values.yaml").unlink()
    own = await asyncio.to_thread(run, *init[:5], node)
    lines = {*(tmp_path / "keys" / "compose.env").read_text().split()}
    assert {"COMPOSE_PROFILES='operator,site'", "KAFKA_BOOTSTRAP_SERVERS='broker:9092'"} <= lines
    assert f"OPERATORS='{own['operator']}'" in lines
    assert {path.name for path in (tmp_path / "keys" / "gateway").glob("*")} == {
        "deployment.json",
        "denylist.txt",
        "eth-rpc-urls",
    }

    internal = f"http://localhost:{find_free_port()}"  # like a container's name, it has no dot and does not respond
    assert "unchecked" in await asyncio.to_thread(run, *init[:5], f"--set=ETH_RPC_URLS={internal}")
    assert [file.read_text() for file in (tmp_path / "keys").rglob("eth-rpc-urls")] == [internal, internal]
