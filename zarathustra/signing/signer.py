"""Signs an operator's votes, evaluations and Kafka records. Votes go through slashing protection first."""

import asyncio
from collections.abc import Sequence
from typing import Protocol

from zarathustra.core import digests
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import (
    Attempt,
    BlsPublicKey,
    BlsSignature,
    EcdsaSignature,
    Evaluation,
    OperatorId,
    TaskId,
)
from zarathustra.core.vote import Vote
from zarathustra.signing.bls import BlsBackend
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.envelope import build_headers, sign_record, verify_envelope
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.vote_log import VoteLog


class RecordSigner(Protocol):
    """Interface for ECDSA-signing evaluations and Kafka records, for services that do not vote."""

    @property
    def operator_id(self) -> OperatorId:
        """The operator's ECDSA signing address."""

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        """Sign this operator's own evaluation. Raises Invalid(WRONG_PERFORMER) for another operator's."""

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        """Sign a Kafka record's value, exactly as it will be sent to `topic`."""


class Signer(RecordSigner, Protocol):
    """Interface for all of an operator's signatures, including BLS votes. All signatures are deterministic.

    The vote methods are async because they may wait for a disk or another process. ECDSA signing is local and takes
    microseconds.
    """

    async def sign_vote(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        """Sign a vote, unless it conflicts with an earlier vote on the same task, attempt and input hash.

        The vote is written to disk before it is signed. Repeating a vote returns the same signature. A conflicting vote
        raises Invalid(ALREADY_VOTED).
        """

    async def find_vote(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        """Return the vote that was signed for this task, attempt and input hash, or None."""


class EcdsaSigner:
    """Signs evaluations and Kafka records with a local ECDSA key, for services that do not need to vote."""

    def __init__(self, key: EcdsaSecretKey, domain: Domain) -> None:
        """Create a signer for `domain`, the EIP-712 domain of the AttestationCenter contract."""
        self._key = key
        self._domain = domain
        self._operator_id = OperatorId(compute_address(key))

    @property
    def operator_id(self) -> OperatorId:
        return self._operator_id

    @property
    def signing_key(self) -> EcdsaSecretKey:
        """The ECDSA key, from which the operator's key for sealed models is derived."""
        return self._key

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        if evaluation.performer != self._operator_id:
            raise Invalid(Reason.WRONG_PERFORMER, "the evaluation is another operator's")
        return sign_digest(self._key, digests.evaluation_digest(self._domain, evaluation))

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        return sign_record(self._key, self._domain, topic, value)


class LocalSigner:
    """A `Signer` that holds the BLS and ECDSA keys in this process.

    The caller is responsible for closing the slashing-protection database (`vote_log`).
    """

    def __init__(
        self,
        *,
        bls_key: BlsSecretKey,
        ecdsa_key: EcdsaSecretKey,
        domain: Domain,
        backend: BlsBackend,
        vote_log: VoteLog,
    ) -> None:
        """Create a signer for `domain`, the EIP-712 domain of the AttestationCenter contract.

        `vote_log` must be the slashing-protection database of `bls_key`.
        """
        self._bls_key = bls_key
        self._records = EcdsaSigner(ecdsa_key, domain)
        self._domain = domain
        self._backend = backend
        self._vote_log = vote_log
        self._public_key = backend.public_key(bls_key)

    @property
    def operator_id(self) -> OperatorId:
        return self._records.operator_id

    @property
    def signing_key(self) -> EcdsaSecretKey:
        return self._records.signing_key

    @property
    def public_key(self) -> BlsPublicKey:
        return self._public_key

    async def sign_vote(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        return await asyncio.to_thread(self._record_and_sign, vote, input_hash)

    async def find_vote(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        return await asyncio.to_thread(self._vote_log.find, task_id, attempt, input_hash)

    def has_voted(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> bool:
        """Return whether the slashing-protection database has a vote for this attempt.

        It blocks on disk I/O, so call it in a thread.
        """
        return self._vote_log.find(task_id, attempt, input_hash) is not None

    async def import_signed_votes(self, votes: Sequence[tuple[Vote, bytes]]) -> None:
        """Add votes that other processes signed with this key to the slashing-protection database.

        This signer then never signs a vote that conflicts with them. Each item is a (vote, input hash) pair.
        """
        await asyncio.to_thread(self._vote_log.learn, votes)

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        return self._records.sign_evaluation(evaluation)

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        return self._records.sign_envelope(topic, value)

    def has_signed(self, topic: str, value: bytes, signature: EcdsaSignature) -> bool:
        """Return whether `signature` is this operator's envelope signature for a Kafka record."""
        try:
            verify_envelope(topic, value, build_headers(self.operator_id, signature), self._domain)
        except Invalid:
            return False
        return True

    def _record_and_sign(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        """Record a vote and then sign it. In this order, a crash can lose a signature but never forget a vote."""
        self._vote_log.record(vote, input_hash)
        return self._backend.sign(self._bls_key, digests.vote_digest(self._domain, vote))
