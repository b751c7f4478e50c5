"""Property tests that, under random reorgs, published events minus retracted ones equal the canonical events."""

from collections.abc import Sequence

from hypothesis import given
from hypothesis import strategies as st

from tests.kit.chain.event_chain import EventChain
from zarathustra.core.events import ChainEvent, Retracted
from zarathustra.core.reorgs import Checkpoint, TimedRecord, Transition, extend, finalize, jump, retreat
from zarathustra.wire.checkpoint import decode_checkpoint, encode_checkpoint

EVENTS = st.lists(st.integers(1, 9), max_size=3)
MINED = st.tuples(st.just("mine"), st.just(0), st.lists(EVENTS, min_size=1, max_size=4))
REORGANISED = st.tuples(st.just("reorganise"), st.integers(1, 5), st.lists(EVENTS, min_size=1, max_size=6))
STEPS = st.lists(st.tuples(st.one_of(MINED, REORGANISED), st.booleans()), max_size=25)


class Reader:
    """An in-memory chain follower that records the events that it publishes and retracts."""

    def __init__(self, chain: EventChain) -> None:
        self.chain = chain
        self.view = jump(None, chain.blocks[0].header)
        self.records: list[TimedRecord] = []

    def read_to_head(self) -> None:
        canonical = {block.header for block in self.chain.blocks}
        newest = next(block.header for block in reversed(self.view.blocks) if block.header in canonical)
        self._note(retreat(self.view, newest))
        self._note(extend(self.view, self.chain.blocks[newest.number + 1 :]))
        self.view = finalize(self.view, self.chain.blocks[self.chain.final].header)

    def _note(self, transition: Transition) -> None:
        self.view = transition.view
        self.records += transition.records


def apply_steps(reader: Reader, steps: Sequence[tuple[tuple[str, int, list[list[int]]], bool]]) -> None:
    chain = reader.chain
    for (kind, wanted_depth, blocks), is_read in steps:
        if kind == "mine":
            for projects in blocks:
                chain.mine(projects)
        else:
            depth = min(wanted_depth, len(chain.blocks) - 1 - chain.final)
            if depth > 0:
                chain.reorganise(depth, blocks)
        if is_read:
            reader.read_to_head()
    reader.read_to_head()


@given(STEPS)
def test_unretracted_records_equal_the_canonical_events_after_random_reorgs(
    steps: list[tuple[tuple[str, int, list[list[int]]], bool]],
) -> None:
    reader = Reader(EventChain())
    apply_steps(reader, steps)
    live: list[ChainEvent] = []
    for timed in reader.records:
        if isinstance(timed.record, Retracted):
            # Like a stack: events are retracted in exactly the reverse order of their publication.
            assert live.pop() == timed.record.event
        else:
            live.append(timed.record)
    assert live == [event for block in reader.chain.blocks for event in block.events]


@given(STEPS)
def test_checkpoint_of_any_view_round_trips(
    steps: list[tuple[tuple[str, int, list[list[int]]], bool]],
) -> None:
    reader = Reader(EventChain())
    apply_steps(reader, steps)
    deployment = reader.chain.deployment
    checkpoint = Checkpoint(deployment.chain_id, deployment.model_submission, reader.view, tuple(reader.records))
    assert decode_checkpoint(encode_checkpoint(checkpoint)) == checkpoint
