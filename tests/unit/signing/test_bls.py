"""Tests for BLS batch verification and bisection: the signatures they reject and their number of pairings."""

from collections.abc import Sequence
from dataclasses import dataclass

import pytest

from tests.kit.signing.values import DIGEST
from zarathustra.core.errors import Invalid
from zarathustra.core.types import BlsPublicKey, BlsSignature, Digest
from zarathustra.signing.backends import load_backend
from zarathustra.signing.bls import Signed, draw_weights, find_invalid
from zarathustra.signing.bls_fast import FastBls
from zarathustra.signing.keys import BlsSecretKey


@dataclass(frozen=True)
class CountingSum:
    """Fake weighted sum of signatures that counts verifications instead of computing pairings."""

    backend: CountingBls
    bad: int

    def __sub__(self, part: CountingSum) -> CountingSum:
        return CountingSum(self.backend, self.bad - part.bad)

    def is_signed(self, _digest: Digest) -> bool:
        self.backend.checks += 1
        return not self.bad


class CountingBls(FastBls):
    """Fake BLS backend that counts its operations and treats only empty signatures as valid."""

    def __init__(self) -> None:
        self.checks = 0
        self.added = 0

    def add_weighted(self, signed: Sequence[Signed], _weights: Sequence[int]) -> CountingSum:  # type: ignore[override]
        self.added += len(signed)
        return CountingSum(self, sum(one.signature != b"" for one in signed))


def make_batch(size: int, bad: set[int]) -> list[Signed]:
    return [Signed(BlsPublicKey(b""), BlsSignature(b"x" if place in bad else b"")) for place in range(size)]


def test_unknown_backend_name_is_rejected() -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        load_backend("milagro")


def test_random_weights_are_large_and_never_zero() -> None:
    weights = draw_weights(200)
    assert all(0 < weight < 2**64 for weight in weights)
    assert len(set(weights)) == 200
    assert max(weights).bit_length() > 56


@pytest.mark.parametrize("weights", [[], [1], [1, 0], [1, -1], [1, 2**64], [1, 2, 3]])
def test_batch_verification_rejects_weights_that_could_skip_a_signature(weights: list[int]) -> None:
    with pytest.raises(ValueError, match="weights"):
        find_invalid(CountingBls(), DIGEST, make_batch(2, set()), weights=lambda _: weights)


def test_batch_verification_uses_injected_weights() -> None:
    """With equal weights the batch is a plain aggregate, which accepts two bad signatures that cancel out."""
    backend = FastBls()
    first, second = BlsSecretKey.from_int(11), BlsSecretKey.from_int(12)
    swapped = [
        Signed(backend.public_key(first), backend.sign(second, DIGEST)),
        Signed(backend.public_key(second), backend.sign(first, DIGEST)),
    ]
    assert find_invalid(backend, DIGEST, swapped, weights=lambda count: [1] * count) == ()
    assert find_invalid(backend, DIGEST, swapped, weights=lambda count: list(range(1, count + 1))) == (0, 1)


@pytest.mark.parametrize(
    ("size", "bad", "checks"),
    [
        (0, set(), 0),
        (128, set(), 1),
        (128, {0}, 1 + 7 + 7),
        (128, {127}, 1 + 7),
        (128, {77}, 1 + 7 + 3),
        (128, set(range(128)), 255),
    ],
    ids=["empty", "all valid", "first", "last", "one between", "all bad"],
)
def test_batch_verification_lists_invalid_signatures_in_order_with_few_checks(
    size: int, bad: set[int], checks: int
) -> None:
    """Bisection needs one or two checks per level, since a valid first half makes the second check unnecessary."""
    backend = CountingBls()
    assert find_invalid(backend, DIGEST, make_batch(size, bad)) == tuple(sorted(bad))
    assert backend.checks == checks


def test_bisection_for_one_bad_signature_in_128_sums_only_the_first_halves() -> None:
    """The second half's sum is computed by subtracting the first half from the total."""
    backend = CountingBls()
    find_invalid(backend, DIGEST, make_batch(128, {77}))
    assert backend.added == 128 + 64 + 32 + 16 + 8 + 4 + 2 + 1
