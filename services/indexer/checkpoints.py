"""Stores the indexer's checkpoint in the compacted topic `indexer-checkpoint.v1`, split into parts if large.

      chain id        → the checkpoint, or the keys of its parts
      chain id ‖ key  → one part

The main record is written after its parts, so it never refers to a missing part.
"""

from collections.abc import Mapping
from typing import Final

from zarathustra.bus.records import Header, Record
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Checkpoint
from zarathustra.core.types import Topic
from zarathustra.wire.checkpoint import decode_checkpoint, encode_checkpoint, list_part_keys, split_checkpoint
from zarathustra.wire.codec import record_type

MAX_VALUE_BYTES: Final = 60 * 1024


class CheckpointRecords:
    """Converts a chain's checkpoint to and from Kafka records. Parts that the topic already has are not resent."""

    def __init__(self, chain_id: int) -> None:
        self._key = checkpoint_key(chain_id)
        self._stored: set[bytes] = set()

    def restore(self, state: Mapping[bytes, bytes]) -> Checkpoint | None:
        """Rebuild the checkpoint from the topic's latest value for each key. Return None if there is none.

        Raises Invalid(UNPARSABLE) if it is malformed or a part is missing.
        """
        self._stored = {key for key in state if key.startswith(self._key) and key != self._key}
        value = state.get(self._key)
        if value is None:
            return None
        keys = [self._key + part for part in list_part_keys(value)]
        if not self._stored.issuperset(keys):
            raise Invalid(Reason.UNPARSABLE, "a part of the checkpoint is missing")
        return decode_checkpoint(b"".join(state[key] for key in keys) if keys else value)

    def build(self, checkpoint: Checkpoint) -> list[Record]:
        """Build the records that store a checkpoint.

        Send them all in order, or call `restore` before building again.
        """
        value, parts = encode_checkpoint(checkpoint), dict[bytes, bytes]()
        if len(value) > MAX_VALUE_BYTES:
            value, parts = split_checkpoint(value, part_bytes=MAX_VALUE_BYTES)
        wanted = {self._key + name: part for name, part in parts.items()}
        added = [_build_part(key, part) for key, part in wanted.items() if key not in self._stored]
        removed = [_build_part(key, b"") for key in sorted(self._stored - wanted.keys())]
        self._stored = set(wanted)
        headers: dict[str, bytes] = {Header.TYPE: record_type(checkpoint).encode()}
        return [*added, Record(Topic.INDEXER_CHECKPOINT, self._key, value, headers), *removed]


def checkpoint_key(chain_id: int) -> bytes:
    """Return the Kafka key of a chain's checkpoint: the chain id as eight big-endian bytes."""
    return chain_id.to_bytes(8, "big")


def _build_part(key: bytes, value: bytes) -> Record:
    return Record(Topic.INDEXER_CHECKPOINT, key, value)
