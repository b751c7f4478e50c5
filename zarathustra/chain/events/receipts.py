"""Reads a block's logs from its receipts, when `eth_getLogs` is empty although the bloom filter matches.

The match may be a false positive. If the receipts' logs reproduce the header's bloom exactly, we accept them as
complete.
"""

from collections.abc import Iterable
from typing import Any

from zarathustra.chain.events.blooms import compute_bloom
from zarathustra.chain.events.logs import Log, LogFilter, parse_log
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.nodes.quantities import format_data, parse_data, parse_field, parse_items
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockHash


async def fetch_logs_in_receipts(rpc: Rpc, log_filter: LogFilter, block_hash: BlockHash, bloom: int) -> tuple[Log, ...]:
    """Return a block's matching logs from its receipts. Raises Retry(RPC_ERROR) unless they reproduce `bloom`.

    If the provider does not support `eth_getBlockReceipts`, an unfiltered `eth_getLogs` is used instead.
    """

    def parse_and_check_bloom(items: Iterable[Any]) -> tuple[Log, ...]:
        logs = [parse_log(item) for item in items]
        if compute_bloom(item for log in logs for item in (log.address, *log.topics)) != bloom:
            raise Retry(Reason.RPC_ERROR, "the receipts do not match the block's bloom", block=block_hash.hex())
        return tuple(sorted(filter(log_filter.matches, logs), key=lambda log: log.log_index))

    def parse_receipts(answer: Any) -> tuple[Log, ...]:
        return parse_and_check_bloom(
            log for receipt in _validate_items_of_block(answer, block_hash) for log in parse_items(receipt, "logs")
        )

    def parse_logs(answer: Any) -> tuple[Log, ...]:
        return parse_and_check_bloom(_validate_items_of_block(answer, block_hash))

    name = format_data(block_hash)
    try:
        found = await rpc.call("eth_getBlockReceipts", name, parse=parse_receipts)
    except Refused:
        found = await rpc.call("eth_getLogs", {"blockHash": name}, parse=parse_logs)
    return tuple(found)


def _validate_items_of_block(answer: Any, block_hash: BlockHash) -> list[Any]:
    """Check that a result is a list of receipts or logs from the given block, and return it."""
    if not isinstance(answer, list):
        raise Retry(Reason.RPC_ERROR, "the node returned malformed receipts", answer=repr(answer)[:80])
    if any(parse_data(parse_field(part, "blockHash"), length=32) != block_hash for part in answer):
        raise Retry(Reason.RPC_ERROR, "node sent receipts of another block")
    return answer
