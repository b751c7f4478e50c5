"""Tests of a private network's folder, and of its administrator's steps. The rehearsal runs the whole network."""

import re
from dataclasses import replace
from pathlib import Path

import click
import pytest
from yarl import URL

from devnet.parts.anvil import Anvil
from tests.kit.paths import ROOT
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.administrator.address import parse_server_url
from zarathustra.core.errors import Invalid
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.administration.folder_release import RELEASE_0_6, RELEASE_FILE
from zarathustra.sdk.administration.private_chain import (
    admit_account,
    announce_bases,
    announce_large_models,
    bootstrap_network,
)
from zarathustra.sdk.administration.private_network import PrivateFolder
from zarathustra.sdk.administration.upgrade import plan_upgrade
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import dump_network, load_network_file
from zarathustra.sdk.operators.gateway import fetch_gateway_url
from zarathustra.signing.ecdsa import compute_address

SITE, TEMPLATES = "http://lab:8080", ROOT / "deploy" / "compose"


@pytest.mark.parametrize(
    ("text", "url"),
    [("ML.example.org", "https://ml.example.org"), ("http://10.0.0.5:80/", "http://10.0.0.5"), (SITE, SITE)],
)
def test_server_address_is_normalized(text: str, url: str) -> None:
    assert str(parse_server_url(text)) == url


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        *((name, f"pass http://{name}") for name in ("10.0.0.5", "lab", "lab.local", "ml.example.org:8443")),
        ("https://10.0.0.5", "pass http://10.0.0.5"),
        *((name, "containers cannot reach") for name in ("http://localhost", "http://127.0.0.1", "http://portal")),
        *((name, "expected a domain") for name in ("http://lab/ml", "http://lab:70000", "..")),
    ],
)
def test_unusable_server_address_is_refused_with_advice(text: str, advice: str) -> None:
    with pytest.raises(click.BadParameter, match=advice):
        parse_server_url(text)


@pytest.mark.parametrize("overrides", [{"min_operators": 3}, {"claim_time_s": 0}, {"treasury": "0x" + "11" * 20}])
def test_wrong_parameter_leaves_no_folder(overrides: dict, tmp_path: Path) -> None:
    with pytest.raises(Invalid, match=next(iter(overrides))):
        PrivateFolder(tmp_path / "lab").create(URL(SITE), TEMPLATES, overrides, image="image:1")
    assert list(tmp_path.iterdir()) == []


async def test_repeated_steps_keep_the_keys_and_pay_only_once(tmp_path: Path) -> None:
    folder = PrivateFolder(tmp_path / "lab")
    folder.create(URL(SITE), TEMPLATES, {}, image="image:1")
    with pytest.raises(Invalid, match="already exists"):
        folder.create(URL(SITE), TEMPLATES, {}, image="image:1")
    overlay, key = (folder.path / "compose.private.yaml").read_text(), folder.load_administrator_key()
    assert all(f"\n{name}=" in (folder.path / ".env").read_text() for name in re.findall(r"\$\{(\w+)", overlay))
    assert all((folder.path / name).exists() for name in re.findall(r"\./([\w./]+)", overlay))

    async with Anvil(log_file=tmp_path / "anvil.log") as chain, HttpRpc([chain.url]) as rpc:
        await chain.fund(rpc, compute_address(key), 10**24)
        heights = set()
        for _ in range(2):
            folder.network_file.unlink(missing_ok=True)  # as after a kill just before the end
            await bootstrap_network(folder, SITE, rpc_url=chain.url, chain_id=chain.chain_id, on_step=lambda *_: None)
            file = load_network_file(folder.network_file)
            async with open_client(replace(file.network, rpc_urls=(chain.url,)), key) as client:
                await admit_account(client, b"\x42" * 20, 5, as_operator=True)
                assert await client.reader.market.fetch_balance(b"\x42" * 20) == 5
                assert await fetch_gateway_url(client.reader, folder.operator.operator_id) == f"{SITE}/gateway"
            heights.add(await rpc.call("eth_blockNumber"))
    assert len(heights) == 1
    assert file.is_private
    periods = file.record.parameters
    assert min(periods.claim_time_s, periods.turn_time_s, periods.release_time_s) > 3 * 86_400


async def test_move_and_upgrade_change_only_their_own_parts_of_the_network_file(tmp_path: Path) -> None:
    folder, moved, other = PrivateFolder(tmp_path / "lab"), "https://ml.example.test", "http://other/relayer"
    folder.create(URL(SITE), TEMPLATES, {}, image="image:0.6.0.dev0")
    async with Anvil(log_file=tmp_path / "anvil.log") as chain, HttpRpc([chain.url]) as rpc:
        await chain.fund(rpc, compute_address(key := folder.load_administrator_key()), 10**24)
        options = {"rpc_url": chain.url, "chain_id": chain.chain_id, "on_step": lambda *_: None}
        await bootstrap_network(folder, SITE, **options)
        file = load_network_file(folder.network_file)
        file = replace(file, relayers=(*file.relayers, other), formats=RELEASE_0_6.formats)
        folder.network_file.write_text(dump_network(file))
        await bootstrap_network(folder, moved, **options)
        async with open_client(replace(file.network, rpc_urls=(chain.url,)), key) as client:
            assert await fetch_gateway_url(client.reader, folder.operator.operator_id) == f"{moved}/gateway"
            assert await client.reader.market.fetch_latest_set_version() == 1
    file = replace(file, rpc_urls=(f"{moved}/rpc",), relayers=(f"{moved}/relayer", other))
    assert load_network_file(folder.network_file) == file
    (folder.path / RELEASE_FILE).unlink()
    plan_upgrade(folder, TEMPLATES).apply()
    assert load_network_file(folder.network_file) == replace(file, formats=KNOWN_FORMATS)
    for is_enabled, added in [(True, ("float32-large",)), (True, ("float32-large",)), (False, ())]:
        announce_large_models(folder, is_enabled=is_enabled)
        assert load_network_file(folder.network_file) == replace(
            file, formats=KNOWN_FORMATS, engines=file.engines + added
        )
    bases = (f"acme/tiny@{'c' * 40}",)
    announce_bases(folder, bases, 100)
    assert load_network_file(folder.network_file) == replace(file, formats=KNOWN_FORMATS, bases=bases, max_tflop=100)
