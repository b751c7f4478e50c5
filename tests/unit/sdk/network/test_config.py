"""Tests for the network file, with and without the user's own IPFS node, and for detecting local networks."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DEPLOYMENT, build_record
from zarathustra.core.errors import Invalid
from zarathustra.sdk.network.config import Network, NetworkFile, dump_network, load_network_file, save_network


@pytest.mark.parametrize(("own", "gateways"), [("http://a", ()), ("", ("http://a", "http://b")), ("http://a", ("b",))])
def test_network_file_round_trips_with_any_ipfs_nodes(tmp_path: Path, own: str, gateways: tuple[str, ...]) -> None:
    file = NetworkFile(("http://node",), own, build_record(), gateways)
    save_network(file, tmp_path / "network.json")
    assert load_network_file(tmp_path / "network.json") == file


def test_network_file_without_an_ipfs_node_is_rejected(tmp_path: Path) -> None:
    save_network(NetworkFile(("http://node",), "", build_record()), tmp_path / "network.json")
    with pytest.raises(Invalid, match="lacks ipfs_api_url or ipfs_gateway_urls"):
        load_network_file(tmp_path / "network.json")


def test_network_file_engines_default_to_cpu(tmp_path: Path) -> None:
    path = tmp_path / "network.json"
    save_network(NetworkFile(("http://node",), "http://a", build_record(), engines=("cpu", "cuda")), path)
    assert load_network_file(path).network.engines == ("cpu", "cuda")
    document = json.loads(path.read_text())
    del document["engines"]
    path.write_text(json.dumps(document))
    assert load_network_file(path).network.engines == ("cpu",)
    for wrong, message in (([], "is not a list of names"), ("cpu", "is not a list"), (["Exact"], "write 'exact'")):
        path.write_text(json.dumps(document | {"engines": wrong}))
        with pytest.raises(Invalid, match=f"engines .*{message}"):
            load_network_file(path)


def test_bases_and_their_budget_are_optional(tmp_path: Path) -> None:
    path, file = tmp_path / "network.json", NetworkFile(("http://node",), "http://a", build_record())
    document, name = json.loads(dump_network(file)), f"acme/tiny@{'c' * 40}"
    assert not {"bases", "max_tflop"} & document.keys()
    save_network(replace(file, bases=(name,), max_tflop=500), path)
    network = load_network_file(path).network
    assert (network.bases, network.max_work) == ((name,), 500 * 10**12)
    for key, wrong in (("bases", ["acme/tiny"]), ("bases", name), ("max_tflop", 0), ("max_tflop", "48")):
        path.write_text(json.dumps(document | {key: wrong}))
        with pytest.raises(Invalid, match=f"{key} is not a"):
            load_network_file(path)


def test_formats_and_upload_url_are_optional(tmp_path: Path) -> None:
    path, file = tmp_path / "network.json", NetworkFile(("http://node",), "http://a", build_record())
    assert not {"formats", "upload_url"} & json.loads(dump_network(file)).keys()
    save_network(replace(file, formats=("evaluator/2",), upload_url="https://upload"), path)
    network = load_network_file(path).network
    assert (network.formats, network.upload_url) == (("evaluator/2",), "https://upload")
    path.write_text(json.dumps(json.loads(path.read_text()) | {"formats": "evaluator/2"}))
    with pytest.raises(Invalid, match="formats is not a list"):
        load_network_file(path)


def test_tokens_are_optional_and_unambiguous(tmp_path: Path) -> None:
    path, file = tmp_path / "network.json", NetworkFile(("http://node",), "http://a", build_record())
    document, address = json.loads(dump_network(file)), "0x" + "70" * 20
    assert "tokens" not in document
    path.write_text(json.dumps(document | {"tokens": {"USDC": address}}))
    save_network(load_network_file(path), path)
    assert load_network_file(path).network.tokens == {"USDC": b"\x70" * 20}
    for wrong in (["USDC"], {"ETH": address}, {"USDC": address, "DAI": address}, {"DAI": "0x" + "00" * 20}):
        path.write_text(json.dumps(document | {"tokens": wrong}))
        with pytest.raises(Invalid, match="tokens "):
            load_network_file(path)


def test_network_file_from_a_later_release_round_trips(tmp_path: Path) -> None:
    path = tmp_path / "network.json"
    document = json.loads(
        dump_network(NetworkFile(("http://node",), "http://a", build_record(), engines=("exact", "exact-2")))
    )
    document["deployment"]["contracts"]["Insurance"] = document["mirrors"] = {"address": "0x12"}
    path.write_text(json.dumps(document))
    save_network(load_network_file(path), path)
    assert json.loads(path.read_text()) == document


def test_network_with_one_remote_node_is_not_local() -> None:
    network = Network(("http://127.0.0.1:8545",), "", DEPLOYMENT, ("http://localhost:5001",))
    assert network.is_local
    assert not replace(network, rpc_urls=(*network.rpc_urls, "https://rpc.example.org/key")).is_local
    assert not replace(network, ipfs_gateway_urls=("https://ipfs.example.org",)).is_local


def test_own_nodes_on_a_public_chain_do_not_allow_local_gateways() -> None:
    development = Network(("http://127.0.0.1:8545",), "", DEPLOYMENT)
    public = replace(development, deployment=replace(DEPLOYMENT, chain_id=1))
    assert development.allows_local_gateways
    assert not public.is_local
    assert not replace(public, ipfs_api_url="http://127.0.0.1:5001").allows_local_gateways
