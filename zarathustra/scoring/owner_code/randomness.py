"""Derives all of a Python evaluator's randomness from the key of its round."""

import random
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import numpy as np


def build_philox(key: bytes) -> np.random.Philox:
    """Return the stream of `np.random.Philox(key=key)`, with `key` also as the seed from which `spawn` derives more."""
    philox = np.random.Philox(int.from_bytes(key, "big"))
    words = np.array([int.from_bytes(key[8:], "big"), int.from_bytes(key[:8], "big")], np.uint64)
    philox.state = {**philox.state, "state": {"counter": np.zeros(4, np.uint64), "key": words}}
    return philox


def seed_process(key: bytes) -> None:
    """Seed the global generators, and every NumPy generator that is created without a seed from now on."""
    np.random.seed(np.frombuffer(key, "<u4"))  # SciPy's `rvs` uses it too
    random.seed(int.from_bytes(b"global" + key, "big"))  # for `statistics.NormalDist.samples`
    # `SeedSequence` calls this function for entropy, and NumPy has no public way to replace it.
    entropy = random.Random(int.from_bytes(b"entropy" + key, "big"))
    vars(np.random.bit_generator)["randbits"] = entropy.getrandbits


def seed_python_generators(key: bytes) -> None:
    """Make `random.Random()` and `random.seed()` take a missing seed from `key` instead of the operating system."""
    entropy = random.Random(int.from_bytes(b"random" + key, "big"))
    seed_instance, seed_global = random.Random.seed, random.seed

    def choose(seed: Any) -> Any:
        return entropy.getrandbits(128) if seed is None else seed

    _replace_seed_functions(
        lambda self, a=None, version=2: seed_instance(self, choose(a), version),
        lambda a=None, version=2: seed_global(choose(a), version),
    )


def _replace_seed_functions(method: Any, function: Any) -> None:
    random.Random.seed = method  # type: ignore[method-assign]
    random.seed = function


@contextmanager
def restoring_randomness() -> Iterator[None]:
    """Undo `seed_process` and `seed_python_generators` at the end of the block."""
    names = vars(np.random.bit_generator)
    numpy_state, python_state, randbits = np.random.get_state(legacy=False), random.getstate(), names["randbits"]
    seed_functions = random.Random.seed, random.seed
    try:
        yield
    finally:
        np.random.set_state(numpy_state)
        random.setstate(python_state)
        names["randbits"] = randbits
        _replace_seed_functions(*seed_functions)
