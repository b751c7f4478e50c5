"""Deterministic protobuf serialization, used for every message."""

from google.protobuf.message import Message


def serialize(message: Message) -> bytes:
    """Serialize a protobuf message so that equal messages give equal bytes, even if they contain maps."""
    return message.SerializeToString(deterministic=True)
