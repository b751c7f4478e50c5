"""A fake transaction pool that rejects transactions with the error messages of various Ethereum clients.

It follows the rules that all clients share. Each nonce holds one transaction, a replacement must raise both fees by
10%, and transactions that cover the base fee are mined in nonce order.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from eth_account.typed_transactions import TypedTransaction
from eth_hash.auto import keccak
from hexbytes import HexBytes

from tests.kit.chain.gas import OSAKA, encode_probe_result
from zarathustra.chain.abi import encode_probe
from zarathustra.chain.nodes.answers import Call, build_error
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

GWEI: Final = 10**9


class Dialect(NamedTuple):
    """The error code and messages with which an Ethereum client rejects transactions."""

    code: int
    underpriced: str
    known: str
    old_nonce: str


DIALECTS: Final = {
    "geth": Dialect(-32000, "replacement transaction underpriced", "already known", "nonce too low"),
    "nethermind": Dialect(-32010, "ReplacementNotAllowed", "AlreadyKnown", "OldNonce"),
    "besu": Dialect(-32000, "Replacement transaction underpriced", "Known transaction", "Nonce too low"),
    "erigon": Dialect(-32000, "UNDERPRICED: transaction underpriced", "existing tx with same hash", "nonce too low"),
    "parity": Dialect(
        -32010,
        "There is another transaction with same nonce in the queue.",
        "Transaction with the same hash was already imported.",
        "Transaction nonce is too low. Try incrementing the nonce.",
    ),
    "provider without words": Dialect(-32603, "Internal error", "Internal error", "Internal error"),
}


FIXED: Final[dict[str, str | None]] = {
    "eth_call": "0x",
    "eth_estimateGas": hex(21_000),
    "eth_gasPrice": hex(31 * GWEI),
    "eth_getBalance": hex(10**20),
    "eth_maxPriorityFeePerGas": hex(GWEI),
}


class Waiting(NamedTuple):
    """A transaction in the pool."""

    transaction_hash: str
    max_fee: int
    priority_fee: int


@dataclass
class FakePool(Rpc):
    """A fake RPC node with the transaction pool of a single account.

    Each `eth_blockNumber` request mines a block, which stays empty if `is_mining` is False. `fixed` holds constant
    responses. `errors` holds the exceptions that the next requests for a method raise.
    """

    dialect: Dialect
    base_fee: int = 30 * GWEI
    is_mining: bool = True
    loses_answers: int = 0  # this many transactions are accepted, but the response is lost
    block: int = 100
    waiting: dict[int, Waiting] = field(default_factory=dict)  # by nonce
    mined: list[str] = field(default_factory=list)  # hashes by nonce
    offered: list[tuple[int, int]] = field(default_factory=list)  # (nonce, max fee) of each broadcast
    contents: list[dict[str, Any]] = field(default_factory=list)  # the decoded fields of each broadcast
    simulated: list[dict[str, str]] = field(default_factory=list)  # requests to eth_call and eth_estimateGas
    takes_any: bool = True  # if False, every transaction is rejected for no visible reason
    status: int = 1  # the status in every receipt
    logs: list[dict[str, Any]] = field(default_factory=list)  # the JSON-RPC logs in every receipt
    fixed: dict[str, str | None] = field(default_factory=lambda: dict(FIXED))
    errors: dict[str, list[Exception]] = field(default_factory=dict)

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        return [call.parse(self._answer_probe(call) or self._answer(call.method, call.params)) for call in calls]

    def _answer_probe(self, call: Call) -> str | None:
        is_probe = call.method == "eth_call" and call.params[0]["data"] == "0x" + encode_probe("GasProbe").hex()
        return encode_probe_result(OSAKA) if is_probe else None

    def _answer(self, method: str, params: tuple[Any, ...]) -> Any:
        if method in ("eth_call", "eth_estimateGas"):
            self.simulated.append(params[0])
        if self.errors.get(method):
            raise self.errors[method].pop(0)
        if method in self.fixed:
            return self.fixed[method]
        match method:
            case "eth_getBlockByNumber" if not params[1]:  # full blocks would be needlessly large
                return {"number": hex(self.block), "baseFeePerGas": hex(self.base_fee)}
            case "eth_blockNumber":
                return hex(self.mine())
            case "eth_getTransactionCount":
                return hex(self._count(params[1]))
            case "eth_getTransactionByHash":
                return {"hash": params[0]} if self._is_known(params[0]) else None
            case "eth_getTransactionReceipt":
                return self._find_receipt(params[0])
            case "eth_sendRawTransaction":
                return self._take(HexBytes(params[0]))
        raise KeyError(method)

    def _take(self, raw: bytes) -> str:
        """Add a transaction to the pool. Raises the error for a rejection, or Retry if the response is lost."""
        name = "0x" + keccak(raw).hex()
        fields = TypedTransaction.from_bytes(HexBytes(raw)).as_dict()
        offer = Waiting(name, fields["maxFeePerGas"], fields["maxPriorityFeePerGas"])
        self.offered.append((fields["nonce"], offer.max_fee))
        self.contents.append(fields)
        self._check(fields["nonce"], offer)
        self.waiting[fields["nonce"]] = offer
        if self.loses_answers > 0:
            self.loses_answers -= 1
            raise Retry(Reason.RPC_TIMEOUT, "ask node")
        return name

    def _check(self, nonce: int, offer: Waiting) -> None:
        old = self.waiting.get(nonce)
        if not self.takes_any:
            raise self._refuse("Internal error")
        if self._is_known(offer.transaction_hash):
            raise self._refuse(self.dialect.known)
        if nonce < len(self.mined):
            raise self._refuse(self.dialect.old_nonce)
        if old and not (_is_outbid(old.max_fee, offer.max_fee) and _is_outbid(old.priority_fee, offer.priority_fee)):
            raise self._refuse(self.dialect.underpriced)

    def _refuse(self, words: str) -> Exception:
        return build_error({"code": self.dialect.code, "message": words})

    def _is_known(self, name: str) -> bool:
        return name in self.mined or any(item.transaction_hash == name for item in self.waiting.values())

    def _count(self, tag: str) -> int:
        count = len(self.mined)
        while tag == "pending" and count in self.waiting:
            count += 1
        return count

    def mine(self) -> int:
        """Mine a block with the transactions that cover the base fee, and return its number."""
        self.block += 1
        while self.is_mining and (offer := self.waiting.get(len(self.mined))) and offer.max_fee >= self.base_fee:
            del self.waiting[len(self.mined)]
            self.mined.append(offer.transaction_hash)
        return self.block

    def _find_receipt(self, name: str) -> dict[str, Any] | None:
        if name not in self.mined:
            return None
        return {
            "transactionHash": name,
            "blockNumber": hex(self.block),
            "gasUsed": hex(21_000),
            "status": hex(self.status),
            "logs": self.logs,
        }


def _is_outbid(old: int, new: int) -> bool:
    """Return whether the new fee is at least 10% higher. It must also be strictly higher if the old fee is zero."""
    return new > old and 10 * new >= 11 * old
