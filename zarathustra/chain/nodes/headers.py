"""RLP-encoded block headers, which prove a block's PREVRANDAO to the contract that derives seeds from it.

Nodes need not serve raw headers, so we rebuild them from `eth_getBlockByNumber` and check them against the block hash.
If a hard fork adds a header field, add it here, or that check will fail.
"""

from collections.abc import Mapping
from typing import Any, Final

from zarathustra.chain.nodes.quantities import format_quantity, parse_data, parse_field, parse_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import SeedHeader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, BlockNumber

# Header fields (Yellow Paper, EIP-1559, 4895, 4844, 4788, 7685, 7928, 7843): the integer ones, then all in RLP order.
NUMBERS: Final = frozenset(
    {
        "difficulty",
        "number",
        "gasLimit",
        "gasUsed",
        "timestamp",
        "baseFeePerGas",
        "blobGasUsed",
        "excessBlobGas",
        "slotNumber",
    }
)
FIELDS: Final = (
    "parentHash",
    "sha3Uncles",
    "miner",
    "stateRoot",
    "transactionsRoot",
    "receiptsRoot",
    "logsBloom",
    "difficulty",
    "number",
    "gasLimit",
    "gasUsed",
    "timestamp",
    "extraData",
    "mixHash",
    "nonce",
    "baseFeePerGas",
    "withdrawalsRoot",
    "blobGasUsed",
    "excessBlobGas",
    "parentBeaconBlockRoot",
    "requestsHash",
    "blockAccessListHash",
    "slotNumber",
)
FRONTIER_FIELDS: Final = 15  # every header has the first 15 fields; hard forks added the rest


async def fetch_seed_header(rpc: Rpc, number: BlockNumber) -> SeedHeader:
    """Fetch the RLP-encoded header and the PREVRANDAO of the canonical block with this number.

    Raises Retry(NO_SEED) if the node does not have the block yet, and Retry(RPC_ERROR) if it returns the wrong block or
    fields that do not match the block hash. Raises Invalid(NO_RANDOMNESS) if PREVRANDAO is zero, as in the genesis
    block or on a chain without a beacon chain. The contract rejects such blocks too.
    """
    header: SeedHeader = await rpc.call(
        "eth_getBlockByNumber", format_quantity(number), False, parse=lambda answer: _parse_seed_header(answer, number)
    )
    if header.prev_randao == ZERO32:
        raise Invalid(Reason.NO_RANDOMNESS, "seed block has no randomness", number=number)
    return header


def _parse_seed_header(answer: Any, number: BlockNumber) -> SeedHeader:
    if answer is None:
        raise Retry(Reason.NO_SEED, "the node does not have the seed block yet", number=number)
    if parse_quantity(parse_field(answer, "number")) != number:
        raise Retry(Reason.RPC_ERROR, "the node returned the wrong block", number=number)
    encoded = encode_header(answer)
    if keccak(encoded) != parse_data(parse_field(answer, "hash"), length=32):
        raise Retry(Reason.RPC_ERROR, "block's fields do not hash to its hash", number=number)
    return SeedHeader(encoded, parse_data(parse_field(answer, "mixHash"), length=32))


def encode_header(answer: Mapping[str, Any]) -> bytes:
    """RLP-encode the header of a JSON-RPC block. Raises Retry(RPC_ERROR) if a field is malformed or missing."""
    import rlp

    present = [name for name in FIELDS[FRONTIER_FIELDS:] if answer.get(name) is not None]
    return bytes(rlp.encode([_encode_field(answer, name) for name in (*FIELDS[:FRONTIER_FIELDS], *present)]))


def _encode_field(answer: Mapping[str, Any], name: str) -> bytes | int:
    value = parse_field(answer, name)
    return parse_quantity(value) if name in NUMBERS else parse_data(value)
