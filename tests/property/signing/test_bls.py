"""Property tests that `find_invalid` finds exactly the bad signatures in a batch, for any kind of fault."""

from collections.abc import Callable

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.kit.signing.values import DIGEST
from zarathustra.core.types import BlsSignature, Digest
from zarathustra.signing.backends import load_backend
from zarathustra.signing.bls import BlsBackend, Signed, find_invalid
from zarathustra.signing.keys import BlsSecretKey

BACKEND: BlsBackend = load_backend("fast")
SECRETS = [BlsSecretKey.from_int(1000 + number) for number in range(20)]
SIGNED = [Signed(BACKEND.public_key(secret), BACKEND.sign(secret, DIGEST)) for secret in SECRETS]

WAYS_TO_BE_WRONG: list[Callable[[int], BlsSignature]] = [
    lambda place: BACKEND.sign(SECRETS[place], Digest(b"\x02" * 32)),
    lambda place: SIGNED[(place + 1) % len(SIGNED)].signature,
    lambda place: BACKEND.prove_possession(SECRETS[place], DIGEST),
    lambda _: BlsSignature(b"\xc0" + bytes(95)),
    lambda _: BlsSignature(b""),
]
bad_members = st.dictionaries(st.integers(0, len(SIGNED) - 1), st.sampled_from(WAYS_TO_BE_WRONG))


@settings(max_examples=40, deadline=None)
@given(bad_members, st.integers(1, len(SIGNED)))
def test_find_invalid_identifies_exactly_the_invalid_signatures(
    wrong: dict[int, Callable[[int], BlsSignature]], size: int
) -> None:
    batch = [
        Signed(one.public_key, wrong[place](place)) if place in wrong else one
        for place, one in enumerate(SIGNED[:size])
    ]
    expected = tuple(sorted(place for place in wrong if place < size))

    assert find_invalid(BACKEND, DIGEST, batch) == expected


@settings(max_examples=40, deadline=None)
@given(st.binary(min_size=48, max_size=48), st.binary(min_size=96, max_size=96))
def test_random_bytes_never_verify_and_never_crash(key: bytes, signature: bytes) -> None:
    """Any exception except Invalid would escape `find_invalid` and fail the test."""
    assert find_invalid(BACKEND, DIGEST, [Signed(SIGNED[0].public_key, BlsSignature(signature))]) == (0,)
    assert find_invalid(BACKEND, DIGEST, [Signed(type(SIGNED[0].public_key)(key), SIGNED[0].signature)]) == (0,)
