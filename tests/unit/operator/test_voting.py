"""Tests that replicas with one voting key and separate slashing-protection databases never equivocate."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.signing.holders import LEASE_TOPIC, open_broker, open_candidate, open_holder
from tests.kit.signing.values import INPUT_HASH, make_signer, make_vote, open_log
from tests.kit.waiting import within
from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.records import Record
from zarathustra.core.errors import Invalid, Retry
from zarathustra.operator.voting import SharedSigner, run_in_terms
from zarathustra.runtime.leader_election import Candidate
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.signing.backends import load_backend
from zarathustra.wire.votes import KEY_BYTES, encode_choice, encode_key

GROUP = "validator.a1"
VOTE = make_vote()
CONTRADICTION = make_vote(approved=False)


@pytest.fixture
def broker() -> MemoryBroker:
    return open_broker()


async def test_replica_signs_only_the_vote_that_another_replica_already_signed(
    broker: MemoryBroker, tmp_path: Path
) -> None:
    async with open_holder(broker, tmp_path / "first.db") as first:
        signature = await first.sign_vote(VOTE, INPUT_HASH)
    async with open_holder(broker, tmp_path / "second.db") as second:
        assert await second.find_vote(VOTE.task_id, VOTE.attempt, INPUT_HASH) == VOTE
        with pytest.raises(Invalid, match=r"^already_voted:"):
            await second.sign_vote(CONTRADICTION, INPUT_HASH)
        assert await second.sign_vote(VOTE, INPUT_HASH) == signature


async def test_rejected_conflicting_vote_is_not_passed_to_the_next_lease_holder(
    broker: MemoryBroker, tmp_path: Path
) -> None:
    broker.append(Record(LEASE_TOPIC, b"another state", b"1"))  # a record that is not a vote
    async with open_holder(broker, tmp_path / "first.db") as first:
        await first.sign_vote(VOTE, INPUT_HASH)
        with pytest.raises(Invalid):
            await first.sign_vote(CONTRADICTION, INPUT_HASH)
    async with open_holder(broker, tmp_path / "second.db") as second:
        assert await second.find_vote(VOTE.task_id, VOTE.attempt, INPUT_HASH) == VOTE


async def test_input_hash_of_the_wrong_length_is_rejected(broker: MemoryBroker, tmp_path: Path) -> None:
    """The stored record would be decoded as a different vote."""
    async with open_holder(broker, tmp_path / "votes.db") as signer:
        before = broker.get_deliveries(LEASE_TOPIC)
        with pytest.raises(Invalid, match="input_hash"):
            await signer.sign_vote(VOTE, INPUT_HASH[1:])
        assert broker.get_deliveries(LEASE_TOPIC) == before


async def test_former_lease_holder_signs_nothing_after_resuming_from_a_freeze(
    broker: MemoryBroker, tmp_path: Path
) -> None:
    async with (
        open_holder(broker, tmp_path / "frozen.db") as frozen,
        open_holder(broker, tmp_path / "active.db") as active,
    ):
        with pytest.raises(Retry, match=r"^lease_lost:"):
            await frozen.sign_vote(VOTE, INPUT_HASH)
        assert await frozen.find_vote(VOTE.task_id, VOTE.attempt, INPUT_HASH) is None
        await active.sign_vote(CONTRADICTION, INPUT_HASH)


async def test_new_lease_holder_signs_nothing_before_loading_earlier_votes(
    broker: MemoryBroker, tmp_path: Path
) -> None:
    async with open_holder(broker, tmp_path / "first.db") as first:
        await first.sign_vote(VOTE, INPUT_HASH)
    async with open_candidate(broker, tmp_path / "second.db") as (second, lease):
        before = broker.get_deliveries(LEASE_TOPIC)
        with pytest.raises(Retry, match=r"^lease_lost:"):
            await second.sign_vote(CONTRADICTION, INPUT_HASH)
        assert broker.get_deliveries(LEASE_TOPIC) == before
        assert lease.term is not None


async def test_earlier_votes_still_bind_after_losing_the_slashing_protection_database(
    broker: MemoryBroker, tmp_path: Path
) -> None:
    async with open_holder(broker, tmp_path / "votes.db") as signer:
        await signer.sign_vote(VOTE, INPUT_HASH)
    (tmp_path / "votes.db").unlink()
    async with open_holder(broker, tmp_path / "votes.db") as signer:
        with pytest.raises(Invalid, match="another vote"):
            await signer.sign_vote(CONTRADICTION, INPUT_HASH)


async def test_takeover_does_not_verify_or_copy_votes_already_stored_locally(
    broker: MemoryBroker, tmp_path: Path
) -> None:
    """Otherwise the delay before the first vote after a restart would grow with the operator's voting history."""
    async with open_holder(broker, tmp_path / "votes.db") as signer:
        await signer.sign_vote(VOTE, INPUT_HASH)
    for log, news in (("votes.db", 0), ("new.db", 1)):
        async with open_candidate(broker, tmp_path / log) as (_, lease):
            assert len(lease.term.state) == news


async def test_longer_vote_records_from_a_later_release_still_bind(broker: MemoryBroker, tmp_path: Path) -> None:
    key, choice = encode_key(VOTE.task_id, VOTE.attempt, INPUT_HASH), encode_choice(VOTE) + b"\x07"
    with open_log(tmp_path / "later.db") as log:
        signature = make_signer(log, load_backend("fast")).sign_envelope(LEASE_TOPIC, key + choice)
    broker.append(Record(LEASE_TOPIC, key, choice + signature))
    async with open_holder(broker, tmp_path / "votes.db") as signer:
        with pytest.raises(Invalid, match="another vote"):
            await signer.sign_vote(CONTRADICTION, INPUT_HASH)


@pytest.mark.parametrize("value", [b"", b"\x01", bytes(33), bytes(98)], ids=["deleted", "short", "unsigned", "forged"])
async def test_vote_overwritten_by_an_attacker_still_binds(broker: MemoryBroker, tmp_path: Path, value: bytes) -> None:
    async with open_holder(broker, tmp_path / "first.db") as signer:
        await signer.sign_vote(VOTE, INPUT_HASH)
    [voted] = [one.record for one in broker.get_deliveries(LEASE_TOPIC) if len(one.record.key) == KEY_BYTES]
    broker.append(replace(voted, value=value))
    broker.append(Record(LEASE_TOPIC, b"no vote's key", voted.value))

    async with open_holder(broker, tmp_path / "second.db") as signer:
        assert await signer.find_vote(VOTE.task_id, VOTE.attempt, INPUT_HASH) == VOTE


async def test_new_lease_holder_loads_earlier_votes_before_starting_work(broker: MemoryBroker, tmp_path: Path) -> None:
    async with open_holder(broker, tmp_path / "first.db") as first:
        await first.sign_vote(VOTE, INPUT_HASH)
    known = []
    consumer = broker.consumer(group="second", topics=[LEASE_TOPIC])
    candidate = Candidate(GROUP, consumer, lambda: broker.producer(fence=GROUP), Runtime("validator"))
    with open_log(tmp_path / "second.db") as vote_log:
        second = SharedSigner(make_signer(vote_log, load_backend("fast")), candidate.lease)

        with pytest.raises(Retry, match="lease_lost"):
            second.check_term()

        async def work(_over: asyncio.Event) -> None:
            second.check_term()
            known.append(await second.find_vote(VOTE.task_id, VOTE.attempt, INPUT_HASH))

        await within(run_in_terms(second, candidate, "validator", work))
    assert known == [VOTE]
