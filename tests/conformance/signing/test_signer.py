"""Conformance tests for every `Signer`. To test a new implementation, add it to the fixture."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DOMAIN
from tests.kit.signing.certificates import make_certificates
from tests.kit.signing.holders import ask_at, open_broker, open_desk, open_holder
from tests.kit.signing.values import INPUT_HASH, KEYS, make_evaluation, make_signer, make_vote, open_log
from zarathustra.core import digests
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlsSignature, OperatorId
from zarathustra.core.vote import Vote
from zarathustra.signing.backends import load_backend
from zarathustra.signing.ecdsa import compute_address, recover_address
from zarathustra.signing.envelope import build_headers, verify_envelope
from zarathustra.signing.signer import EcdsaSigner, RecordSigner, Signer

FAST = load_backend("fast")
PUBLIC_KEY = FAST.public_key(KEYS.bls)


SIGNERS = ("local-fast", "local-py_ecc", "remote-unix", "remote-tls")


@asynccontextmanager
async def open_signer(kind: str, directory: Path) -> AsyncIterator[Signer]:
    place, _, how = kind.partition("-")
    if place == "local":
        with open_log(directory / "votes.db") as log:
            yield make_signer(log, load_backend(how))
        return
    certificates = make_certificates(directory) if how == "tls" else None
    listen = f"unix:{directory}/signer" if certificates is None else "tcp:127.0.0.1:0"
    async with (
        open_holder(open_broker(), directory / "votes.db") as holder,
        open_desk(holder, listen, certificates) as address,
    ):
        yield ask_at(address, certificates=certificates)


@pytest.fixture(params=["ecdsa", "local-fast", "remote-unix"])
async def record_signer(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[RecordSigner]:
    """Yield each implementation of `RecordSigner`, including those that cannot sign votes."""
    if request.param == "ecdsa":
        yield EcdsaSigner(KEYS.ecdsa, DOMAIN)
        return
    async with open_signer(request.param, tmp_path) as signer:
        yield signer


@pytest.fixture(params=SIGNERS)
async def signer(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Signer]:
    async with open_signer(request.param, tmp_path) as signer:
        yield signer


async def test_vote_signature_verifies_under_the_public_key(signer: Signer) -> None:
    vote = make_vote()
    signature = await signer.sign_vote(vote, INPUT_HASH)
    FAST.verify(PUBLIC_KEY, digests.vote_digest(DOMAIN, vote), signature)


async def test_signing_the_same_vote_twice_gives_the_same_signature(signer: Signer) -> None:
    first = await signer.sign_vote(make_vote(), INPUT_HASH)
    assert await signer.sign_vote(make_vote(), INPUT_HASH) == first


async def test_conflicting_vote_is_rejected(signer: Signer) -> None:
    await signer.sign_vote(make_vote(), INPUT_HASH)
    for other in (make_vote(approved=False), make_vote(evaluation=2)):
        with pytest.raises(Invalid) as caught:
            await signer.sign_vote(other, INPUT_HASH)
        assert caught.value.reason is Reason.ALREADY_VOTED


async def test_different_vote_is_signed_after_a_reorg_changes_the_input_hash(signer: Signer) -> None:
    await signer.sign_vote(make_vote(), INPUT_HASH)
    other = make_vote(approved=False)
    signature = await signer.sign_vote(other, b"\x20" * 32)
    FAST.verify(PUBLIC_KEY, digests.vote_digest(DOMAIN, other), signature)


async def test_only_one_of_concurrent_conflicting_votes_is_signed(signer: Signer) -> None:
    votes = [make_vote(evaluation=number) for number in (1, 2, 3)] * 2
    answers = await asyncio.gather(*(_try_to_sign(signer, vote) for vote in votes))

    signed = {(vote.evaluation_hash, answer) for vote, answer in zip(votes, answers, strict=True) if answer}
    assert len(signed) == 1


async def test_vote_is_found_only_after_it_is_signed(signer: Signer) -> None:
    vote = make_vote(approved=False)
    assert await signer.find_vote(vote.task_id, vote.attempt, INPUT_HASH) is None
    await signer.sign_vote(vote, INPUT_HASH)
    assert await signer.find_vote(vote.task_id, vote.attempt, INPUT_HASH) == vote


async def test_input_hash_of_the_wrong_length_is_rejected(signer: Signer) -> None:
    with pytest.raises(Invalid):
        await signer.sign_vote(make_vote(), b"short")


def test_evaluation_signature_recovers_to_the_operator(record_signer: RecordSigner) -> None:
    evaluation = make_evaluation(record_signer.operator_id)
    signature = record_signer.sign_evaluation(evaluation)
    recovered = recover_address(digests.evaluation_digest(DOMAIN, evaluation), signature)
    assert OperatorId(recovered) == record_signer.operator_id


def test_evaluation_of_another_performer_is_not_signed(record_signer: RecordSigner) -> None:
    with pytest.raises(Invalid) as caught:
        record_signer.sign_evaluation(make_evaluation(OperatorId(b"\x0f" * 20)))
    assert caught.value.reason is Reason.WRONG_PERFORMER


def test_verified_envelope_identifies_the_operator(record_signer: RecordSigner) -> None:
    signature = record_signer.sign_envelope("evaluations.v1", b"value")
    headers = build_headers(record_signer.operator_id, signature)
    assert verify_envelope("evaluations.v1", b"value", headers, DOMAIN) == record_signer.operator_id


def test_operator_id_is_the_address_of_its_key(record_signer: RecordSigner) -> None:
    assert record_signer.operator_id == OperatorId(compute_address(KEYS.ecdsa))


async def _try_to_sign(signer: Signer, vote: Vote) -> BlsSignature | None:
    try:
        return await signer.sign_vote(vote, INPUT_HASH)
    except Invalid:
        return None
