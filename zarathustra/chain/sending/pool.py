"""What the nodes know of one account's transactions: the state that decides what to send next.

Clients have no common words or codes for why they refuse a transaction. So nobody reads their words: it is asked
whether they know the transaction, and how far the account's nonces are mined or waiting.

While geth indexes its transactions, it answers an error in place of null for one that it does not find. So a refusal
means "none that I know of yet": no receipt, and nothing about whether the transaction exists.
"""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from zarathustra.chain.calls import LATEST
from zarathustra.chain.events.logs import Log, parse_log
from zarathustra.chain.nodes.answers import Parse, Refused
from zarathustra.chain.nodes.quantities import format_data, parse_data, parse_field, parse_items, parse_quantity
from zarathustra.chain.nodes.rpc import Call, Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.fees import Fees
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Wei

PENDING: Final = "pending"
BASE_FEE_HEADROOM: Final = 2  # the base fee doubles in six full blocks
LEAST_TIP: Final = 10**6  # geth's blocks have no transaction that pays less; other nodes name 0 where many pay none


class FoundReceipt(NamedTuple):
    """The receipt of a transaction that is in a block."""

    receipt: Receipt
    has_succeeded: bool
    logs: tuple[Log, ...]


class Progress(NamedTuple):
    """What became of the transactions of one nonce."""

    found: FoundReceipt | None
    mined_count: int  # of the account's transactions: the next nonce to be mined
    block: BlockNumber  # the head


class AccountView:
    """Reads one account's nonces and transactions. All methods raise Retry when no node answers."""

    def __init__(self, rpc: Rpc, address: Address) -> None:
        self._rpc = rpc
        self._address: Any = address  # web3.py has its own type for the same 20 bytes

    async def is_any_known(self, hashes: Sequence[bytes]) -> bool | None:
        """Return whether a node has one of these transactions, waiting or mined; None if it cannot tell yet."""
        calls = [Call("eth_getTransactionByHash", (format_data(item),), _parse_presence) for item in hashes]
        try:
            return any(await self._rpc.call_many(calls))
        except Refused:
            return None

    async def count_mined(self) -> int:
        """Return the account's next nonce after all its mined transactions."""
        return await self._rpc.w3.eth.get_transaction_count(self._address, LATEST)

    async def count_pending(self) -> int:
        """Return the account's next nonce after those that wait without a gap, as far as the node tells."""
        try:
            return await self._rpc.w3.eth.get_transaction_count(self._address, PENDING)
        except Refused:  # some providers do not have that tag
            return await self.count_mined()

    async def fetch_balance(self) -> Wei:
        """Return the account's balance at the head."""
        return Wei(await self._rpc.w3.eth.get_balance(self._address, LATEST))

    async def fetch_fees(self) -> Fees:
        """Return the fees with which a transaction is mined soon.

        Some clients have no method for the tip, or answer null: what gas costs has the tip in it.
        """
        base = Call("eth_getBlockByNumber", (LATEST, False), _parse_base_fee)
        try:
            base_fee, tip = await self._rpc.call_many([base, Call("eth_maxPriorityFeePerGas", (), parse_quantity)])
        except Retry as error:
            if error.reason is not Reason.RPC_ERROR:
                raise
            base_fee, price = await self._rpc.call_many([base, Call("eth_gasPrice", (), parse_quantity)])
            tip = price - base_fee
        tip = max(tip, LEAST_TIP)
        return Fees(Wei(base_fee * BASE_FEE_HEADROOM + tip), Wei(tip))

    async def fetch_progress(self, hashes: Sequence[bytes]) -> Progress:
        """Return what became of these transactions, all of one nonce."""
        receipts = [Call("eth_getTransactionReceipt", (format_data(item),), parse_receipt) for item in hashes]
        account = [
            Call("eth_getTransactionCount", (format_data(self._address), LATEST), parse_quantity),
            Call("eth_blockNumber", (), parse_quantity),
        ]
        try:
            *answers, count, block = await self._rpc.call_many([*receipts, *account])
        except Refused:  # one that is not found hides the one that is
            answers = [await self._fetch_if_any(call) for call in receipts]
            count, block = await self._rpc.call_many(account)
        found = next((receipt for receipt in answers if receipt is not None), None)
        return Progress(found, count, BlockNumber(block))

    async def _fetch_if_any(self, call: Call) -> FoundReceipt | None:
        try:
            found: FoundReceipt | None = await self._rpc.call(call.method, *call.params, parse=call.parse)
        except Refused:
            return None
        return found


def parse_receipt(answer: Any) -> FoundReceipt | None:
    """Parse a receipt; None when there is none, or when its transaction still waits. Raises Retry(RPC_ERROR)."""
    if answer is None or parse_field(answer, "blockNumber") is None:
        return None
    receipt = Receipt(
        transaction_hash=parse_data(parse_field(answer, "transactionHash"), length=32),
        block_number=BlockNumber(parse_quantity(parse_field(answer, "blockNumber"), bits=64)),
        gas_used=parse_quantity(parse_field(answer, "gasUsed"), bits=64),
    )
    has_succeeded = parse_quantity(parse_field(answer, "status")) == 1
    return FoundReceipt(receipt, has_succeeded, tuple(parse_log(log) for log in parse_items(answer, "logs")))


def parse_hash_of(expected: bytes) -> Parse:
    """Parse the answer to a broadcast: nothing but the transaction's own hash says that it was taken."""

    def parse(answer: Any) -> bytes:
        sent = parse_data(answer, length=32)
        return sent if sent == expected else parse_data(None)

    return parse


def _parse_presence(answer: Any) -> bool:
    return answer is not None and parse_data(parse_field(answer, "hash"), length=32) is not None


def _parse_base_fee(answer: Any) -> int:
    return parse_quantity(parse_field(answer, "baseFeePerGas"))
