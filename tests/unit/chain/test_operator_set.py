"""Tests for parsing a sealed operator set from the contract's storage format, including its BLS keys."""

import pytest

from tests.kit.signing.operators import make_keys
from zarathustra.chain.operator_set import EMPTY_SLOT, FIELD_MODULUS, HEADER_LENGTH, compress_g1, parse_operator_set
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_OPERATORS, SetVersion
from zarathustra.signing.backends import load_backend
from zarathustra.signing.eip2537 import G1_COORDINATES, strip_coordinates

VERSION = SetVersion(3)
HEADER = bytes(HEADER_LENGTH)
SLOT = b"\x01" * 20 + (5).to_bytes(12) + b"\x02" * 96


def test_empty_slots_are_skipped_without_renumbering_the_others() -> None:
    parsed = parse_operator_set(VERSION, HEADER + SLOT + EMPTY_SLOT + SLOT)
    assert [(one.slot, one.operator_id, one.stake) for one in parsed.operators] == [
        (0, b"\x01" * 20, 5),
        (2, b"\x01" * 20, 5),
    ]


@pytest.mark.parametrize("count", [0, MAX_OPERATORS])
def test_sets_of_minimum_and_maximum_size_are_parsed(count: int) -> None:
    blob = HEADER + b"".join(number.to_bytes(20) + SLOT[20:] for number in range(1, count + 1))
    assert len(parse_operator_set(VERSION, blob).operators) == count


@pytest.mark.parametrize(
    "blob",
    [
        b"",
        HEADER[:-1],
        HEADER[: HEADER_LENGTH - len(SLOT)],  # shorter by a whole slot
        HEADER + SLOT[:-1],
        HEADER + EMPTY_SLOT * (MAX_OPERATORS + 1),
        b"\xfe" + HEADER[1:] + SLOT,  # executable code instead of data
    ],
    ids=["empty", "part of a header", "less than a header", "part of a slot", "too many slots", "not data"],
)
def test_malformed_operator_set_is_rejected(blob: bytes) -> None:
    with pytest.raises(Retry, match=r"^rpc_error:"):
        parse_operator_set(VERSION, blob)


def test_compressed_g1_points_of_both_signs_match_the_operator_keys() -> None:
    """A wrong sign bit gives a different key, so all of that operator's votes would be rejected."""
    backend = load_backend("fast")
    keys = [backend.public_key(make_keys(number).bls) for number in range(8)]
    assert len({key[0] & 0x20 for key in keys}) == 2
    for key in keys:
        point = strip_coordinates(backend.g1_to_eip2537(key), count=G1_COORDINATES, reason=Reason.BAD_KEY)
        assert compress_g1(point[:48], point[48:]) == key


def test_g1_sign_flag_is_set_only_for_the_larger_root_near_the_field_midpoint() -> None:
    middle = FIELD_MODULUS // 2
    assert [compress_g1(bytes(48), y.to_bytes(48))[0] for y in (middle, middle + 1)] == [0x80, 0xA0]
