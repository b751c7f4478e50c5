"""One voting key, several processes: the one that holds the lease votes, and knows all votes of those before it.

    vote ─▶ the vote log has another one? ─▶ on the lease's topic ─▶ in the vote log ─▶ signed
              └─ refused                       └─ the term is over: refused

The processes are an operator's signers, or its validators where it has none. Each may have another disk, and with it
another vote log. So each vote is first sent to the lease's topic, which only the holder can write. A new holder copies
all votes on it into its own log before it signs anything. That also fills a log that is new, or was restored from an
old copy. What its log has already costs it one look each, however much the operator ever voted.

    key and choice: `zarathustra/wire/votes.py`
    value: choice ‖ the operator's signature of topic, key and choice (65 bytes)

A later release may append to a choice. Its votes count here all the same: who left one out could contradict it.

Whatever else is on the topic is no vote of ours, and is left out.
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
    """Where an operator's voting key is, and the log of its votes."""

    key_file: Path  # EIP-2335
    password: str = field(repr=False)
    vote_log_file: Path
    backend: str


@contextmanager
def open_voting_key(voting: VotingKey, signing_key: EcdsaSecretKey, domain: Domain) -> Iterator[LocalSigner]:
    """Open the operator's signer: its keys and its vote log, which no other process may use meanwhile."""
    backend = load_backend(voting.backend)
    bls_key = load_bls_keystore(voting.key_file, voting.password, backend)
    with VoteLog(voting.vote_log_file, backend.public_key(bls_key)) as vote_log:
        yield LocalSigner(bls_key=bls_key, ecdsa_key=signing_key, domain=domain, backend=backend, vote_log=vote_log)


class SharedSigner:
    """`Signer` whose voting key other processes have too. Votes only while `lease` is held, and after `take_over`."""

    def __init__(self, signer: LocalSigner, lease: Lease) -> None:
        self._signer = signer
        self._lease = lease
        self._taken_over: Term | None = None
        self._one_at_a_time = asyncio.Lock()  # contradictory votes must not both be found new
        lease.keep_only(self._choose_news)

    @property
    def operator_id(self) -> OperatorId:
        return self._signer.operator_id

    @property
    def public_key(self) -> BlsPublicKey:
        return self._signer.public_key

    async def take_over(self, term: Term) -> None:
        """Copy the votes of earlier holders into this process's vote log. Call it first in each term."""
        async with self._one_at_a_time:
            await self._signer.learn_votes([_parse_vote(key, value) for key, value in term.state.items()])
            self._taken_over = term

    def check_term(self) -> None:
        """Raise Retry(LEASE_LOST) unless this process holds the lease and has taken over."""
        term = self._lease.term
        if term is None or term is not self._taken_over:
            raise Retry(Reason.LEASE_LOST, "this process does not vote now")

    async def sign_vote(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        """See `Signer`. Raises Retry(LEASE_LOST) when another process votes now."""
        async with self._one_at_a_time:
            if await self.find_vote(vote.task_id, vote.attempt, input_hash) is None:
                self.check_term()  # with no wait before `send`: a next term may know of another vote
                await self._lease.send([self._build_record(vote, input_hash)])
            return await self._signer.sign_vote(vote, input_hash)

    async def find_vote(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        return await self._signer.find_vote(task_id, attempt, input_hash)

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        return self._signer.sign_evaluation(evaluation)

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        return self._signer.sign_envelope(topic, value)

    def _build_record(self, vote: Vote, input_hash: bytes) -> Record:
        """Build the record that tells later holders of a vote."""
        key, choice = encode_key(vote.task_id, vote.attempt, input_hash), encode_choice(vote)
        return Record(self._lease.topic, key, choice + self.sign_envelope(self._lease.topic, key + choice))

    async def _choose_news(self, records: Sequence[Record]) -> Sequence[Record]:
        """Return the votes of ours that are not in this process's vote log yet."""
        return await asyncio.to_thread(lambda: [record for record in records if self._is_news(record)])

    def _is_news(self, record: Record) -> bool:
        key, choice, signature = record.key, record.value[:-SIGNATURE_BYTES], record.value[-SIGNATURE_BYTES:]
        has_vote = len(key) == KEY_BYTES and len(choice) >= CHOICE_BYTES
        if not has_vote or self._signer.has_voted(*decode_key(key)):
            return False
        return self._signer.has_signed(record.topic, key + choice, EcdsaSignature(signature))


async def run_in_terms(
    signer: SharedSigner, candidate: Candidate, role: str, run: Callable[[asyncio.Event], Awaitable[object]]
) -> None:
    """Run in each term of this process, until its event is set. `candidate` has the signer's lease.

    `role` and raises: as `Candidate.run`.
    """

    async def work(term: Term, over: asyncio.Event) -> None:
        await signer.take_over(term)
        await run(over)

    await candidate.run(role, work)


def _parse_vote(key: bytes, value: bytes) -> tuple[Vote, bytes]:
    """Return the vote in a record of ours, and its input hash."""
    return decode_vote(key, value[:CHOICE_BYTES])
