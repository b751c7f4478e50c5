"""Tests that the fast BLS backend and the standard ciphersuite API reproduce py_ecc's vectors in `bls.json`."""

import json
from typing import Any

import pytest
from py_arkworks_bls12381 import G2Point
from py_ecc.bls.ciphersuites import G2ProofOfPossession

from tests.golden.make_bls import GOLDEN_FILE, build_vectors
from zarathustra.core.errors import Invalid
from zarathustra.core.types import BlsPublicKey, BlsSignature, Digest
from zarathustra.signing.backends import load_backend
from zarathustra.signing.bls import POSSESSION_TAG, VOTE_TAG
from zarathustra.signing.eip2537 import pad_coordinates
from zarathustra.signing.keys import BlsSecretKey

GOLDEN: dict[str, list[dict[str, Any]]] = json.loads(GOLDEN_FILE.read_text())
FAST = load_backend("fast")


def test_golden_file_matches_a_rebuild_with_py_ecc() -> None:
    assert build_vectors(load_backend("py_ecc")) == GOLDEN


def test_golden_file_matches_a_rebuild_with_the_fast_backend() -> None:
    assert build_vectors(FAST) == GOLDEN


@pytest.mark.parametrize("vector", GOLDEN["vote"])
def test_vote_signature_matches_the_standard_ciphersuite(vector: dict[str, Any]) -> None:
    """The standard ciphersuite's `Sign` uses the same domain separation tag as our votes."""
    secret = int(vector["secret"], 16)
    assert bytes(G2ProofOfPossession.SkToPk(secret)) == _raw(vector, "key")
    assert bytes(G2ProofOfPossession.Sign(secret, _raw(vector, "digest"))) == _raw(vector, "signature")


@pytest.mark.parametrize(
    "vector,tag",
    [(vector, VOTE_TAG) for vector in GOLDEN["vote"]] + [(vector, POSSESSION_TAG) for vector in GOLDEN["possession"]],
)
def test_hash_to_curve_matches_the_native_library(vector: dict[str, Any], tag: bytes) -> None:
    point = G2Point.hash_to_curve(_raw(vector, "digest"), tag)
    assert pad_coordinates(point.to_xy_bytes_be()) == _raw(vector, "hashedEip2537")


@pytest.mark.parametrize("vector", GOLDEN["vote"] + GOLDEN["aggregate"])
def test_fast_backend_verifies_the_vote_signature(vector: dict[str, Any]) -> None:
    key, digest = BlsPublicKey(_raw(vector, "key")), Digest(_raw(vector, "digest"))
    FAST.verify(key, digest, BlsSignature(_raw(vector, "signature")))
    assert FAST.g1_to_eip2537(key) == _raw(vector, "keyEip2537")
    assert FAST.g2_from_eip2537(_raw(vector, "signatureEip2537")) == _raw(vector, "signature")


@pytest.mark.parametrize("vector", GOLDEN["possession"])
def test_proof_of_possession_verifies_only_as_a_proof(vector: dict[str, Any]) -> None:
    key, digest = BlsPublicKey(_raw(vector, "key")), Digest(_raw(vector, "digest"))
    proof = BlsSignature(_raw(vector, "signature"))
    assert FAST.prove_possession(BlsSecretKey(_raw(vector, "secret")), digest) == proof
    FAST.verify_possession(key, digest, proof)
    with pytest.raises(Invalid):
        FAST.verify(key, digest, proof)


@pytest.mark.parametrize("backend_name", ["fast", "py_ecc"])
@pytest.mark.parametrize("vector", GOLDEN["invalid"], ids=lambda vector: str(vector["why"]))
def test_invalid_test_vector_fails_verification(vector: dict[str, Any], backend_name: str) -> None:
    backend = load_backend(backend_name)
    with pytest.raises(Invalid):
        backend.verify(
            backend.g1_from_eip2537(_raw(vector, "keyEip2537")),
            Digest(_raw(vector, "digest")),
            backend.g2_from_eip2537(_raw(vector, "signatureEip2537")),
        )


def _raw(vector: dict[str, Any], name: str) -> bytes:
    return bytes.fromhex(vector[name][2:])
