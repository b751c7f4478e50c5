"""Tests that the evaluator's random number stream is reproducible bit for bit and correctly distributed."""

import hashlib
import math

import numpy as np

from zarathustra.formats.evaluators.random_stream import RandomStream

COUNT = 200_000


def test_stream_with_a_fixed_key_is_bit_reproducible() -> None:
    """Official scores depend on these bits, so they must not vary with the NumPy version."""
    stream = RandomStream(np.random.Philox(key=2**127 + 5))
    drawn = [stream.random((7,)), stream.integers(-3, 1_000_000, (50, 2)), stream.standard_normal((1001, 3))]
    digest = hashlib.sha256(b"".join(values.tobytes() for values in drawn)).hexdigest()[:16]
    assert digest == "be334cf93eec63f8"


def test_random_numbers_match_the_numpy_generator() -> None:
    """This gives a uniform input the same samples on every engine."""
    generator = np.random.Generator(np.random.Philox(key=9))
    np.testing.assert_array_equal(RandomStream(np.random.Philox(key=9)).random((3, 50)), generator.random((3, 50)))


def test_integers_reach_both_bounds_equally_often() -> None:
    values = RandomStream(np.random.Philox(key=1)).integers(-2, 2, (COUNT,), endpoint=True)
    found, counts = np.unique(values, return_counts=True)
    assert found.tolist() == [-2, -1, 0, 1, 2]
    assert np.abs(counts / COUNT - 0.2).max() < 0.005
    assert set(RandomStream(np.random.Philox(key=1)).integers(0, 2, (100,))) == {0, 1}


def test_standard_normal_follows_the_normal_distribution() -> None:
    values = np.sort(RandomStream(np.random.Philox(key=2)).standard_normal((COUNT // 100, 100)).ravel())
    expected = [0.5 * math.erfc(-value / math.sqrt(2)) for value in values[::100]]
    # Kolmogorov-Smirnov test at 1%.
    assert np.abs(np.arange(0, COUNT, 100) / COUNT - expected).max() < 1.63 / math.sqrt(COUNT)
    assert RandomStream(np.random.Philox(key=2)).standard_normal((3,)).shape == (3,)


def test_consecutive_normal_values_are_independent() -> None:
    values = RandomStream(np.random.Philox(key=3)).standard_normal((COUNT,))
    half = COUNT // 2
    pairs = [(values[:half], values[half:]), (values[:-1], values[1:])]
    for one, other in [*pairs, *((one**2, other**2) for one, other in pairs)]:
        assert abs(np.corrcoef(one, other)[0, 1]) < 0.015
