"""The backend interface and batch verification for BLS12-381 signatures (keys in G1, signatures in G2).

Two invalid signatures can cancel out: σ₀ + δ and σ₁ − δ have the same sum as σ₀ and σ₁. Signers are paid, so checking
only the plain aggregate is not enough. `find_invalid` first multiplies each key and signature by a random weight, so an
invalid signature passes with probability 2⁻⁶⁴.

      σᵢ = skᵢ · H(m)      e(Σ wᵢ·pkᵢ, H(m)) = e(G1, Σ wᵢ·σᵢ)
"""

import secrets
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol, Self

from zarathustra.core.errors import Invalid
from zarathustra.core.types import BlsPublicKey, BlsSignature, Digest
from zarathustra.signing.keys import BlsSecretKey

# Separate domain tags, so that a proof of possession cannot be used as a vote, or vice versa.
VOTE_TAG = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_"
POSSESSION_TAG = b"BLS_POP_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_"

# The same size as in Ethereum's consensus clients. Each try costs an attacker another task, so 2⁶⁴ tries are out of
# reach. 128-bit weights would make a batch a third slower.
WEIGHT_BITS = 64

DrawWeights = Callable[[int], Sequence[int]]


@dataclass(frozen=True)
class Signed:
    """A BLS public key and its signature, as one element of a batch in which all sign the same digest."""

    public_key: BlsPublicKey
    signature: BlsSignature


class WeightedSum(Protocol):
    """The weighted sums Σ wᵢ·pkᵢ and Σ wᵢ·σᵢ over part of a batch of BLS signatures."""

    def __sub__(self, part: Self, /) -> Self:
        """Subtract the sum over a subset, which gives the sum over the remaining signatures."""

    def is_signed(self, digest: Digest) -> bool:
        """Return whether the summed signature is valid for the summed key, using one pairing check."""


class BlsBackend(Protocol):
    """Interface of a BLS12-381 signature implementation. Backends are stateless and thread-safe.

    All arguments are validated. A key that is malformed, the identity or outside the subgroup raises Invalid(BAD_KEY).
    Such a signature or proof of possession raises Invalid(BAD_SIGNATURE).
    """

    def public_key(self, secret: BlsSecretKey) -> BlsPublicKey: ...

    def sign(self, secret: BlsSecretKey, digest: Digest) -> BlsSignature:
        """Sign a vote digest. Deterministic: the same key and digest give the same bytes in every backend."""

    def prove_possession(self, secret: BlsSecretKey, digest: Digest) -> BlsSignature:
        """Create a BLS proof of possession by signing `digest` under its own domain tag. Deterministic."""

    def verify(self, key: BlsPublicKey, digest: Digest, signature: BlsSignature) -> None:
        """Raise Invalid(BAD_SIGNATURE) unless `key` signed `digest`.

        To verify an aggregate signature over one digest, pass the result of `aggregate_public_keys` as the key.
        """

    def verify_possession(self, key: BlsPublicKey, digest: Digest, proof: BlsSignature) -> None:
        """Raise Invalid(BAD_SIGNATURE) unless `proof` is a valid proof of possession for the key."""

    def add_weighted(self, signed: Sequence[Signed], weights: Sequence[int]) -> WeightedSum:
        """Return the weighted sums of keys and signatures, for batch verification. Raises if a point is malformed."""

    def aggregate_signatures(self, signatures: Sequence[BlsSignature]) -> BlsSignature:
        """Return the sum of the signatures.

        Raises Invalid(BAD_SIGNATURE) when there are none or the sum is the identity.
        """

    def aggregate_public_keys(self, keys: Sequence[BlsPublicKey]) -> BlsPublicKey:
        """Return the sum of the keys.

        Raises Invalid(BAD_KEY) when there are none or the sum is the identity.
        """

    def g1_to_eip2537(self, key: BlsPublicKey) -> bytes:
        """Encode a public key in the 128-byte EIP-2537 format: x ‖ y, each padded to 64 bytes."""

    def g1_from_eip2537(self, encoded: bytes) -> BlsPublicKey: ...

    def g2_to_eip2537(self, signature: BlsSignature) -> bytes:
        """Encode a signature in the 256-byte EIP-2537 format: x.c0 ‖ x.c1 ‖ y.c0 ‖ y.c1, each padded to 64 bytes."""

    def g2_from_eip2537(self, encoded: bytes) -> BlsSignature: ...


def draw_weights(count: int) -> list[int]:
    """Generate unpredictable weights for batch verification. They are never zero, which would skip a signature."""
    return [1 + secrets.randbelow(2**WEIGHT_BITS - 1) for _ in range(count)]


def find_invalid(
    backend: BlsBackend, digest: Digest, signed: Sequence[Signed], *, weights: DrawWeights = draw_weights
) -> tuple[int, ...]:
    """Batch-verify BLS signatures over one digest, and return the indices of invalid or malformed ones.

    A valid batch takes one pairing check. Otherwise it is bisected, at one or two checks per level for each invalid
    signature.
    """
    if not signed:
        return ()
    drawn = weights(len(signed))
    _validate_weights(drawn, len(signed))

    def add(start: int, end: int) -> WeightedSum | None:
        """Return the weighted sum of a slice of the batch, or None if it has a malformed point."""
        try:
            return backend.add_weighted(signed[start:end], drawn[start:end])
        except Invalid:
            return None

    def is_valid(total: WeightedSum | None) -> bool:
        return total is not None and total.is_signed(digest)

    def search(start: int, end: int, total: WeightedSum | None) -> Iterator[int]:
        """Yield the indices of the invalid signatures in a slice that is known to have at least one."""
        if end - start == 1:
            yield start
            return
        middle = (start + end) // 2
        left = add(start, middle)
        right = add(middle, end) if total is None or left is None else total - left
        is_left_valid = is_valid(left)
        if not is_left_valid:
            yield from search(start, middle, left)
        if is_left_valid or not is_valid(right):
            yield from search(middle, end, right)

    whole = add(0, len(signed))
    return () if is_valid(whole) else tuple(search(0, len(signed), whole))


def _validate_weights(weights: Sequence[int], count: int) -> None:
    """Check the weights: a zero or missing weight would let its signature pass unchecked."""
    if len(weights) != count or not all(0 < weight < 2**WEIGHT_BITS for weight in weights):
        raise ValueError("batch weights must be one number in [1, 2^64) for each member")
