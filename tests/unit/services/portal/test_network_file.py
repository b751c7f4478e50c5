"""Tests of the network file that the portal publishes."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from services.portal.network_file import apply_network_file, build_network_file
from services.portal.settings import Settings
from tests.kit.chain.deployment import build_record
from zarathustra.chain import abi
from zarathustra.chain.deployments.deployment import to_document
from zarathustra.core.errors import Invalid
from zarathustra.formats.versions import STANDARD_FORMATS
from zarathustra.sdk.network.config import parse_network_file

RECORD = build_record()
SETTINGS = Settings(kafka_bootstrap_servers="broker:9092", deployment_file=Path(), ipfs_api_url="http://store")
DOCUMENT = {
    "rpc_urls": ["https://rpc.example"],
    "ipfs_gateway_urls": ["https://ipfs.example"],
    "relayers": ["https://ml.example/relayer", "https://second.example"],
    "tokens": {"USDC": "0x" + "11" * 20},
    "deployment": to_document(RECORD),
}


def apply(folder: Path, document: object) -> tuple[Settings, bytes | None]:
    (file := folder / "network.json").write_text(json.dumps(document))
    return apply_network_file(replace(SETTINGS, network_file=file, relayer_urls=("http://relayer",)), RECORD)


def test_network_file_is_served_unchanged_and_configures_the_pages(tmp_path: Path) -> None:
    settings, content = apply(tmp_path, DOCUMENT)
    assert content == json.dumps(DOCUMENT).encode()
    assert (settings.public_rpc_urls, settings.tokens) == (("https://rpc.example",), {"USDC": b"\x11" * 20})
    assert settings.relayer_urls == ("http://relayer", "https://second.example")


@pytest.mark.parametrize(
    "changes, cause",
    [
        ({"deployment": "deployment.json"}, "must contain"),
        ({"deployment": to_document(replace(RECORD, deployed_at=99))}, "differs"),
        ({"relayers": "https://ml.example"}, "relayers is not a list"),
        ({"tokens": {"USDC": "0x1"}}, "address"),
        ({"rpc_urls": ["https://rpc.example/?key=1"]}, "seems to hold a key"),
        ({"engines": ["flaot32"]}, "float32"),
    ],
)
def test_wrong_network_file_stops_the_portal(tmp_path: Path, changes: dict, cause: str) -> None:
    with pytest.raises(Invalid, match=cause):
        apply(tmp_path, DOCUMENT | changes)


def test_network_with_gateways_needs_no_ipfs_address_in_its_file() -> None:
    settings = replace(SETTINGS, public_rpc_urls=("https://rpc.example",))
    assert build_network_file(settings, RECORD) is None
    record = replace(RECORD, gateways=replace(RECORD.contracts[abi.GOVERNANCE], address=b"\x77" * 20))
    assert parse_network_file(build_network_file(settings, record).decode(), None).record == record


def test_built_file_keeps_cpu_and_the_standard_formats_by_default() -> None:
    settings = replace(SETTINGS, public_rpc_urls=("https://rpc.example",), public_gateway_urls=("https://a.example",))
    document = json.loads(build_network_file(settings, RECORD))
    assert (document["engines"], document["formats"]) == (["float32", "exact", "cpu"], [*STANDARD_FORMATS])

    settings = replace(settings, public_engines=("float32",), public_formats=("evaluator/2", "evaluator/99"))
    document = json.loads(build_network_file(settings, RECORD))
    assert (document["engines"], document["formats"]) == (["float32"], [*STANDARD_FORMATS, "evaluator/99"])
