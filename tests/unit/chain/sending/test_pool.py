"""Tests for parsing a node's responses about sent transactions, which need a block and the right hash."""

from typing import Any

import pytest

from tests.kit.chain.fake_rpc import FakeRpc
from zarathustra.chain.sending.pool import AccountView, parse_hash_of, parse_receipt
from zarathustra.core.errors import Retry
from zarathustra.core.types import Address

HASH, OTHER = b"\x01" * 32, b"\x02" * 32
RECEIPT: dict[str, Any] = {
    "transactionHash": "0x" + HASH.hex(),
    "blockNumber": "0x7",
    "gasUsed": "0x5208",
    "status": "0x1",
    "logs": [],
}


def test_mined_receipt_has_its_block() -> None:
    found = parse_receipt(RECEIPT)
    assert (found.receipt.block_number, found.has_succeeded) == (7, True)


@pytest.mark.parametrize("answer", [None, RECEIPT | {"blockNumber": None}], ids=["none", "still waiting"])
def test_receipt_without_a_block_is_parsed_as_none(answer: object) -> None:
    assert parse_receipt(answer) is None


def test_wrong_transaction_hash_from_the_node_raises_retry() -> None:
    parse = parse_hash_of(HASH)
    assert parse("0x" + HASH.hex()) == HASH
    with pytest.raises(Retry):
        parse("0x" + OTHER.hex())


async def test_is_any_known_is_true_if_one_of_two_transactions_is_known() -> None:
    known = {"0x" + HASH.hex()}
    rpc = FakeRpc({"eth_getTransactionByHash": lambda name: {"hash": name} if name in known else None})
    view = AccountView(rpc, Address(bytes(20)))
    assert await view.is_any_known([OTHER, HASH])
    assert not await view.is_any_known([OTHER])


async def test_is_any_known_raises_retry_on_a_malformed_response() -> None:
    view = AccountView(FakeRpc({"eth_getTransactionByHash": lambda _name: {"hash": "0x"}}), Address(bytes(20)))
    with pytest.raises(Retry):
        await view.is_any_known([HASH])
