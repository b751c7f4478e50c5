"""Reads a sealed operator set: a snapshot of operators and stakes, which is stored as a data contract's bytecode.

The layout, with lengths in bytes:

      0x00 ‖ sealedAt 5 ‖ count 1 ‖ occupied 16 ‖ totalStake 12 ‖ sum of all keys 96 ‖ slot 0 ‖ … ‖ slot n − 1
      slot = address 20 ‖ stake 12 ‖ x 48 ‖ y 48      (all zero if empty)

The data ends with the highest occupied slot. Only the contract uses the header before the slots.
"""

from dataclasses import dataclass
from typing import Final

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_code, fetch_views
from zarathustra.chain.nodes.answers import validate_results
from zarathustra.chain.nodes.quantities import parse_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Operator, OperatorSet
from zarathustra.core.types import (
    MAX_OPERATORS,
    ZERO_ADDRESS,
    Address,
    BlockHash,
    BlockNumber,
    BlsPublicKey,
    OperatorId,
    SetVersion,
    Slot,
    Wei,
)

SLOT_LENGTH: Final = 128
HEADER_LENGTH: Final = 131
MAX_LENGTH: Final = HEADER_LENGTH + MAX_OPERATORS * SLOT_LENGTH
EMPTY_SLOT: Final = bytes(SLOT_LENGTH)

# The base field modulus of BLS12-381. A flag bit in a compressed point selects one of the two square roots for y.
FIELD_MODULUS: Final = int(
    "1a0111ea397fe69a4b1ba7b6434bacd764774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaab", 16
)
COMPRESSED_FLAG: Final = 0x80
LARGER_ROOT_FLAG: Final = 0x20


@dataclass(frozen=True)
class SealedSet:
    """AvsGovernance's `SealedSet` struct: a summary of an operator set, and the address of its data contract."""

    pointer: Address
    sealed_at: BlockNumber
    count: int
    occupied: int  # bitmap of occupied slots
    total_stake: Wei


async def fetch_sealed_set(rpc: Rpc, governance: Contract, version: SetVersion, block: BlockHash) -> SealedSet:
    """Return the summary of an operator set. Raises Retry(RPC_ERROR) if `block` does not have that version."""
    view = ViewCall(governance, "sealedSet", (version,))
    sealed = view.parse_struct((await fetch_views(rpc, block, [view]))[0], SealedSet)
    if sealed.pointer == ZERO_ADDRESS:
        raise Retry(Reason.RPC_ERROR, "operator set is not sealed on this node", version=version)
    return sealed


async def fetch_members(rpc: Rpc, version: SetVersion, sealed: SealedSet, block: BlockHash) -> OperatorSet:
    """Return the operator set that a summary describes. Raises Retry(RPC_ERROR) if the two do not match."""
    with validate_results(lambda result: _parse_set(parse_data(result), version, sealed)):
        return _parse_set(await fetch_code(rpc, sealed.pointer, block), version, sealed)


def parse_operator_set(version: SetVersion, blob: bytes) -> OperatorSet:
    """Parse a sealed operator set from its data contract's code. Raises Retry(RPC_ERROR) if it is malformed."""
    is_whole = len(blob) >= HEADER_LENGTH and (len(blob) - HEADER_LENGTH) % SLOT_LENGTH == 0
    if not is_whole or len(blob) > MAX_LENGTH or blob[0] != 0:
        raise Retry(Reason.RPC_ERROR, "the sealed operator set is malformed", version=version, length=len(blob))

    entries = [blob[start : start + SLOT_LENGTH] for start in range(HEADER_LENGTH, len(blob), SLOT_LENGTH)]
    operators = [_parse_slot(slot, entry) for slot, entry in enumerate(entries) if entry != EMPTY_SLOT]
    return OperatorSet(version, tuple(operators))


def compress_g1(x: bytes, y: bytes) -> BlsPublicKey:
    """Compress a BLS12-381 G1 point to 48 bytes. The point is not validated, because the contract already did so."""
    flags = COMPRESSED_FLAG
    if int.from_bytes(y, "big") > FIELD_MODULUS // 2:
        flags |= LARGER_ROOT_FLAG
    return BlsPublicKey(bytes([x[0] | flags]) + x[1:])


def _parse_set(code: bytes, version: SetVersion, sealed: SealedSet) -> OperatorSet:
    operators = parse_operator_set(version, code)
    if operators.total_stake != sealed.total_stake or len(operators.operators) != sealed.count:
        raise Retry(Reason.RPC_ERROR, "the sealed operator set does not match its stored totals", version=version)
    return operators


def _parse_slot(slot: int, entry: bytes) -> Operator:
    return Operator(
        slot=Slot(slot),
        operator_id=OperatorId(entry[:20]),
        stake=Wei(int.from_bytes(entry[20:32], "big")),
        public_key=compress_g1(entry[32:80], entry[80:128]),
    )
