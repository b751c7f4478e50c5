"""Recovers a certificate from the calldata of the transaction that posted it."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from zarathustra.chain import abi
from zarathustra.chain.abi import decode_call, load_abi
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_data, parse_field, parse_items
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_sender import decode_evaluation
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, Cid, Evaluation, TaskId


@dataclass(frozen=True)
class PostedCertificate:
    """A certificate as it was posted on chain. `signature` is the aggregate BLS signature in EIP-2537 encoding."""

    evaluation: Evaluation
    report_cid: Cid
    bitmap: int
    approved: bool
    signature: bytes


async def fetch_posted(
    rpc: Rpc, transaction_hash: bytes, task_id: TaskId, block: BlockNumber | None = None
) -> PostedCertificate:
    """Decode a task's certificate from the calldata of the transaction that posted it.

    Pass `block` if you can: geth only indexes transaction hashes for the last 2,350,000 blocks.

    Raises Invalid(UNPARSABLE) if the transaction went through another contract, or if it batched the certificate
    without its own signature. Raises Retry(RPC_ERROR) if no node finds the transaction.
    """
    if block is None:
        data: bytes = await rpc.call("eth_getTransactionByHash", format_data(transaction_hash), parse=_parse_input)
    else:
        data = await _fetch_input(rpc, transaction_hash, block)
    for (report_cid, encoded, *_), (bitmap, approved, _slot, signature, *_) in _list_certified(data):
        evaluation = decode_evaluation(encoded)
        if evaluation.task_id == task_id and signature:
            return PostedCertificate(evaluation, Cid(report_cid), bitmap, approved, signature)
    raise Invalid(Reason.UNPARSABLE, "the transaction has no signature for this task alone", task_id=task_id.hex())


def _list_certified(data: bytes) -> Sequence[Any]:
    """Decode `submitTask` or `submitTasks` calldata into a (`TaskInfo`, `Certificate`) pair for each task."""
    match decode_call(load_abi(abi.ATTESTATION_CENTER), data):
        case "submitTask", certified:
            return [certified]
        case "submitTasks", (tasks, _signature):
            return tasks  # type: ignore[no-any-return]
        case _:
            raise Invalid(Reason.UNPARSABLE, "the transaction does not call submitTask directly")


async def _fetch_input(rpc: Rpc, transaction_hash: bytes, block: BlockNumber) -> bytes:
    """Fetch a transaction's calldata by block and position, which works without a transaction hash index."""
    number = format_quantity(block)

    def parse_index(answer: Any) -> int:
        hashes = [parse_data(item, length=32) for item in parse_items(answer, "transactions")]
        if transaction_hash not in hashes:
            raise Retry(Reason.RPC_ERROR, "node's block lacks the transaction", block=block)
        return hashes.index(transaction_hash)

    def parse(answer: Any) -> bytes:
        if parse_data(parse_field(answer, "hash"), length=32) != transaction_hash:
            raise Retry(Reason.RPC_ERROR, "the node returned the wrong transaction", block=block)
        return _parse_input(answer)

    index: int = await rpc.call("eth_getBlockByNumber", number, False, parse=parse_index)
    data: bytes = await rpc.call("eth_getTransactionByBlockNumberAndIndex", number, format_quantity(index), parse=parse)
    return data


def _parse_input(answer: Any) -> bytes:
    if answer is None:
        raise Retry(Reason.RPC_ERROR, "no node finds the transaction by its hash: it may be too old")
    return parse_data(parse_field(answer, "input"))
