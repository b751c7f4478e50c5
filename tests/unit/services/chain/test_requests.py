"""Tests of the private chain's filter for JSON-RPC requests, and of its genesis."""

import json

import pytest

from services.chain.genesis import build_genesis
from services.chain.requests import MAX_CALLS, UNKNOWN_METHOD, filter_request
from zarathustra.core.errors import Invalid

READ = {"jsonrpc": "2.0", "id": 1, "method": "eth_chainId", "params": []}
FORBIDDEN = "admin_addPeer debug_setHead engine_newPayloadV4 testing_commitBlockV1 eth_sendTransaction eth_subscribe"


@pytest.mark.parametrize(
    "changes",
    [*({"method": name} for name in FORBIDDEN.split()), {"method": "eth_sendRawTransaction", "params": ["0X03f8"]}],
)
def test_forbidden_call_is_replaced_and_its_batch_goes_on(changes: dict) -> None:
    filtered = filter_request(json.dumps([READ, READ | changes]).encode())
    assert [call["method"] for call in filtered] == ["eth_chainId", UNKNOWN_METHOD]


def test_keys_that_only_geth_would_read_are_dropped() -> None:
    assert filter_request(b'{"id": 1, "method": "debug_x", "method": "eth_chainId", "METHOD": "debug_x"}') == READ


@pytest.mark.parametrize(
    "body",
    [
        "",
        "[]",
        "[1]",
        '{"method": "eth_chainId"}',
        json.dumps(READ) * 2,
        json.dumps([READ] * (MAX_CALLS + 1)),
        "[" * 5_000,
    ],
    ids=range(7),
)
def test_malformed_request_is_refused(body: str) -> None:
    with pytest.raises(Invalid):
        filter_request(body.encode())


def test_genesis_drops_the_templates_funded_account() -> None:
    alloc = {"01": {"balance": "0x1"}, "de": {"balance": "0xffff"}}
    genesis = build_genesis({"config": {"blobSchedule": {"prague": {}}}, "alloc": alloc}, chain_id=7, funded=[b"\xaa"])
    assert genesis["alloc"].keys() == {"01", "aa"}
