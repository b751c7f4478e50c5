"""Tests that a record's signed envelope is valid only for its operator, topic, payload, chain and contract."""

from dataclasses import replace

import pytest

from tests.kit.chain.deployment import DOMAIN
from tests.kit.signing.values import KEYS
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Address, EcdsaSignature, OperatorId
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.envelope import build_headers, sign_record, verify_envelope
from zarathustra.signing.keys import SECP256K1_ORDER, EcdsaSecretKey

TOPIC, VALUE = "attestations.v1", b"the bytes as sent"
OPERATOR = OperatorId(compute_address(KEYS.ecdsa))
SIGNATURE = sign_record(KEYS.ecdsa, DOMAIN, TOPIC, VALUE)
HEADERS = build_headers(OPERATOR, SIGNATURE)


def test_valid_envelope_identifies_the_operator() -> None:
    assert verify_envelope(TOPIC, VALUE, HEADERS, DOMAIN) == OPERATOR


def test_unrelated_headers_are_ignored() -> None:
    assert verify_envelope(TOPIC, VALUE, {**HEADERS, "type": b"Attestation"}, DOMAIN) == OPERATOR


@pytest.mark.parametrize("value", [b"", VALUE + b"\0", VALUE[:-1]])
def test_record_with_a_tampered_value_is_rejected(value: bytes) -> None:
    _assert_refused(value=value)


def test_envelope_replayed_on_another_topic_chain_or_contract_is_rejected() -> None:
    _assert_refused(topic="evaluations.v1")
    with pytest.raises(Invalid):
        verify_envelope(TOPIC, VALUE, HEADERS, replace(DOMAIN, chain_id=1))
    with pytest.raises(Invalid):
        verify_envelope(TOPIC, VALUE, HEADERS, replace(DOMAIN, verifying_contract=Address(b"\x01" * 20)))


def test_envelope_claimed_by_another_operator_is_rejected() -> None:
    thief = OperatorId(compute_address(EcdsaSecretKey.from_int(2)))
    _assert_refused(headers=build_headers(thief, SIGNATURE))


def test_envelope_signed_for_another_operator_is_rejected() -> None:
    own = sign_record(EcdsaSecretKey.from_int(2), DOMAIN, TOPIC, VALUE)
    _assert_refused(headers=build_headers(OPERATOR, own))


@pytest.mark.parametrize("name", ["operator", "signature"])
def test_missing_or_wrong_length_header_is_rejected(name: str) -> None:
    _assert_refused(headers={key: value for key, value in HEADERS.items() if key != name})
    for value in (b"", HEADERS[name][:-1], HEADERS[name] + b"\0"):
        _assert_refused(headers={**HEADERS, name: value})


def test_malleated_high_s_signature_is_rejected() -> None:
    s = SECP256K1_ORDER - int.from_bytes(SIGNATURE[32:64], "big")
    twin = EcdsaSignature(SIGNATURE[:32] + s.to_bytes(32, "big") + bytes([55 - SIGNATURE[64]]))
    _assert_refused(headers=build_headers(OPERATOR, twin))


def _assert_refused(*, topic: str = TOPIC, value: bytes = VALUE, headers: dict[str, bytes] = HEADERS) -> None:
    with pytest.raises(Invalid, match=r"^bad_envelope:"):
        verify_envelope(topic, value, headers, DOMAIN)
