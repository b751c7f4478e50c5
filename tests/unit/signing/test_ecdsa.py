"""Tests that ECDSA signatures are accepted only in the canonical form that other Ethereum tools use."""

import pytest
from eth_keys.datatypes import PrivateKey

from tests.kit.signing.values import DIGEST, KEYS
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Digest, EcdsaSignature
from zarathustra.signing.ecdsa import HALF_ORDER, compute_address, recover_address, sign_digest
from zarathustra.signing.keys import SECP256K1_ORDER, EcdsaSecretKey

SIGNATURE = sign_digest(KEYS.ecdsa, DIGEST)


def _signature(r: int, s: int, v: int) -> EcdsaSignature:
    return EcdsaSignature(r.to_bytes(32, "big") + s.to_bytes(32, "big") + bytes([v]))


R, S, V = int.from_bytes(SIGNATURE[:32], "big"), int.from_bytes(SIGNATURE[32:64], "big"), SIGNATURE[64]


def test_well_known_development_key_has_the_expected_address() -> None:
    key = EcdsaSecretKey(bytes.fromhex("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80"))
    assert compute_address(key).hex() == "f39fd6e51aad88f6f4ce6ab8827279cfffb92266"


def test_signature_matches_the_pure_python_library() -> None:
    reference = PrivateKey(KEYS.ecdsa.reveal()).sign_msg_hash(DIGEST)
    assert (reference.r, reference.s, reference.v + 27) == (R, S, V)


def test_signature_recovers_the_signer_only_for_the_signed_digest() -> None:
    assert recover_address(DIGEST, SIGNATURE) == compute_address(KEYS.ecdsa)
    assert recover_address(Digest(b"\x01" * 32), SIGNATURE) != compute_address(KEYS.ecdsa)


def test_signatures_always_have_a_low_s() -> None:
    for number in range(64):
        signature = sign_digest(KEYS.ecdsa, Digest(bytes([number]) * 32))
        assert int.from_bytes(signature[32:64], "big") <= SECP256K1_ORDER // 2


def test_largest_low_s_value_is_accepted() -> None:
    assert len(recover_address(DIGEST, _signature(R, HALF_ORDER, V))) == 20
    _assert_refused(_signature(R, HALF_ORDER + 1, V))


@pytest.mark.parametrize(
    "signature",
    [
        EcdsaSignature(b""),
        EcdsaSignature(SIGNATURE[:64]),
        EcdsaSignature(SIGNATURE + b"\0"),
        _signature(R, S, V - 27),
        _signature(R, S, 26),
        _signature(R, S, 29),
        _signature(R, 0, V),
        _signature(0, S, V),
        _signature(SECP256K1_ORDER, S, V),
        _signature(R, SECP256K1_ORDER, V),
        _signature(5, S, V),  # the curve has no point with x = 5
        # The high-s form recovers to the same address, so accepting it would give one record two valid signatures.
        _signature(R, SECP256K1_ORDER - S, 55 - V),
    ],
)
def test_malformed_signature_is_rejected(signature: EcdsaSignature) -> None:
    _assert_refused(signature)


@pytest.mark.parametrize("length", [0, 31, 33])
def test_digest_of_the_wrong_length_is_rejected(length: int) -> None:
    with pytest.raises(Invalid, match="digest"):
        sign_digest(KEYS.ecdsa, Digest(bytes(length)))
    with pytest.raises(Invalid, match="digest"):
        recover_address(Digest(bytes(length)), SIGNATURE)


def _assert_refused(signature: EcdsaSignature) -> None:
    with pytest.raises(Invalid, match=r"^bad_signature:"):
        recover_address(DIGEST, signature)
