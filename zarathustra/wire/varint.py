"""Protobuf varint encoding, for code that writes fields without the protobuf runtime."""


def encode_varint(value: int) -> bytes:
    """Encode a non-negative integer as a varint: seven bits per byte, lowest first, with a continuation bit."""
    encoded = bytearray()
    while value > 0x7F:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)
