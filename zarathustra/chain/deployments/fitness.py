"""Checks that a chain can supply random seeds for tasks, by testing its behaviour instead of trusting its id.

A seed is the PREVRANDAO in a block header, which the contract verifies against BLOCKHASH. Contracts count deadlines in
`block.number`, which must match the RPC node's block numbers. These checks detect known problems of rollups and
sidechains. They cannot prove that the randomness is unpredictable.
"""

from functools import partial
from typing import Any, Final, NamedTuple

from zarathustra.chain.abi import encode_probe
from zarathustra.chain.calls import build_request, fetch_head, pin_block
from zarathustra.chain.nodes.answers import validate_results
from zarathustra.chain.nodes.headers import encode_header
from zarathustra.chain.nodes.quantities import format_quantity, parse_data, parse_field
from zarathustra.chain.nodes.rpc import Call, Rpc, fail_permanently_on
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header

TESTED_BLOCKS: Final = 8
MIN_DISTINCT_BYTES: Final = 13  # 32 random bytes have fewer once in 10²³ blocks; a counter or timestamp always does


class _Block(NamedTuple):
    randomness: bytes
    is_provable: bool  # our encoding of the header hashes to the block hash


async def validate_chain(rpc: Rpc) -> int:
    """Raise Invalid(UNFIT_CHAIN) if tasks on this chain would be unsafe or could never settle. Sends no transaction.

    Returns the number of blocks tested, which is below TESTED_BLOCKS on a new chain. Raises Retry if no node responds.
    """
    head = await fetch_head(rpc)
    await _validate_evm(rpc, head)
    numbers = range(head.number, 0, -1)[:TESTED_BLOCKS]  # a genesis block has no randomness
    blocks = await _fetch_blocks(rpc, numbers)
    if any(len(set(block.randomness)) < MIN_DISTINCT_BYTES for block in blocks):
        raise _unfit_chain_error(
            "the chain's blocks have no randomness (PREVRANDAO), so anybody can predict the test data"
        )
    if len({block.randomness for block in blocks}) < len(blocks):
        raise _unfit_chain_error(
            "several blocks have the same randomness (PREVRANDAO), as on Optimism and Base, so contributors can know "
            "the test data before they commit"
        )
    if not all(block.is_provable for block in blocks):
        raise _unfit_chain_error(
            "no seed can be proven: the chain's headers are not Ethereum's, or are newer than this release"
        )
    return len(numbers)


async def _fetch_blocks(rpc: Rpc, numbers: range) -> list[_Block]:
    """Fetch blocks, if possible from a node whose headers match their hashes. A faulty node may omit a field."""
    calls = [Call("eth_getBlockByNumber", (format_quantity(number), False), _parse_block) for number in numbers]
    try:
        return await rpc.call_many([call._replace(parse=_parse_provable_block) for call in calls])
    except Retry as error:
        if error.reason is not Reason.UNFIT_CHAIN:
            raise
    return await rpc.call_many(calls)  # so that the error can name the chain's most basic problem


async def _validate_evm(rpc: Rpc, head: Header) -> None:
    """Check that contracts see the same block number and block hash as the RPC node reports."""
    probe = build_request(None, encode_probe("BlockProbe", max(0, head.number - 1)))
    with fail_permanently_on(Reason.UNFIT_CHAIN), validate_results(partial(_check_probe, head)):
        await rpc.w3.eth.call(probe, pin_block(head.block_hash))


def _check_probe(head: Header, answer: Any) -> None:
    result = parse_data(answer, length=64)
    number, parent_hash = int.from_bytes(result[:32]), result[32:]
    if number not in (head.number, head.number + 1):  # some nodes run a call in the next block
        raise Retry(
            Reason.UNFIT_CHAIN,
            "block.number in contracts differs from the node's block number, as on Arbitrum, so no task could settle",
            in_contracts=number,
            at_node=head.number,
        )
    if head.number and parent_hash != head.parent_hash:
        problem = "blockhash in contracts is not the block's hash, so no seed can be proven"
        raise Retry(Reason.UNFIT_CHAIN, problem, block=head.number - 1)


def _parse_provable_block(answer: Any) -> _Block:
    block = _parse_block(answer)
    if not block.is_provable:
        raise Retry(Reason.UNFIT_CHAIN, "the header does not match its hash")
    return block


def _parse_block(answer: Any) -> _Block:
    if answer is None:
        raise Retry(Reason.STALE_HEAD, "an RPC node is missing a block that another node has")
    block_hash = parse_data(parse_field(answer, "hash"), length=32)
    randomness = parse_data(answer.get("mixHash") or "0x")
    return _Block(randomness, is_provable=bool(randomness) and keccak(encode_header(answer)) == block_hash)


def _unfit_chain_error(message: str) -> Invalid:
    return Invalid(Reason.UNFIT_CHAIN, message)
