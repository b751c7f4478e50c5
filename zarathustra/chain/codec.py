"""ABI encoding and decoding with eth_abi, which is imported on first use so that offline commands start quickly."""

# mypy: allow-untyped-calls

from collections.abc import Sequence
from functools import cache, lru_cache
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from eth_abi.codec import ABICodec

MAX_CACHED_BYTES: Final = 2_048


class CodecError(ValueError):
    """A value does not fit its ABI type, or data is not a valid encoding of the expected types."""


def encode(types: Sequence[str], values: Sequence[Any]) -> bytes:
    """Return Solidity's `abi.encode(values)`. Raises CodecError if a value does not fit its type."""
    from eth_abi.exceptions import EncodingError

    try:
        return _build_codec().encode(types, values)
    except EncodingError as error:
        raise CodecError(str(error)) from error


def decode(types: Sequence[str], data: bytes) -> tuple[Any, ...]:
    """Decode ABI data. Addresses become hex strings; structs and arrays become tuples. Raises CodecError."""
    return (_decode_cached if len(data) <= MAX_CACHED_BYTES else _decode)(tuple(types), bytes(data))


def _decode(types: tuple[str, ...], data: bytes) -> tuple[Any, ...]:
    from eth_abi.exceptions import DecodingError

    try:
        return _build_codec().decode(types, data)
    except (DecodingError, OverflowError) as error:  # OverflowError: a length that no buffer can have
        raise CodecError(str(error)) from error


# A call's result is decoded to validate it and again to use it, and services poll the same views at every block.
_decode_cached = lru_cache(maxsize=256)(_decode)


@cache
def _build_codec() -> "ABICodec":
    """Build eth_abi's codec with two changes.

    A `bytesN` value that is too short is rejected instead of padded. Invalid UTF-8 in a `string` is replaced instead of
    rejected: Solidity does not validate strings, and one bad byte in a user's event must not stop the indexer.
    """
    from eth_abi.codec import ABICodec
    from eth_abi.decoding import StringDecoder
    from eth_abi.encoding import BytesEncoder
    from eth_abi.registry import BaseEquals, registry

    class UnpaddedBytesEncoder(BytesEncoder):
        def validate_value(self, value: Any) -> None:
            super().validate_value(value)
            if 8 * len(value) != self.value_bit_size:
                self.invalidate_value(value, msg="too few bytes")

    coders = registry.copy()
    coders.unregister_encoder("bytes<M>")
    coders.register_encoder(BaseEquals("bytes", with_sub=True), UnpaddedBytesEncoder, label="bytes<M>")
    coders.unregister_decoder("string")
    coders.register_decoder("string", StringDecoder(handle_string_errors="replace"))
    return ABICodec(coders)
