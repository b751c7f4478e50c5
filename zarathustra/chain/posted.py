"""Read a certificate back from the transaction that posted it, alone or with others."""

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
    """What a transaction told AttestationCenter. `signature`: the votes' aggregate, as EIP-2537 encodes it."""

    evaluation: Evaluation
    report_cid: Cid
    bitmap: int
    approved: bool
    signature: bytes


async def fetch_posted(
    rpc: Rpc, transaction_hash: bytes, task_id: TaskId, block: BlockNumber | None = None
) -> PostedCertificate:
    """Return a task's certificate from its transaction. Name the block: nodes forget old transactions' hashes.

    geth keeps its index of hashes for 2,350,000 blocks, and answers null for an older one.

    Raises Invalid(UNPARSABLE) if it calls the contract through another one: then its data is in no standard place. Also
    for a certificate that was posted beside others without its own signature, and Retry(RPC_ERROR) if no node finds it.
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
    """Return the structs `TaskInfo` and `Certificate` of each task that a transaction's data names."""
    match decode_call(load_abi(abi.ATTESTATION_CENTER), data):
        case "submitTask", certified:
            return [certified]
        case "submitTasks", (tasks, _signature):
            return tasks  # type: ignore[no-any-return]
        case _:
            raise Invalid(Reason.UNPARSABLE, "the transaction does not call submitTask itself")


async def _fetch_input(rpc: Rpc, transaction_hash: bytes, block: BlockNumber) -> bytes:
    """Return a transaction's data by its place in the block, which every node with the block knows."""
    number = format_quantity(block)

    def parse_index(answer: Any) -> int:
        hashes = [parse_data(item, length=32) for item in parse_items(answer, "transactions")]
        if transaction_hash not in hashes:
            raise Retry(Reason.RPC_ERROR, "node's block lacks the transaction", block=block)
        return hashes.index(transaction_hash)

    def parse(answer: Any) -> bytes:
        if parse_data(parse_field(answer, "hash"), length=32) != transaction_hash:
            raise Retry(Reason.RPC_ERROR, "node answered another transaction", block=block)
        return _parse_input(answer)

    index: int = await rpc.call("eth_getBlockByNumber", number, False, parse=parse_index)
    data: bytes = await rpc.call("eth_getTransactionByBlockNumberAndIndex", number, format_quantity(index), parse=parse)
    return data


def _parse_input(answer: Any) -> bytes:
    if answer is None:
        raise Retry(Reason.RPC_ERROR, "no node finds the transaction by its hash: it may be too old")
    return parse_data(parse_field(answer, "input"))
