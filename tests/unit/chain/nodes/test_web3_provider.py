"""Tests for the web3.py client on top of `Rpc`: the requests that it sends and the results that it rejects."""

import subprocess
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.paths import ROOT
from tests.kit.signing.values import KEYS
from zarathustra.chain import abi
from zarathustra.chain.calls import ViewCall, fetch_view, fetch_views
from zarathustra.chain.codec import encode
from zarathustra.chain.nodes.answers import CallReverted
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.types import Address, BlockHash
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

ADDRESS, BLOCK = Address(b"\x11" * 20), BlockHash(b"\x22" * 32)
VIEW = ViewCall(abi.Contract(abi.load_abi(abi.GOVERNANCE), ADDRESS), "latestVersion")
LOOKUP_TYPES = ["address", "string[]", "bytes", "bytes4", "bytes"]
LOOKUP = keccak(f"OffchainLookup({','.join(LOOKUP_TYPES)})".encode())[:4]


async def test_two_views_are_read_in_a_single_batch_at_the_block_hash() -> None:
    rpc = FakeRpc({"eth_call": lambda _request, _block: "0x" + (7).to_bytes(32).hex()})
    results = await fetch_views(rpc, BLOCK, [VIEW, VIEW])
    assert [VIEW.parse(result) for result in results] == [(7,), (7,)]
    assert rpc.batches == [2]
    assert [call.params[1] for call in rpc.calls] == [{"blockHash": "0x" + BLOCK.hex()}] * 2


@pytest.mark.parametrize(
    "fields, block, sent",
    [
        ({"value": 16}, "latest", ({"value": "0x10"}, "latest")),
        ({"value": 17}, 255, ({"value": "0x11"}, "0xff")),
        ({"accessList": []}, "latest", ({"accessList": []}, "latest")),
    ],
)
async def test_call_is_formatted_the_same_with_and_without_the_cache(
    fields: Any, block: Any, sent: tuple[object, str]
) -> None:
    rpc = FakeRpc({"eth_call": lambda _request, _block: "0x"})
    for _ in range(2):
        await rpc.w3.eth.call(fields, block)
    assert [call.params for call in rpc.calls] == [sent, sent]


@pytest.mark.parametrize(
    "method, result, read",
    [
        ("eth_call", "0x", lambda rpc: fetch_view(rpc, VIEW)),
        ("eth_call", "0x", lambda rpc: fetch_views(rpc, BLOCK, [VIEW])),
        ("eth_call", "0x1", lambda rpc: rpc.w3.eth.call(VIEW.to_transaction())),
        ("eth_getBalance", "12", lambda rpc: rpc.w3.eth.get_balance(ADDRESS)),
        ("eth_getTransactionCount", None, lambda rpc: rpc.w3.eth.get_transaction_count(ADDRESS)),
    ],
)
async def test_malformed_result_is_rejected_while_failover_is_still_possible(
    method: str, result: object, read: Callable[[FakeRpc], Awaitable[Any]]
) -> None:
    with pytest.raises(Retry, match=r"^rpc_error"):
        await read(FakeRpc({method: lambda *_: result}))


@pytest.mark.parametrize(
    "data", [LOOKUP + encode(LOOKUP_TYPES, [ADDRESS, [], b"", bytes(4), b""]), LOOKUP, bytes.fromhex("4e487b71ff")]
)
async def test_offchain_lookup_or_malformed_error_is_an_ordinary_revert(data: bytes) -> None:
    def revert(*_params: object) -> None:
        raise CallReverted("execution reverted", data)

    with pytest.raises(Invalid, match=r"^reverted"):
        await fetch_view(FakeRpc({"eth_call": revert}), VIEW)


@pytest.mark.parametrize(
    "load",
    [
        "import zarathustra.chain.nodes.web3_provider",
        "from zarathustra.chain.sending.transactions import Sender; Sender(None, b'1' * 32, chain_id=1, on_intent=id)",
        "from zarathustra.signing.keystore import load_ecdsa_keystore as load; load(path, 'secret')",
    ],
)
def test_importing_py_ecc_dependents_keeps_the_recursion_limit(load: str, tmp_path: Path) -> None:
    """Importing py_ecc raises the recursion limit so far that deeply nested JSON would crash the interpreter."""
    path = tmp_path / "key.json"
    save_ecdsa_keystore(path, KEYS.ecdsa, "secret", cost=KeystoreCost.DEVELOPMENT)
    program = f"import pathlib, sys; path = pathlib.Path(sys.argv[1]); {load}; sys.exit(sys.getrecursionlimit() > 1000)"
    assert subprocess.run([sys.executable, "-c", program, path], check=False, cwd=ROOT).returncode == 0  # noqa: S603
