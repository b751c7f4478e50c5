"""Property tests that struct hashes of single-word fields match eth_abi's encoding for every type and value."""

from eth_abi.abi import encode
from eth_hash.auto import keccak
from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.digests import LENGTHS, RANGES, hash_struct

FIELDS = [
    *(st.tuples(st.just(name), st.binary(min_size=length, max_size=length)) for name, length in LENGTHS.items()),
    *(st.tuples(st.just(name), st.integers(*limits)) for name, limits in RANGES.items() if name != "bool"),
    st.tuples(st.just("bool"), st.booleans()),
]


@given(st.lists(st.one_of(FIELDS), min_size=1, max_size=9))
def test_struct_hash_is_the_hash_of_the_abi_encoded_fields(fields: list[tuple[str, bytes | int]]) -> None:
    types, values = zip(*fields, strict=True)
    struct = f"Any({','.join(f'{name} field{number}' for number, name in enumerate(types))})"
    assert hash_struct(struct, *values) == keccak(keccak(struct.encode()) + encode(types, values))
