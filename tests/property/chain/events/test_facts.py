"""Property tests that the indexer's fast log decoders accept the same logs as eth_abi and decode them alike."""

from typing import Any

from eth_abi.abi import encode
from hypothesis import given
from hypothesis import strategies as st

from zarathustra.chain.abi import CONTRACTS, FACT_CLASSES, Entry, decode_fact, load_abi
from zarathustra.chain.events.facts import build_fact_decoder
from zarathustra.core.errors import Retry
from zarathustra.core.events import Fact

EVENTS = [entry for name in CONTRACTS for entry in load_abi(name).events.values() if entry.name in FACT_CLASSES]
VALUES: dict[str, st.SearchStrategy[Any]] = {
    "address": st.binary(min_size=20, max_size=20),
    "bool": st.booleans(),
    "bytes32": st.binary(min_size=32, max_size=32),
    "bytes": st.binary(max_size=70),
    "string": st.text(max_size=40),
    "uint8": st.integers(0, 1),  # mostly enums, whose first members exist
    **{f"uint{bits}": st.integers(0, 2**bits - 1) for bits in (32, 40, 64, 96, 128, 256)},
    "int64": st.integers(-(2**63), 2**63 - 1),
}


@st.composite
def draw_log(draw: st.DrawFn, *, is_whole: bool = False) -> tuple[Entry, list[bytes], bytes]:
    """Generate an event log. Unless `is_whole` is set, it may be truncated or have one corrupted byte."""
    entry = draw(st.sampled_from([entry for entry in EVENTS if entry.name != "ProjectCreated"]))
    values = {parameter: draw(VALUES[parameter.type]) for parameter in entry.inputs}
    topics = [encode([item.type], [value]) for item, value in values.items() if item.is_indexed]
    plain = {item: value for item, value in values.items() if not item.is_indexed}
    data = bytearray(encode([item.type for item in plain], list(plain.values())))
    if is_whole:
        return entry, [entry.hash, *topics], bytes(data)
    if data and draw(st.booleans()):
        data[draw(st.integers(0, len(data) - 1))] = draw(st.integers(0, 255))
    return entry, [entry.hash, *topics], bytes(data[: draw(st.sampled_from([len(data), len(data) - 1]))])


def attempt(decode: Any, *arguments: Any) -> Any:
    try:
        return decode(*arguments)
    except (Retry, ValueError) as error:
        return type(error)


def refuse(entry: Entry, _topics: object, _data: object) -> Fact:
    raise AssertionError(f"the general decoder was asked for {entry.name}")


@given(draw_log(is_whole=True))
def test_well_formed_log_is_decoded_without_the_general_decoder(log: tuple[Entry, list[bytes], bytes]) -> None:
    """Falling back to the general decoder would make the indexer several times slower at catching up."""
    entry, topics, data = log
    assert repr(build_fact_decoder(entry, refuse)(topics, data)) == repr(decode_fact(entry, topics, data))


@given(draw_log())
def test_fast_decoder_agrees_with_the_general_decoder_on_any_log(
    log: tuple[Entry, list[bytes], bytes],
) -> None:
    entry, topics, data = log
    assert attempt(build_fact_decoder(entry), topics, data) == attempt(decode_fact, entry, topics, data)
