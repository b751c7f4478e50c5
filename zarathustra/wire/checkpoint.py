"""Protobuf encoding of the indexer's checkpoint, either whole or split into parts.

A block's number and parent hash are stored only for the anchor and after gaps. Elsewhere they follow from the previous
block.
"""

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Final

from google.protobuf.message import DecodeError

from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.events import ChainEvent, Retracted
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Block, Checkpoint, Header, TimedRecord, View
from zarathustra.core.types import Address, BlockHash, BlockNumber
from zarathustra.v1 import chain_events_pb2, checkpoint_pb2
from zarathustra.wire.codec import decode_event, encode
from zarathustra.wire.serialize import serialize

VERSION: Final = 0  # see `checkpoint.proto`
PART_KEY_LENGTH: Final = 16


def encode_checkpoint(checkpoint: Checkpoint) -> bytes:
    """Serialize the indexer's checkpoint deterministically."""
    anchor = checkpoint.view.anchor
    message = checkpoint_pb2.Checkpoint(
        version=VERSION,
        chain_id=checkpoint.chain_id,
        model_submission=checkpoint.model_submission,
        anchor_number=anchor.number,
        anchor_parent_hash=anchor.parent_hash,
        blocks=_encode_blocks(checkpoint.view.blocks),
        pending=[_encode_pending(timed) for timed in checkpoint.pending],
        markets=checkpoint.markets,
    )
    return serialize(message)


def decode_checkpoint(data: bytes) -> Checkpoint:
    """Parse a serialized checkpoint. Raises Invalid(UNPARSABLE), or Unknown for a newer format."""
    message = _parse(data)
    if message.version > VERSION:
        raise Unknown(Reason.UNKNOWN_TYPE, "read checkpoint", version=message.version, known=VERSION)
    if not message.blocks:
        raise Invalid(Reason.UNPARSABLE, "checkpoint holds no block")
    try:
        return Checkpoint(
            chain_id=message.chain_id,
            model_submission=Address(message.model_submission),
            view=View(tuple(_decode_blocks(message))),
            pending=tuple(_decode_pending(item) for item in message.pending if item.WhichOneof("record")),
            markets=tuple(message.markets),
        )
    except ValueError as error:
        raise Invalid(Reason.UNPARSABLE, "read checkpoint", cause=error) from error


def split_checkpoint(data: bytes, *, part_bytes: int) -> tuple[bytes, dict[bytes, bytes]]:
    """Split a large checkpoint. Return a manifest that lists the parts, and the parts by key.

    Each key is a digest of its part. While finality stalls, a checkpoint only grows at the end, so most parts are
    unchanged.
    """
    pieces = [data[start : start + part_bytes] for start in range(0, len(data), part_bytes)]
    keys = [sha256(piece).digest()[:PART_KEY_LENGTH] for piece in pieces]
    message = checkpoint_pb2.Checkpoint(part_keys=keys)
    return serialize(message), dict(zip(keys, pieces, strict=True))


def list_part_keys(data: bytes) -> tuple[bytes, ...]:
    """Return the part keys listed in a checkpoint manifest, or an empty tuple if `data` is a whole checkpoint."""
    return tuple(_parse(data).part_keys)


def _parse(data: bytes) -> checkpoint_pb2.Checkpoint:
    message = checkpoint_pb2.Checkpoint()
    try:
        message.ParseFromString(data)
    except DecodeError as error:
        raise Invalid(Reason.UNPARSABLE, "parse checkpoint") from error
    return message


def _encode_blocks(blocks: Sequence[Block]) -> list[checkpoint_pb2.CheckpointBlock]:
    messages = []
    expected = blocks[0].header.number
    for block in blocks:
        message = checkpoint_pb2.CheckpointBlock(
            block_hash=block.header.block_hash,
            timestamp_s=block.header.timestamp_s,
            events=[_encode_event(event) for event in block.events],
        )
        if block.header.number != expected:
            message.number, message.parent_hash = block.header.number, block.header.parent_hash
        messages.append(message)
        expected = BlockNumber(block.header.number + 1)
    return messages


def _decode_blocks(message: checkpoint_pb2.Checkpoint) -> Iterable[Block]:
    number, parent_hash = message.anchor_number, message.anchor_parent_hash
    for item in message.blocks:
        if item.parent_hash:
            number, parent_hash = item.number, item.parent_hash
        header = Header(BlockNumber(number), BlockHash(item.block_hash), BlockHash(parent_hash), item.timestamp_s)
        number, parent_hash = number + 1, item.block_hash
        yield Block(header, tuple(_decode_event(event) for event in item.events))


def _encode_pending(timed: TimedRecord) -> checkpoint_pb2.PendingRecord:
    if isinstance(timed.record, Retracted):
        retracted = chain_events_pb2.Retracted(event=_encode_event(timed.record.event))
        return checkpoint_pb2.PendingRecord(retracted=retracted, timestamp_s=timed.timestamp_s)
    return checkpoint_pb2.PendingRecord(chain_event=_encode_event(timed.record), timestamp_s=timed.timestamp_s)


def _decode_pending(item: checkpoint_pb2.PendingRecord) -> TimedRecord:
    if item.HasField("retracted"):
        return TimedRecord(Retracted(_decode_event(item.retracted.event)), item.timestamp_s)
    return TimedRecord(_decode_event(item.chain_event), item.timestamp_s)


def _encode_event(event: ChainEvent) -> chain_events_pb2.ChainEvent:
    return chain_events_pb2.ChainEvent.FromString(encode(event))


def _decode_event(message: chain_events_pb2.ChainEvent) -> ChainEvent:
    return decode_event(serialize(message))
