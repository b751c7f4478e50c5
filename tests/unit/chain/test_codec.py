"""Tests for our non-default eth_abi settings, and for how its errors are reported."""

import pytest

from zarathustra.chain.codec import CodecError, decode, encode


@pytest.mark.parametrize("name, value", [("bytes4", b"abc"), ("bytes32[]", [b""]), ("uint8", 256), ("uint8", True)])
def test_encoding_a_value_that_does_not_fit_raises(name: str, value: object) -> None:
    """If short bytes were padded, two different values would have the same hash."""
    with pytest.raises(CodecError):
        encode([name], [value])


def test_invalid_utf8_is_decoded_with_replacement_characters() -> None:
    assert decode(["(string)"], encode(["(bytes)"], [(b"a\xff",)])) == (("a\ufffd",),)


@pytest.mark.parametrize("name", ["bytes", "string", "uint8[]", "bytes[]"])
@pytest.mark.parametrize("length", [33, 2**40, 2**63, 2**256 - 1])
def test_decoding_a_length_beyond_the_data_raises(name: str, length: int) -> None:
    with pytest.raises(CodecError):
        decode([name], encode(["uint256"] * 3, [32, length, 32]))
