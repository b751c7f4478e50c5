"""Protobuf varint encoding, for code that reads or writes fields without the protobuf runtime."""


def encode_varint(value: int) -> bytes:
    """Encode a non-negative integer as a varint: seven bits per byte, lowest first, with a continuation bit."""
    encoded = bytearray()
    while value > 0x7F:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def decode_varint(data: bytes | bytearray, start: int) -> tuple[int, int]:
    """Return the varint at `start`, and the position after it. Raises ValueError if it is cut off or too long."""
    value = 0
    for index, byte in enumerate(data[start : start + 10]):
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, start + index + 1
    raise ValueError("malformed varint")
