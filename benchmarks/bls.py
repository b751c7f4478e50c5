"""Measures how fast signatures are verified: `python -m benchmarks.bls`.

Prints ratios, which differ less between machines than milliseconds do:
- the fast backend beside py_ecc, for one signature;
- a batch of n signatures over one vote beside n single checks: all good, with a bad one, and with six.
"""

import random
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Final

from zarathustra.core.types import Digest
from zarathustra.signing.backends import load_backend
from zarathustra.signing.bls import Signed, find_invalid
from zarathustra.signing.bls_fast import FastBls
from zarathustra.signing.keys import BlsSecretKey

SIZES: Final = (64, 128, 1_000)
BAD: Final = (0, 1, 6)
REPEATS: Final = 9


def main() -> None:
    signed = sign_all(max(SIZES), Digest(bytes(32)))
    fast_ms = measure_ms(lambda: verify_singly(signed[:1], Digest(bytes(32))))
    reference = load_backend("py_ecc")
    reference_ms = measure_ms(lambda: reference.verify(signed[0].public_key, Digest(bytes(32)), signed[0].signature))
    print(f"one signature: {reference_ms / fast_ms:.0f} × faster than py_ecc")
    for size in SIZES:
        report_batch(size)


def report_batch(size: int) -> None:
    """Compare batch verification with single checks.

    Each run signs a new digest, because the backend caches its inputs.
    """
    batches: dict[int, list[float]] = {bad: [] for bad in BAD}
    single = []
    for _ in range(REPEATS):
        digest = Digest(random.randbytes(32))
        signed = sign_all(size, digest)
        single.append(measure_ms(lambda: verify_singly(signed, digest), 1))  # noqa: B023  called at once
        for bad in BAD:
            places = sorted(random.sample(range(size), bad))
            batches[bad].append(measure_batch(signed, digest, places))

    one_by_one = statistics.median(single)
    good = statistics.median(batches[0])
    print(f"{size} signatures: {1_000 * size / good:,.0f} a second")
    for bad in BAD:
        elapsed = statistics.median(batches[bad])
        print(
            f"  {bad} bad: {elapsed:6.1f} ms ({elapsed - good:+6.1f}), {one_by_one / elapsed:4.1f} × faster than singly"
        )


def measure_batch(signed: Sequence[Signed], digest: Digest, bad: Sequence[int]) -> float:
    """Return the milliseconds needed to find the `bad` signatures in a batch, each made with another member's key."""
    forged = list(signed)
    for place in bad:
        forged[place] = Signed(signed[place].public_key, signed[place - 1].signature)
    found: list[tuple[int, ...]] = []
    elapsed = measure_ms(lambda: found.append(find_invalid(FastBls(), digest, forged)), 1)
    if found != [tuple(bad)]:
        raise RuntimeError(f"found {found}, expected {bad}: the time of a wrong result means nothing")
    return elapsed


def sign_all(count: int, digest: Digest) -> list[Signed]:
    backend = FastBls()
    keys = [BlsSecretKey.from_int(number) for number in range(1, count + 1)]
    return [Signed(backend.public_key(key), backend.sign(key, digest)) for key in keys]


def verify_singly(signed: Sequence[Signed], digest: Digest) -> None:
    backend = FastBls()
    for one in signed:
        backend.verify(one.public_key, digest, one.signature)


def measure_ms(call: Callable[[], object], runs: int = 3) -> float:
    """Return the shortest time of several runs, because other load on the machine can only add time."""
    times = []
    for _ in range(runs):
        started = time.perf_counter()
        call()
        times.append(1_000 * (time.perf_counter() - started))
    return min(times)


if __name__ == "__main__":
    main()
