"""Queries for an account's nonces, pending transactions and receipts, and for current gas fees.

Clients have no standard messages or codes for rejecting a transaction, so we never parse them. Instead we ask whether
the node knows the transaction, and what the account's mined and pending nonces are.

While geth builds its transaction index, it returns an error instead of null for an unknown hash. We treat that as "no
receipt yet", and as no evidence of whether the transaction exists.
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
LEAST_TIP: Final = 10**6  # geth's minimum priority fee; other nodes may suggest 0


class FoundReceipt(NamedTuple):
    """The receipt of a mined transaction, with its status and logs."""

    receipt: Receipt
    has_succeeded: bool
    logs: tuple[Log, ...]


class Progress(NamedTuple):
    """The state of a pending transaction: its receipt if mined, the account's nonce, and the latest block."""

    found: FoundReceipt | None
    mined_count: int  # the account's transaction count, which is the next nonce to be mined
    block: BlockNumber  # the latest block


class AccountView:
    """Reads one account's nonces and transactions. All methods raise Retry if no node responds."""

    def __init__(self, rpc: Rpc, address: Address) -> None:
        self._rpc = rpc
        self._address: Any = address  # web3.py has its own type for the same 20 bytes

    async def is_any_known(self, hashes: Sequence[bytes]) -> bool | None:
        """Return whether the node knows any of these transactions, pending or mined, or None if it cannot tell yet."""
        calls = [Call("eth_getTransactionByHash", (format_data(item),), _parse_is_known) for item in hashes]
        try:
            return any(await self._rpc.call_many(calls))
        except Refused:
            return None

    async def count_mined(self) -> int:
        """Return the account's transaction count at the latest block, which is the next nonce to be mined."""
        return await self._rpc.w3.eth.get_transaction_count(self._address, LATEST)

    async def count_pending(self) -> int:
        """Return the account's transaction count including pending transactions, as far as the node knows them."""
        try:
            return await self._rpc.w3.eth.get_transaction_count(self._address, PENDING)
        except Refused:  # some providers do not support the "pending" tag
            return await self.count_mined()

    async def fetch_balance(self) -> Wei:
        """Return the account's ETH balance at the latest block."""
        return Wei(await self._rpc.w3.eth.get_balance(self._address, LATEST))

    async def fetch_base_fee(self) -> Wei:
        """Return the base fee of the latest block."""
        return Wei(await self._rpc.call("eth_getBlockByNumber", LATEST, False, parse=_parse_base_fee))

    async def fetch_fees(self) -> Fees:
        """Return EIP-1559 fees that should get a transaction mined soon.

        If the node does not support `eth_maxPriorityFeePerGas`, the priority fee is the gas price minus the base fee.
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
        """Look for a receipt of any of these transactions, which share a nonce, and read the account's nonce."""
        receipts = [Call("eth_getTransactionReceipt", (format_data(item),), parse_receipt) for item in hashes]
        account = [
            Call("eth_getTransactionCount", (format_data(self._address), LATEST), parse_quantity),
            Call("eth_blockNumber", (), parse_quantity),
        ]
        try:
            *answers, count, block = await self._rpc.call_many([*receipts, *account])
        except Refused:  # an error for one unknown hash fails the whole batch
            answers = [await self._fetch_receipt_or_none(call) for call in receipts]
            count, block = await self._rpc.call_many(account)
        found = next((receipt for receipt in answers if receipt is not None), None)
        return Progress(found, count, BlockNumber(block))

    async def _fetch_receipt_or_none(self, call: Call) -> FoundReceipt | None:
        try:
            found: FoundReceipt | None = await self._rpc.call(call.method, *call.params, parse=call.parse)
        except Refused:
            return None
        return found


def compute_base_fee(market: Fees) -> Wei:
    """Return the base fee from which `AccountView.fetch_fees` derived these fees."""
    return Wei((market.max_fee - market.priority_fee) // BASE_FEE_HEADROOM)


def is_above_cap(base_fee: Wei, cap: Wei) -> bool:
    """Return whether a transaction that offers `cap` cannot be mined at this base fee."""
    return base_fee + LEAST_TIP > cap


def parse_receipt(answer: Any) -> FoundReceipt | None:
    """Parse a transaction receipt. Return None if the transaction is unknown or pending. Raises Retry(RPC_ERROR)."""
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
    """Build a parser for `eth_sendRawTransaction` that accepts only the expected transaction hash as success."""

    def parse(answer: Any) -> bytes:
        sent = parse_data(answer, length=32)
        return sent if sent == expected else parse_data(None)

    return parse


def _parse_is_known(answer: Any) -> bool:
    return answer is not None and parse_data(parse_field(answer, "hash"), length=32) is not None


def _parse_base_fee(answer: Any) -> int:
    return parse_quantity(parse_field(answer, "baseFeePerGas"))
