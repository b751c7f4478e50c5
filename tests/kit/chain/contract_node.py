"""A fake RPC node that serves contract calls and event logs from tables. A test can make it return false data."""

from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any

from eth_abi.abi import encode

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.chain.ledger import build_bloom
from tests.kit.derived import derive_bytes
from zarathustra.chain import abi
from zarathustra.chain.abi import Entry, Parameter, encode_arguments, encode_call, load_abi, to_snake_case
from zarathustra.chain.nodes.answers import build_error
from zarathustra.chain.operator_set import HEADER_LENGTH, SealedSet
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import AdministrationFact, AttestationFact, Fact, GovernanceFact, MarketFact
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion, Wei

ADDRESSES = {
    abi.ADMINISTRATION: DEPLOYMENT.administration,
    abi.GOVERNANCE: DEPLOYMENT.governance,
    abi.ATTESTATION_CENTER: DEPLOYMENT.attestation_center,
    abi.MODEL_SUBMISSION: DEPLOYMENT.model_submission,
}
FACTS = {
    abi.ADMINISTRATION: AdministrationFact,
    abi.GOVERNANCE: GovernanceFact,
    abi.ATTESTATION_CENTER: AttestationFact,
    abi.MODEL_SUBMISSION: MarketFact,
}
BLOCK_S = 12


@dataclass
class ContractNode:
    """A fake RPC node whose `rpc` responds from the `views` and `events` that the test fills in.

    Each event is a pair of a block number and a fact. All events of a block share one transaction, except those whose
    index in `events` is listed in `apart`.
    """

    head: int = 100
    views: dict[tuple[Address, bytes], bytes] = field(default_factory=dict)
    events: list[tuple[int, Fact]] = field(default_factory=list)
    codes: dict[str, bytes] = field(default_factory=dict)  # by address
    apart: set[int] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.rpc = FakeRpc(
            {
                "eth_getBlockByNumber": self._find_block,
                "eth_getBlockByHash": lambda name, is_full: self._find_block(hex(self._number_of(name)), is_full),
                "eth_getBlockReceipts": self._find_receipts,
                "eth_call": lambda request, _block: self._view(request),
                "eth_getCode": lambda address, _block: "0x" + self.codes[address.lower()].hex(),
                "eth_getLogs": self._find_logs,
            }
        )

    def put_view(self, contract: str, function: str, *arguments: object, value: object) -> None:
        """Set the return value of a view function. Pass a Solidity struct as a dataclass."""
        entry = load_abi(contract)
        data = encode_call(entry, function, *arguments)
        self.views[ADDRESSES[contract], data] = encode_arguments(entry.functions[function].outputs, [value])

    def put_operators(self, version: SetVersion, *operators: OperatorId) -> None:
        """Store a sealed operator set. The operators get slots 0, 1, …, a stake of 1 and a placeholder BLS key."""
        pointer, count = Address(derive_bytes(20, "set", version)), len(operators)
        sealed = SealedSet(pointer, BlockNumber(0), count, occupied=(1 << count) - 1, total_stake=Wei(count))
        self.put_view(abi.GOVERNANCE, "sealedSet", version, value=sealed)
        slots = [operator + (1).to_bytes(12) + bytes([1]) * 96 for operator in operators]
        self.codes["0x" + pointer.hex()] = bytes(HEADER_LENGTH) + b"".join(slots)

    def prune_logs(self, before: int) -> None:
        """Answer as `reth --full` does: with the error 4444, but only if a pruned block matches the query."""

        def find_logs(query: dict[str, Any]) -> list[dict[str, Any]]:
            logs = self._find_logs(query)
            if any(int(log["blockNumber"], 16) < before for log in logs):
                raise build_error({"code": 4444, "message": "pruned history unavailable"})
            return logs

        self.rpc.answers["eth_getLogs"] = find_logs

    def count_calls(self, method: str) -> int:
        return sum(call.method == method for call in self.rpc.calls)

    def _find_block(self, name: str, is_full: bool) -> dict[str, str] | None:
        if is_full:
            raise ValueError("with its transactions, a block is far longer, and nobody reads them")
        number = int(name, 16) if name.startswith("0x") else self.head
        if number > self.head:
            return None
        return {
            "number": hex(number),
            "hash": _hash(number),
            "parentHash": _hash(number - 1),
            "timestamp": hex(BLOCK_S * number),
            "logsBloom": f"0x{self._build_bloom(number):0512x}",
        }

    def _build_bloom(self, number: int) -> int:
        logs = self._list_logs(number, number)
        return build_bloom([bytes.fromhex(item[2:]) for log in logs for item in (log["address"], *log["topics"])])

    def _number_of(self, block_hash: str) -> int:
        for number in range(self.head + 1):
            if _hash(number) == block_hash:
                return number
        raise Retry(Reason.RPC_ERROR, "unknown block")

    def _view(self, request: dict[str, str]) -> str:
        to, data = (bytes.fromhex(request[name][2:]) for name in ("to", "data"))
        if (Address(to), data) not in self.views:
            raise Invalid(Reason.REVERTED, "call reverts")  # the contracts revert on unknown ids
        return "0x" + self.views[Address(to), data].hex()

    def _find_logs(self, query: dict[str, Any]) -> list[dict[str, Any]]:
        if "blockHash" in query:
            first = last = self._number_of(query["blockHash"])
        else:
            first, last = (int(query[name], 16) for name in ("fromBlock", "toBlock"))
        return [log for log in self._list_logs(first, last) if _matches(log, query)]

    def _find_receipts(self, block_hash: str) -> list[dict[str, Any]]:
        number = self._number_of(block_hash)
        return [{"blockHash": block_hash, "logs": [log]} for log in self._list_logs(number, number)]

    def _list_logs(self, first: int, last: int) -> list[dict[str, Any]]:
        return [
            build_log(fact, block, place, is_apart=place in self.apart)
            for place, (block, fact) in enumerate(self.events)
            if first <= block <= last
        ]


def _matches(log: dict[str, Any], query: dict[str, Any]) -> bool:
    """Return whether a log matches a filter. As on a real node, omitted topics or addresses match everything."""
    first, *rest = query.get("topics") or [log["topics"][:1]]
    is_named = log["topics"][0] in first and all(
        wanted in (None, found) for wanted, found in zip_longest(rest, log["topics"][1:])
    )
    return is_named and log["address"] in query.get("address", [log["address"]])


def build_log(fact: Fact, block: int = 1, place: int = 0, *, is_apart: bool = False) -> dict[str, Any]:
    """Encode a fact as a JSON-RPC log. With `is_apart`, the log gets its own transaction."""
    contract = next(name for name, union in FACTS.items() if isinstance(fact, union))
    entry = load_abi(contract).get_event(type(fact).__name__)
    plain = [parameter for parameter in entry.inputs if not parameter.is_indexed]
    return {
        "address": "0x" + ADDRESSES[contract].hex(),
        "topics": ["0x" + topic.hex() for topic in _build_topics(entry, fact)],
        "data": "0x" + encode_arguments(plain, [_value_of(fact, parameter) for parameter in plain]).hex(),
        "blockNumber": hex(block),
        "blockHash": _hash(block),
        "transactionHash": "0x" + derive_bytes(32, "transaction", block, place if is_apart else "shared").hex(),
        "logIndex": hex(place),
    }


def _build_topics(entry: Entry, fact: Fact) -> list[bytes]:
    indexed = [parameter for parameter in entry.inputs if parameter.is_indexed]
    return [entry.hash, *(encode([parameter.type], [_value_of(fact, parameter)]) for parameter in indexed)]


def _value_of(fact: Fact, parameter: Parameter) -> Any:
    return getattr(fact, to_snake_case(parameter.name))


def _hash(number: int) -> str:
    return "0x" + derive_bytes(32, "block", number).hex()
