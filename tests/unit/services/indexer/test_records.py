"""Tests for encoding the indexer's bus records: chain events, and checkpoints of any size."""

from collections.abc import Sequence

import pytest

from services.indexer.checkpoints import CheckpointRecords, checkpoint_key
from services.indexer.handlers import BusSink, build_event_record
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.event_chain import make_block, make_header
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.errors import Invalid
from zarathustra.core.events import ChainEvent, Retracted, chain_record_id
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Checkpoint, TimedRecord, extend, jump
from zarathustra.core.types import Topic
from zarathustra.runtime.records import read_chain_event
from zarathustra.telemetry.metrics import Metrics
from zarathustra.v1 import checkpoint_pb2


def make_event() -> ChainEvent:
    return make_block(make_header(7), (258,)).events[0]


def test_event_record_is_keyed_by_project_and_round_trips() -> None:
    record = build_event_record(TimedRecord(make_event(), 1_700_000_000))
    assert record.topic == Topic.CHAIN_EVENTS
    assert record.key == b"\x00\x00\x00\x00\x00\x00\x01\x02"
    assert dict(record.headers) == {
        Header.ID: str(chain_record_id(make_event())).encode(),
        Header.TYPE: b"ChainEvent",
        Header.TIME: b"1700000000000",
    }
    assert read_chain_event(Delivery(record, 0, 0, 0)) == make_event()


def test_retraction_has_the_same_key_as_its_event_but_another_id() -> None:
    event, retracted = (
        build_event_record(TimedRecord(record, 1)) for record in (make_event(), Retracted(make_event()))
    )
    assert retracted.key == event.key
    assert retracted.headers[Header.TYPE] == b"Retracted"
    assert retracted.headers[Header.ID] != event.headers[Header.ID]


# ---- checkpoints


def make_checkpoint(blocks: int, events: int = 0) -> Checkpoint:
    """Return a checkpoint with `blocks` unfinalized blocks of `events` events each."""
    headers = [make_header(number) for number in range(blocks + 1)]
    view = extend(jump(None, headers[0]), [make_block(header, range(events)) for header in headers[1:]]).view
    return Checkpoint(DEPLOYMENT.chain_id, DEPLOYMENT.model_submission, view)


def store(records: Sequence[Record], state: dict[bytes, bytes]) -> None:
    """Apply records to `state` as a compacted topic does: the latest value wins, and an empty value deletes."""
    for record in records:
        state[record.key] = record.value
        if not record.value:
            del state[record.key]


def test_checkpoint_is_one_small_record_after_a_week_without_finality() -> None:
    (record,) = CheckpointRecords(DEPLOYMENT.chain_id).build(make_checkpoint(50_400))
    assert record.count_bytes() < 8_192


def test_large_checkpoint_is_sharded_and_only_changed_shards_are_rewritten() -> None:
    state: dict[bytes, bytes] = {}
    records = CheckpointRecords(DEPLOYMENT.chain_id)
    older, newer = make_checkpoint(200, events=10), make_checkpoint(201, events=10)
    first = records.build(older)
    store(first, state)
    assert CheckpointRecords(DEPLOYMENT.chain_id).restore(state) == older
    second = records.build(newer)
    store(second, state)
    assert CheckpointRecords(DEPLOYMENT.chain_id).restore(state) == newer
    assert max(record.count_bytes() for record in [*first, *second]) < 65_536
    assert len(first) == 4
    assert len(second) == 3  # the new last part, the index, and the old part's tombstone


def test_checkpoint_that_shrinks_leaves_no_shards_behind() -> None:
    state: dict[bytes, bytes] = {}
    records = CheckpointRecords(DEPLOYMENT.chain_id)
    store(records.build(make_checkpoint(200, events=10)), state)
    store(records.build(make_checkpoint(3)), state)
    assert list(state) == [checkpoint_key(DEPLOYMENT.chain_id)]


def test_checkpoint_with_a_missing_shard_is_unparsable() -> None:
    state: dict[bytes, bytes] = {}
    records = CheckpointRecords(DEPLOYMENT.chain_id)
    store(records.build(make_checkpoint(200, events=10))[1:], state)
    with pytest.raises(Invalid, match=r"^unparsable:"):
        records.restore(state)


def test_restored_checkpoint_replaces_its_own_shards_but_not_those_of_other_chains() -> None:
    state: dict[bytes, bytes] = {}
    store(CheckpointRecords(1).build(make_checkpoint(200, events=10)), state)
    others = dict(state)
    store(CheckpointRecords(DEPLOYMENT.chain_id).build(make_checkpoint(200, events=10)), state)
    records = CheckpointRecords(DEPLOYMENT.chain_id)
    records.restore(state)
    store(records.build(make_checkpoint(3)), state)
    assert state.keys() == others.keys() | {checkpoint_key(DEPLOYMENT.chain_id)}
    assert records.restore(state) == make_checkpoint(3)


def test_checkpoint_from_a_newer_release_is_rejected_with_recovery_steps() -> None:
    (record,) = CheckpointRecords(DEPLOYMENT.chain_id).build(make_checkpoint(3))
    later = checkpoint_pb2.Checkpoint.FromString(record.value)
    later.version = 1

    async def send(_records: Sequence[Record]) -> None: ...

    sink = BusSink(send, Metrics("indexer"), chain_id=DEPLOYMENT.chain_id)
    with pytest.raises(Invalid, match="Run that release again, or delete the topic") as caught:
        sink.restore({record.key: later.SerializeToString()})
    assert caught.value.reason is Reason.BAD_SETTING
    assert sink.restore({record.key: b"\xff"}) is None
