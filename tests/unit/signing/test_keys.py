"""Tests that secret keys must be valid scalars, and never appear in messages or reprs."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey, SecretKey

KEY_TYPES: list[type[SecretKey]] = [BlsSecretKey, EcdsaSecretKey]


@pytest.mark.parametrize("key_type", KEY_TYPES)
def test_secret_key_outside_the_group_range_is_rejected(key_type: type[SecretKey]) -> None:
    for value in (-1, 0, key_type.ORDER, key_type.ORDER + 1):
        with pytest.raises(Invalid, match=r"^bad_key:"):
            key_type.from_int(value)
    for raw in (b"", bytes(32), b"\x01" * 31, b"\x01" * 33, key_type.ORDER.to_bytes(32, "big"), b"\xff" * 32):
        with pytest.raises(Invalid, match=r"^bad_key:"):
            key_type(raw)


@pytest.mark.parametrize("key_type", KEY_TYPES)
def test_smallest_and_largest_valid_secret_keys_are_accepted(key_type: type[SecretKey]) -> None:
    for value in (1, key_type.ORDER - 1):
        assert key_type.from_int(value).reveal() == value.to_bytes(32, "big")


@pytest.mark.parametrize("key_type", KEY_TYPES)
def test_secret_key_is_hidden_in_every_string_representation(key_type: type[SecretKey]) -> None:
    key = key_type(b"\x42" * 32)
    for text in (repr(key), str(key), f"{key}", f"{key!r}", str([key]), str({"key": key})):
        assert "***" in text
        assert "42" not in text
        assert "BBB" not in text  # how Python prints b"\x42"


@pytest.mark.parametrize("key_type", KEY_TYPES)
def test_error_for_an_invalid_secret_key_does_not_contain_it(key_type: type[SecretKey]) -> None:
    with pytest.raises(Invalid) as caught:
        key_type(b"\xff" * 32)
    assert "ff" not in str(caught.value).replace("off", "")
    assert "255" not in str(caught.value)


@pytest.mark.parametrize("key_type", KEY_TYPES)
def test_generated_keys_differ(key_type: type[SecretKey]) -> None:
    assert key_type.generate() != key_type.generate()
