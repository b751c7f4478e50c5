"""Tests `network create`, and joining by URL, on a chain with Sepolia's id. The rehearsal also starts the services."""

import json
import os
import re
from dataclasses import replace
from pathlib import Path

from aiohttp import test_utils, web

from devnet.parts.anvil import Anvil
from devnet.token import USDC_CONTRACT, load_token_abi
from services.relayer.settings import Settings
from services.relayer.wiring import fetch_terms
from tests.kit.chain.market import ETHER
from tests.kit.forked_cli import fork_command
from tests.kit.signing.key_folder import PASSWORD, write_key_folder
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.public_chains import SEPOLIA
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.network.config import load_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

KEY = EcdsaSecretKey.generate()
OPERATORS = [f"--operator=0x{address.hex()}" for address in (compute_address(KEY), b"\x22" * 20, b"\x33" * 20)]
RELAYER = Settings(
    **dict.fromkeys(
        ("eth_rpc_urls", "deployment_file", "relayer_key_file", "relayer_key_password", "data_dir", "evaluator_address")
    )
)


async def test_founder_creates_a_network_that_operators_and_users_join_by_url(tmp_path: Path) -> None:
    async def run(user: str, *arguments: str, status: int = 0) -> str:
        process = await fork_command(arguments, tmp_path, {**os.environ, "XDG_CONFIG_HOME": str(tmp_path / user)})
        printed = b"".join(await process.communicate()).decode()
        assert process.returncode == status, printed
        assert "API-KEY" not in printed
        return " ".join(printed.split())

    write_key_folder(tmp_path / "my-operator")
    save_ecdsa_keystore(tmp_path / "key.json", KEY, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    for user in ("founder", "ann"):
        await run(user, "config", "init", "--key-file=key.json", "--password-file=my-operator/password")
    website = tmp_path / "ml.example.org"
    async with Anvil(chain_id=SEPOLIA.chain_id) as anvil, HttpRpc([anvil.url]) as rpc:
        (tmp_path / "rpc-url").write_text(f"{anvil.url}/?API-KEY\n")
        create = ("founder", "network", "create", website.name, *OPERATORS, "--preset=test", "--chain=sepolia")
        create += (f"--public-rpc-url={anvil.url}", "--rpc-url-file=rpc-url")
        assert "560048" in await run(*create, "--chain=hoodi", status=1)
        assert "six decimals" in await run(*create, status=1)
        code = await rpc.call("eth_call", {"data": f"0x{load_token_abi(USDC_CONTRACT).bytecode.hex()}"}, "latest")
        await rpc.call("anvil_setCode", f"0x{SEPOLIA.usdc.hex()}", code)
        assert (await fetch_terms(rpc, RELAYER, SEPOLIA.chain_id)).tokens.keys() == {ZERO_ADDRESS}
        assert "low_balance" in await run(*create, status=1)
        await anvil.fund(rpc, compute_address(KEY), ETHER)
        assert "add --yes" in await run(*create, status=2)
        assert not website.exists()

        assert "send it 0.1 ETH and 5 USDC" in await run(*create, "--yes")
        (website / "public" / "network.json").unlink()  # as if the command had been killed at its very end
        again = await run(*create, "--yes")
        assert "THEIR-DOMAIN --gas '0.01 ETH'" in again
        assert "up to about 0 ETH" in again
        assert not re.search(r"block \d+ \d+ gas", again)
        assert "already has a network" in await run(*create, "--yes", status=1)
        network = load_network(website / "public" / "network.json")
        assert (network.formats, network.engines) == (KNOWN_FORMATS, ("float32", "exact"))
        assert (network.tokens, network.relayers) == ({"USDC": SEPOLIA.usdc}, ("https://ml.example.org/relayer",))
        (written,) = re.findall("MAX_BONDS='(.*)'", (website / "relayer.env").read_text())
        for bonds in (written, "USDC=5"):
            terms = await fetch_terms(rpc, replace(RELAYER, max_bonds=tuple(bonds.split(","))), SEPOLIA.chain_id)
            assert terms.get_max_bonds(SEPOLIA.usdc) == 5 * 10**6
        (secret,) = (file for file in website.rglob("*") if file.is_file() and "API-KEY" in file.read_text())
        assert (secret, secret.stat().st_mode & 0o777) == (website / "private" / "rpc-urls", 0o600)

        portal = web.Application()
        portal.router.add_static("/", website / "public")
        async with test_utils.TestServer(portal) as server:
            url, node = str(server.make_url("/")), "--set=ETH_RPC_URLS=https://node.example/API-KEY"
            await run("user", "network", "add", "main", url)
            joined = await run(
                "ann", "operator", "init", f"--network={url}", "--domain=ann.example.org", node, "--no-check", "--yes"
            )
    assert "registered with 0.01 ETH" in joined
    assert "set-gateway my-operator https://ann.example.org" in joined
    assert "COMPOSE_PROFILES='operator,site,tls'" in (tmp_path / "my-operator" / "compose.env").read_text()
    for user in ("founder", "ann", "user"):
        assert load_network(Path(json.loads(await run(user, "config", "show", "--json"))["network"])) == network
