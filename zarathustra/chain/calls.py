"""Read-only contract calls through web3.py, and block header queries.

Several calls can be batched and pinned to one block hash, so that their results are consistent.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar, cast

from zarathustra.chain.abi import Contract, decode_result, decode_struct, decode_structs, describe_revert, encode_call
from zarathustra.chain.nodes.answers import validate_results
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_data, parse_field, parse_quantity
from zarathustra.chain.nodes.rpc import Call, CallReverted, Rpc
from zarathustra.core.errors import Invalid, Missing, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import Address, BlockHash, BlockNumber

if TYPE_CHECKING:
    from web3.types import BlockIdentifier, TxParams

LATEST: Final = "latest"
FINALIZED: Final = "finalized"

T = TypeVar("T")
MISSING: Final = {"UnknownProject": "project", "UnknownSubmission": "submission", "UnknownClaim": "claim"}


class ViewCall(NamedTuple):
    """A prepared call to a contract's view function: the contract, the function name and the arguments."""

    contract: Contract
    function: str
    arguments: tuple[object, ...] = ()

    def to_transaction(self) -> "TxParams":
        """Build the argument of `w3.eth.call`."""
        return build_request(self.contract.address, encode_call(self.contract.abi, self.function, *self.arguments))

    def to_call(self, block: BlockHash | None = None) -> Call:
        """Build the raw JSON-RPC call, to batch it with other methods in `Rpc.call_many`."""
        data = encode_call(self.contract.abi, self.function, *self.arguments)
        request = {"to": format_data(self.contract.address), "data": format_data(data)}
        return Call("eth_call", (request, LATEST if block is None else pin_block(block)), self.check)

    def check(self, answer: Any) -> Any:
        """Validate a raw `eth_call` result and return it unchanged. Raises Retry(RPC_ERROR) if it does not decode."""
        self.parse(answer)
        return answer

    def parse(self, answer: Any) -> tuple[Any, ...]:
        """Decode a raw `eth_call` result into a tuple of the function's return values."""
        return decode_result(self.contract.abi, self.function, parse_data(answer))

    def parse_struct(self, answer: Any, value_class: type[T]) -> T:
        """Decode a raw `eth_call` result that is a single struct into a dataclass."""
        return decode_struct(self.contract.abi, self.function, parse_data(answer), value_class)

    def parse_structs(self, answer: Any, value_class: type[T]) -> tuple[T, ...]:
        """Decode a raw `eth_call` result that is an array of structs into dataclasses."""
        return decode_structs(self.contract.abi, self.function, parse_data(answer), value_class)


async def fetch_view(rpc: Rpc, view: ViewCall) -> Any:
    """Call a view function at the latest block, and return the raw result for `ViewCall.parse`.

    Raises Invalid(REVERTED) if the call reverts, and Retry if no node responds.
    """
    with explain_reverts("the contract call reverted"), validate_results(view.check):
        return format_data(await rpc.w3.eth.call(view.to_transaction(), LATEST))


async def fetch_views(rpc: Rpc, block: BlockHash, views: Sequence[ViewCall]) -> list[Any]:
    """Call view functions at one block, in one round trip; return their results in order, for `ViewCall.parse`.

    The next node is tried if a result does not match the function's outputs. Raises Invalid(REVERTED) if a call
    reverts; its detail `error` is the name of the contract's error.
    """
    if not views:
        return []
    transactions = [view.to_transaction() for view in views]
    validators = [view.check for view in views]
    with explain_reverts("the contract call reverted"), validate_results(*validators):
        async with rpc.w3.batch_requests() as batch:
            for transaction in transactions:
                batch.add(rpc.w3.eth.call(transaction, pin_block(block)))
            results: list[Any] = await batch.async_execute()
    return [format_data(result) for result in results]


async def fetch_code(rpc: Rpc, address: Address, block: BlockHash | None = None) -> bytes:
    """Return the code at an address, by default at the latest block. It is empty if there is no contract."""
    return bytes(await rpc.w3.eth.get_code(cast("Any", address), LATEST if block is None else pin_block(block)))


def build_request(to: Address | None, data: bytes, *, sender: Address | None = None) -> "TxParams":
    """Build web3.py's transaction parameters. Without `to`, `data` is the creation code of a contract."""
    request = {"from": sender, "to": to, "data": data}
    return cast("TxParams", {name: value for name, value in request.items() if value is not None})


def pin_block(block: BlockHash) -> "BlockIdentifier":
    """Identify a block by its hash (EIP-1898), so that a reorg cannot swap it. web3.py passes this on unchanged."""
    return cast("BlockIdentifier", {"blockHash": format_data(block)})


async def fetch_header(rpc: Rpc, number: BlockNumber | str) -> Header | None:
    """Fetch the header of the canonical block with this number or tag, or None if the node has no such block."""
    (header,) = await rpc.call_many([build_header_call(number)])
    return header  # type: ignore[no-any-return]


def build_header_call(number: BlockNumber | str) -> Call:
    """Build the JSON-RPC call for a block header. Its result is None if the node has no such block."""
    name = number if isinstance(number, str) else format_quantity(number)

    def parse(answer: Any) -> Header | None:
        header = None if answer is None else parse_header(answer)
        if header is not None and not isinstance(number, str) and header.number != number:
            raise Retry(Reason.RPC_ERROR, "the node returned the wrong block", number=number, answered=header.number)
        return header

    return Call("eth_getBlockByNumber", (name, False), parse)


async def fetch_head(rpc: Rpc) -> Header:
    """Fetch the header of the latest block."""
    head: Header = await rpc.call("eth_getBlockByNumber", LATEST, False, parse=parse_header)
    return head


def parse_header(answer: Any) -> Header:
    """Parse the header fields of a JSON-RPC block object. Raises Retry(RPC_ERROR) if they are malformed."""
    return Header(
        number=BlockNumber(parse_quantity(parse_field(answer, "number"), bits=64)),
        block_hash=BlockHash(parse_data(parse_field(answer, "hash"), length=32)),
        parent_hash=BlockHash(parse_data(parse_field(answer, "parentHash"), length=32)),
        timestamp_s=parse_quantity(parse_field(answer, "timestamp"), bits=64),
    )


@contextmanager
def explain_reverts(action: str) -> Iterator[None]:
    """Context manager that turns a contract revert into Invalid(REVERTED), with the decoded Solidity error."""
    try:
        yield
    except CallReverted as error:
        raise explain_revert(error, action) from error


def explain_revert(error: CallReverted, action: str) -> Invalid:
    """Convert a revert into Invalid(REVERTED), with the contract error's name and arguments as details."""
    described = describe_revert(error.data)
    details = {"error": described.name, "arguments": described.arguments}
    if described.name in MISSING and (number := re.search(r"(\d+)\)$", described.arguments)):
        return Missing(Reason.REVERTED, f"there is no {MISSING[described.name]} {number[1]}", **details)
    return Invalid(Reason.REVERTED, action, **details)
