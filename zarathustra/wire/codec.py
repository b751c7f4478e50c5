"""Generic protobuf codec for core dataclasses, which match their messages by class name and field names.

A field added to both the dataclass and the message needs no other change. A field on only one side fails the golden
test. Integers over 64 bits are encoded as big-endian bytes.
"""

import dataclasses
import types
from collections.abc import Callable, Mapping
from enum import IntEnum
from functools import cache
from typing import Any, Union, get_args, get_origin, get_type_hints

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.unknown_fields import UnknownFieldSet

from zarathustra.core import events, messages
from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.reasons import Reason
from zarathustra.v1 import attestations_pb2, certificates_pb2, chain_events_pb2, evaluations_pb2
from zarathustra.wire.serialize import serialize

_MODULES = (chain_events_pb2, evaluations_pb2, attestations_pb2, certificates_pb2)

# The size of uint256. An attacker could send a longer integer, and Python raises ValueError when it formats one with
# thousands of digits, so logging it would crash the service.
MAX_INTEGER_BYTES = 32


def encode(value: object) -> bytes:
    """Serialize a core value to protobuf deterministically."""
    return serialize(_to_message(value))


def decode(record_type: str, data: bytes) -> events.ChainEvent | events.Retracted | messages.Message:
    """Parse the protobuf payload of a Kafka record, given its `type` header.

    Raises Invalid(UNPARSABLE) if it is malformed.

    Raises Unknown(UNKNOWN_TYPE) for a record type, event kind or enum member that a newer release added.
    """
    value_class = RECORD_TYPES.get(record_type)
    if value_class is None:
        raise Unknown(Reason.UNKNOWN_TYPE, "decode record", type=record_type[:64])
    value: events.ChainEvent | events.Retracted | messages.Message = decode_as(value_class, data)
    return value


def decode_as[T](value_class: type[T], data: bytes) -> T:
    """Parse protobuf bytes into an instance of `value_class`. Raises Invalid(UNPARSABLE)."""
    message = _message_class(value_class.__name__)()
    try:
        message.ParseFromString(data)
    except DecodeError as error:
        raise Invalid(Reason.UNPARSABLE, "parse protobuf", type=value_class.__name__) from error
    return _from_message(value_class, message)


def decode_event(data: bytes) -> events.ChainEvent:
    """Parse a stored chain event. A kind from a newer release becomes a `LaterFact`, which `encode` round-trips."""
    try:
        return decode_as(events.ChainEvent, data)
    except Unknown:
        message = chain_events_pb2.ChainEvent.FromString(data)
        place = {name: read(message) for name, read in _field_readers(events.ChainEvent).items() if name != "fact"}
        return events.ChainEvent(**place, fact=events.LaterFact(data))  # type: ignore[arg-type]  # no reader matches it


def record_type(value: object) -> str:
    """Return the `type` header for the Kafka record that carries `value`."""
    return type(value).__name__


RECORD_TYPES: Mapping[str, type] = {
    value_class.__name__: value_class
    for value_class in (events.ChainEvent, events.Retracted, *get_args(messages.Message))
}


# ---- value to message


def _to_message(value: Any) -> Message:
    message = _message_class(type(value).__name__)()
    _fill_message(message, value)
    return message


def _fill_message(message: Message, value: Any) -> None:
    if isinstance(getattr(value, "fact", None), events.LaterFact):
        message.MergeFromString(value.fact.event)
        return
    for name, write in _field_writers(type(value)):  # type: ignore[arg-type]  # classes are hashable
        write(message, getattr(value, name))


@cache
def _field_writers(value_class: type) -> tuple[tuple[str, Callable[[Message, Any], None]], ...]:
    descriptor = _message_class(value_class.__name__).DESCRIPTOR
    return tuple((field.name, _build_field_writer(descriptor, field.name)) for field in dataclasses.fields(value_class))


def _build_field_writer(descriptor: Any, name: str) -> Callable[[Message, Any], None]:
    """Return a function that sets one message field. A union in the dataclass maps to a oneof in the message."""
    oneof = descriptor.oneofs_by_name.get(name)
    if oneof is not None:
        choices = {field.message_type.name: field.name for field in oneof.fields if field.message_type is not None}
        return lambda message, item: _fill_nested(message, choices[type(item).__name__], item)
    kind = descriptor.fields_by_name[name].type
    if kind == FieldDescriptor.TYPE_MESSAGE:
        return lambda message, item: _fill_nested(message, name, item)
    if kind == FieldDescriptor.TYPE_BYTES:
        return lambda message, item: setattr(message, name, _int_to_bytes(item) if isinstance(item, int) else item)
    return lambda message, item: setattr(message, name, item)


def _fill_nested(message: Message, name: str, item: Any) -> None:
    nested = getattr(message, name)
    nested.SetInParent()  # without this, an empty message would not be set in its oneof
    _fill_message(nested, item)


def _int_to_bytes(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8, "big")


# ---- message to value


def _from_message[T](value_class: type[T], message: Message) -> T:
    readers = _field_readers(value_class)  # type: ignore[arg-type]  # classes are hashable
    try:
        return value_class(**{name: read(message) for name, read in readers.items()})
    except ValueError as error:
        raise Invalid(Reason.UNPARSABLE, "read message", type=value_class.__name__, cause=error) from error


@cache
def _field_readers(value_class: type) -> dict[str, Callable[[Message], Any]]:
    hints = get_type_hints(value_class)
    return {field.name: _build_field_reader(field.name, hints[field.name]) for field in dataclasses.fields(value_class)}


def _build_field_reader(name: str, hint: Any) -> Callable[[Message], Any]:
    kind = _plain_type(hint)
    if get_origin(kind) in (Union, types.UnionType):
        return lambda message: _read_oneof(message, name, get_args(kind))
    if dataclasses.is_dataclass(kind) and isinstance(kind, type):
        return lambda message: _from_message(kind, getattr(message, name))
    if issubclass(kind, IntEnum):
        return lambda message: _read_enum_member(kind, getattr(message, name))
    if kind is int:
        return lambda message: _read_int(getattr(message, name))
    return lambda message: getattr(message, name)


def _read_oneof(message: Message, name: str, choices: tuple[type, ...]) -> Any:
    chosen = message.WhichOneof(name)
    if chosen is None and len(UnknownFieldSet(message)):
        raise Unknown(Reason.UNKNOWN_TYPE, f"read {name}: a later release may have added its kind")
    if chosen is None:
        raise Invalid(Reason.UNPARSABLE, f"read {name}: no known choice is set")
    nested = getattr(message, chosen)
    value_class = next(choice for choice in choices if choice.__name__ == nested.DESCRIPTOR.name)
    return _from_message(value_class, nested)


def _read_enum_member(kind: type[IntEnum], number: int) -> IntEnum:
    try:
        return kind(number)
    except ValueError as error:
        raise Unknown(Reason.UNKNOWN_TYPE, f"read {kind.__name__}", number=number) from error


def _read_int(value: int | bytes) -> int:
    if isinstance(value, bytes) and len(value) > MAX_INTEGER_BYTES:
        raise Invalid(Reason.UNPARSABLE, "integer is too long", length=len(value))
    return int.from_bytes(value, "big") if isinstance(value, bytes) else value


def _plain_type(hint: Any) -> Any:
    """Unwrap NewType aliases to get the underlying runtime type."""
    while hasattr(hint, "__supertype__"):
        hint = hint.__supertype__
    return hint


@cache
def _message_class(name: str) -> type[Message]:
    for module in _MODULES:
        if hasattr(module, name):
            return getattr(module, name)  # type: ignore[no-any-return]
    raise KeyError(f"no message named {name}")
