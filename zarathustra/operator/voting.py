"""Slashing protection for replicas that share a voting key: only the leader votes, and it knows all prior votes.

    vote ─▶ conflicts with the database? ─▶ send to the lease topic ─▶ write to the database ─▶ sign
              └─ refused                      └─ lease lost: refused

The leader is elected on Kafka and holds a *lease*. The *lease topic* is the Kafka topic of that election. The replicas
are an operator's signers, or its validators if it has no signer. Each has its own slashing-protection database (the
vote log), so every vote is first sent to the lease topic, which only the holder can write. A new holder copies all
votes from the topic into its database before it signs anything. That also repairs a database that is new or was
restored from an old backup. A vote that the database already has costs only one lookup.

    key and choice: see `zarathustra/wire/votes.py`
    value: choice ‖ the operator's signature over topic, key and choice (65 bytes)

A newer release may append fields to a choice. Such votes still count, because ignoring one could lead to a conflicting
vote. All other records on the topic are ignored.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from zarathustra.bus.lease import Lease, Term
from zarathustra.bus.records import Record
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlsPublicKey, BlsSignature, EcdsaSignature, Evaluation, OperatorId, TaskId
from zarathustra.core.vote import Vote
from zarathustra.runtime.leader_election import Candidate
from zarathustra.signing.backends import load_backend
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_bls_keystore
from zarathustra.signing.signer import LocalSigner
from zarathustra.signing.vote_log import VoteLog
from zarathustra.wire.votes import CHOICE_BYTES, KEY_BYTES, decode_key, decode_vote, encode_choice, encode_key

SIGNATURE_BYTES: Final = 65


@dataclass(frozen=True)
class VotingKey:
    """The location of an operator's BLS voting key and of its slashing-protection database."""

    key_file: Path  # EIP-2335
    password: str = field(repr=False)
    vote_log_file: Path
    backend: str


@contextmanager
def open_voting_key(voting: VotingKey, signing_key: EcdsaSecretKey, domain: Domain) -> Iterator[LocalSigner]:
    """Load the operator's voting key and open its slashing-protection database for exclusive use."""
    backend = load_backend(voting.backend)
    bls_key = load_bls_keystore(voting.key_file, voting.password, backend)
    with VoteLog(voting.vote_log_file, backend.public_key(bls_key)) as vote_log:
        yield LocalSigner(bls_key=bls_key, ecdsa_key=signing_key, domain=domain, backend=backend, vote_log=vote_log)


class SharedSigner:
    """A vote signer for a key that several replicas share.

    It signs only while this replica is the elected leader, and after `take_over` has copied earlier leaders' votes.
    """

    def __init__(self, signer: LocalSigner, lease: Lease) -> None:
        self._signer = signer
        self._lease = lease
        self._taken_over: Term | None = None
        self._one_at_a_time = asyncio.Lock()  # two conflicting votes must not both pass the check
        lease.set_state_filter(self._select_new_votes)

    @property
    def operator_id(self) -> OperatorId:
        return self._signer.operator_id

    @property
    def public_key(self) -> BlsPublicKey:
        return self._signer.public_key

    async def take_over(self, term: Term) -> None:
        """Copy earlier leaders' votes into the local slashing-protection database. Call this on becoming leader."""
        async with self._one_at_a_time:
            await self._signer.import_signed_votes([_parse_vote(key, value) for key, value in term.state.items()])
            self._taken_over = term

    def check_term(self) -> None:
        """Raise Retry(LEASE_LOST) unless this replica is the leader and has copied the earlier leaders' votes."""
        term = self._lease.term
        if term is None or term is not self._taken_over:
            raise Retry(Reason.LEASE_LOST, "this process does not vote now")

    async def sign_vote(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        """Record a vote in Kafka, so that a later leader cannot sign a conflicting one, and then sign it.

        Only the leader among the replicas can record a vote. Any other replica gets Retry(LEASE_LOST).
        """
        async with self._one_at_a_time:
            if await self.find_vote(vote.task_id, vote.attempt, input_hash) is None:
                self.check_term()  # no await between this and `send`: the next term may know another vote
                await self._lease.send([self._build_record(vote, input_hash)])
            return await self._signer.sign_vote(vote, input_hash)

    async def find_vote(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        return await self._signer.find_vote(task_id, attempt, input_hash)

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        return self._signer.sign_evaluation(evaluation)

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        return self._signer.sign_envelope(topic, value)

    def _build_record(self, vote: Vote, input_hash: bytes) -> Record:
        """Build the signed Kafka record of a vote, so that a replica that takes over after a failover knows it."""
        key, choice = encode_key(vote.task_id, vote.attempt, input_hash), encode_choice(vote)
        return Record(self._lease.topic, key, choice + self.sign_envelope(self._lease.topic, key + choice))

    async def _select_new_votes(self, records: Sequence[Record]) -> Sequence[Record]:
        """Return the records of our own votes that the local slashing-protection database lacks."""
        return await asyncio.to_thread(lambda: [record for record in records if self._is_new_vote(record)])

    def _is_new_vote(self, record: Record) -> bool:
        key, choice, signature = record.key, record.value[:-SIGNATURE_BYTES], record.value[-SIGNATURE_BYTES:]
        has_vote = len(key) == KEY_BYTES and len(choice) >= CHOICE_BYTES
        if not has_vote or self._signer.has_voted(*decode_key(key)):
            return False
        return self._signer.has_signed(record.topic, key + choice, EcdsaSignature(signature))


async def run_in_terms(
    signer: SharedSigner, candidate: Candidate, role: str, run: Callable[[asyncio.Event], Awaitable[object]]
) -> None:
    """Call `run` each time this replica becomes the leader, after catching up on earlier leaders' votes.

    `candidate` must own the signer's lease. `role` names the election in `/readyz`. Errors from `run` propagate.
    """

    async def take_over_and_run(term: Term, over: asyncio.Event) -> None:
        await signer.take_over(term)
        await run(over)

    await candidate.run(role, take_over_and_run)


def _parse_vote(key: bytes, value: bytes) -> tuple[Vote, bytes]:
    """Decode a vote and its input hash from the Kafka record in which a leader stored them."""
    return decode_vote(key, value[:CHOICE_BYTES])
