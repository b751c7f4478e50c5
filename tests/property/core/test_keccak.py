"""Property test that our Keccak-256 matches a reference implementation."""

from eth_hash.auto import keccak as reference
from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.keccak import keccak


@given(st.binary(max_size=300))
def test_keccak_matches_the_reference_for_any_bytes(data: bytes) -> None:
    assert keccak(data) == reference(data)
